/** Hashes the trace of a run, to compare runs. */

export type Listener = (atMs: number, actor: string, what: string) => void;

export class TraceHash {
  private hash = 0x811c_9dc5;
  private readonly listener: Listener | null;

  constructor(listener: Listener | null = null) {
    this.listener = listener;
  }

  get value(): string {
    return (this.hash >>> 0).toString(16).padStart(8, "0");
  }

  note(atMs: number, actor: string, what: string): void {
    this.listener?.(atMs, actor, what);
    this.add(String(atMs));
    this.add(actor);
    this.add(what);
  }

  /** The FNV-1a hash. */
  private add(text: string): void {
    for (let at = 0; at < text.length; at += 1) this.hash = Math.imul(this.hash ^ text.charCodeAt(at), 0x0100_0193);
  }
}
