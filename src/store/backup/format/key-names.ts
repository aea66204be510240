/** Counts keys, and names the first ones in a message. */

const maxNames = 100;
const maxNameLength = 512;

export class KeyNames {
  count = 0;
  private readonly names: string[] = [];

  add(key: string): void {
    this.count += 1;
    if (this.count <= maxNames) this.names.push(JSON.stringify(key.slice(0, maxNameLength)));
  }

  get text(): string {
    return this.names.join(", ") + (this.count > maxNames ? ` and ${this.count - maxNames} more` : "");
  }
}
