/**
 * Credit-based flow control for stream items, modelled on HTTP/2 windows. The receiver grants bytes and the sender
 * spends them, so a slow reader stops the producer. Pure.
 *
 * An item may exceed the remaining credit as long as some credit is left. This avoids a deadlock if an item is larger
 * than the window. The receiver therefore buffers at most the window plus one item.
 */

/** More than any correct receiver grants. A larger total indicates an attack or a bug. */
const maxCredit = 0x7fff_ffff;

export class SendCredit {
  #available = 0;

  /** True when an item may be sent now. */
  get open(): boolean {
    return this.#available > 0;
  }

  /** Adds credit. Returns false, and adds nothing, if the total would exceed the maximum. */
  add(bytes: number): boolean {
    if (this.#available + bytes > maxCredit) return false;
    this.#available += bytes;
    return true;
  }

  spend(cost: number): void {
    this.#available -= cost;
  }
}

export class ReceiveWindow {
  readonly #bytes: number;
  #outstanding: number;
  #taken = 0;

  /** The first grant, `bytes`, is sent by the caller when the stream opens. */
  constructor(bytes: number) {
    this.#bytes = bytes;
    this.#outstanding = bytes;
  }

  /** Charges an arriving item to the window. Returns false if the sender had no credit left. */
  onArrival(cost: number): boolean {
    if (this.#outstanding <= 0) return false;
    this.#outstanding -= cost;
    return true;
  }

  /** Records that the reader took an item. Returns the credit to grant now: 0, or at least half a window. */
  onTaken(cost: number): number {
    this.#taken += cost;
    if (this.#taken * 2 < this.#bytes) return 0;
    const grant = this.#taken;
    this.#taken = 0;
    this.#outstanding += grant;
    return grant;
  }
}
