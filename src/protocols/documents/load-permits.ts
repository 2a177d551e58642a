/** A semaphore for loaded documents: a few permits, granted in the order of the requests. */

export interface Permit {
  readonly isGranted: boolean;
  /** Frees the slot, or gives up waiting for it. Idempotent. */
  release(): void;
}

export class LoadPermits {
  readonly #waiting = new Set<() => void>();
  #free: number;

  constructor(count: number) {
    this.#free = count;
  }

  /** `onGranted` may be called before this returns. */
  request(onGranted: () => void): Permit {
    const grant = (): void => {
      this.#free -= 1;
      this.#waiting.delete(grant);
      permit.isGranted = true;
      onGranted();
    };
    const release = (): void => {
      this.#waiting.delete(grant);
      if (!permit.isGranted) return;
      permit.isGranted = false;
      this.#free += 1;
      this.#waiting.values().next().value?.();
    };
    const permit = { isGranted: false, release };
    if (this.#free > 0) grant();
    else this.#waiting.add(grant);
    return permit;
  }
}
