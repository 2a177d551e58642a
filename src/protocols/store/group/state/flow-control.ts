/**
 * Slows the commands of a group with one validator, while they outpace the nodes that copy its state.
 *
 * A single validator waits only for its own disk, so it can take writes faster than any link carries them away. It
 * would then keep the only copy for as long as the load lasts. A larger group is already paced by its quorum.
 */

import type { Clock, Timer } from '../../../../base/runtime/clock.ts';
import { bytesOf, type Packet, sizeOf } from '../../../pbft/encoding.ts';
import type { MachineValues } from '../../machine/row-store.ts';

/** The delay doubles at most once in a step. The longest is far below the timeouts of commands and leases. */
const leastDelayMs = 250;
const mostDelayMs = 500;
const stepMs = 1_000;
/** The delay halves only after the copy has gained for this long. Otherwise the writes would outpace it again. */
const easeMs = 10_000;
/** The delay ends by itself if nobody reports on the copy for this long. */
const lapseMs = 3_000;
/** When the delayed requests exceed this size, they are all passed on at once. */
const maxHeldBytes = 16 << 20;
const bytesPerRequest = 256;

export class FlowControl {
  /** The bytes of all requests and large values that have come in. */
  writtenBytes = 0;
  readonly #clock: Clock;
  readonly #held: (() => void)[] = [];
  #heldBytes = 0;
  #timer: Timer | undefined;
  #delayMs = 0;
  #steppedAt = Number.NEGATIVE_INFINITY;
  #reportedAt = Number.NEGATIVE_INFINITY;

  constructor(clock: Clock, values: Pick<MachineValues, 'listen'>) {
    this.#clock = clock;
    values.listen(({ state, bytes }) => {
      if (state === 'reserved') this.writtenBytes += bytes;
    });
  }

  get delayMs(): number {
    return this.#clock.now() < this.#reportedAt + lapseMs ? this.#delayMs : 0;
  }

  adjust(isOutpaced: boolean): void {
    const now = this.#clock.now();
    const { delayMs } = this;
    this.#reportedAt = now;
    if (delayMs > 0 && now < this.#steppedAt + (isOutpaced ? stepMs : easeMs)) return;
    this.#steppedAt = now;
    if (isOutpaced) this.#delayMs = Math.min(mostDelayMs, Math.max(leastDelayMs, 2 * delayMs));
    else this.#delayMs = delayMs > leastDelayMs ? delayMs / 2 : 0;
  }

  /** Passes a request on, now or within the delay, in the order of arrival. */
  admit(request: Packet, pass: (request: Packet) => void): void {
    const { delayMs } = this;
    this.writtenBytes += sizeOf(request);
    if (delayMs === 0 && this.#timer === undefined) {
      pass(request);
      return;
    }
    // A view would keep all that arrived with it in memory.
    const copy = new Uint8Array(bytesOf(request));
    this.#held.push(() => pass(copy));
    this.#heldBytes += bytesPerRequest + copy.length;
    this.#timer ??= this.#clock.after(delayMs, () => this.#flush());
    if (this.#heldBytes > maxHeldBytes) this.#flush();
  }

  /** Ends the delay, and passes on what waits. */
  release(): void {
    this.#delayMs = 0;
    this.#flush();
  }

  #flush(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#heldBytes = 0;
    for (const pass of this.#held.splice(0)) pass();
  }
}
