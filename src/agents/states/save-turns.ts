/** Writes the states of one agent one at a time. Of the states that wait, only the latest is written. */
export class SaveTurns {
  /** Resolves when the last save has settled. Undefined while nothing is being written. */
  last: Promise<void> | undefined;
  /** The save that waits for its turn. */
  #next: { state: Uint8Array; readonly done: Promise<void> } | undefined;

  save(state: Uint8Array, write: (state: Uint8Array) => Promise<void>): Promise<void> {
    if (this.#next !== undefined) {
      this.#next.state = state;
      return this.#next.done;
    }
    const begin = (): Promise<void> => {
      this.#next = undefined;
      return write(next.state);
    };
    const next = { state, done: (this.last ?? Promise.resolve()).then(begin) };
    const leave = (): void => {
      if (this.last === last) this.last = undefined;
    };
    const last: Promise<void> = next.done.then(leave, leave);
    this.last = last;
    this.#next = next;
    return next.done;
  }
}
