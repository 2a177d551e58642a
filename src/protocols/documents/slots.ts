/** Lets a few owners in at a time, in the order in which they asked. */

export interface Ticket {
  readonly isGranted: boolean;
  /** Frees the slot, or gives up waiting for it. Idempotent. */
  release(): void;
}

export class Slots {
  readonly #waiting = new Set<() => void>();
  #free: number;

  constructor(count: number) {
    this.#free = count;
  }

  /** `onGranted` may be called before this returns. */
  request(onGranted: () => void): Ticket {
    const grant = (): void => {
      this.#free -= 1;
      this.#waiting.delete(grant);
      ticket.isGranted = true;
      onGranted();
    };
    const release = (): void => {
      this.#waiting.delete(grant);
      if (!ticket.isGranted) return;
      ticket.isGranted = false;
      this.#free += 1;
      this.#waiting.values().next().value?.();
    };
    const ticket = { isGranted: false, release };
    if (this.#free > 0) grant();
    else this.#waiting.add(grant);
    return ticket;
  }
}
