/** Divides the work of a read into steps, between which the node can do something else. */

/** A generator that yields wherever its caller may pause it. */
export type Steps<Result> = Generator<undefined, Result, void>;

/** Does all steps at once. */
export function finish<Result>(steps: Iterator<unknown, Result, void>): Result {
  for (;;) {
    const step = steps.next();
    if (step.done === true) return step.value;
  }
}

/** The work of looking up a key at a past revision, or of reading a value, in units of a scanned key. */
export const lookUpWork = 3;
/** How many bytes of values take as long as a scanned key. */
export const bytesPerUnit = 4096;
/**
 * A step of this much work takes about 20 ms. Shorter steps would cost long reads more time than they would save other
 * requests.
 */
export const defaultStepWork = 4096;

const firstStepDivisor = 4;

/**
 * Counts the work of a step. It cannot be measured in milliseconds: on Cloudflare the clock stands still while a Worker
 * computes.
 */
export class Pace {
  /** The bytes of values so far. */
  readBytes = 0;
  private readonly stepWork: number;
  /**
   * The work that this step may still do. The first step is short, because a read may have to wait for other reads
   * after it, and should retain little memory while it waits.
   */
  private left: number;

  /** @param stepWork the work of a step, in scanned keys */
  constructor(stepWork: number) {
    this.stepWork = stepWork;
    this.left = stepWork / firstStepDivisor;
  }

  spend(work: number): void {
    this.left -= work;
  }

  spendBytes(bytes: number): void {
    this.readBytes += bytes;
    this.left -= bytes / bytesPerUnit;
  }

  /** The number of keys to read together, `most` or fewer. */
  together(most: number): number {
    return Math.max(1, Math.min(most, this.stepWork));
  }

  /** True if the step has done its work. The caller must yield then, and the next step begins. */
  endsStep(): boolean {
    if (this.left > 0) return false;
    this.left = this.stepWork;
    return true;
  }
}

/** For work that may not be interrupted. */
export function unpaced(): Pace {
  return new Pace(Number.POSITIVE_INFINITY);
}
