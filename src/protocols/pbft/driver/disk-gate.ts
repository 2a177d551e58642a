/** Holds actions until the log is on disk up to their positions. Those with equal positions keep their order. */
export class DiskGate {
  readonly #isOpenAt: (position: number) => boolean;
  /** In ascending order. */
  readonly #waiting: { readonly position: number; readonly run: () => void }[] = [];

  constructor(isOpenAt: (position: number) => boolean) {
    this.#isOpenAt = isOpenAt;
  }

  get size(): number {
    return this.#waiting.length;
  }

  after(position: number, run: () => void): void {
    const ahead = this.#waiting.findLastIndex((other) => other.position <= position) + 1;
    if (ahead === 0 && this.#isOpenAt(position)) run();
    else this.#waiting.splice(ahead, 0, { position, run });
  }

  /** Runs the actions that no longer have to wait. */
  release(): void {
    for (let [next] = this.#waiting; next !== undefined && this.#isOpenAt(next.position); [next] = this.#waiting) {
      this.#waiting.shift();
      next.run();
    }
  }

  clear(): void {
    this.#waiting.length = 0;
  }
}
