/**
 * Decodes frames from peers and limits the CPU time that each peer uses. A large frame, for example one with many
 * distinct field names, can block the process for half a second. So decoding is timed, and the channel of a peer that
 * exceeds its budget is paused.
 */
import type { Clock } from '../../base/runtime/clock.ts';
import type { AgentId } from '../../base/value.ts';
import { InboundBudget } from '../../p2p/limits/inbound-budget.ts';
import type { Channel } from '../../p2p/network.ts';
import { decodeFrame, type Frame } from './frames.ts';

/** Frames up to this size are not timed, because measuring would cost more than it saves. Bytes. */
const smallFrameBytes = 1_024;
const askAgainMs = 50;

export class FrameReader {
  readonly #clock: Clock;
  readonly #isHere: (agent: AgentId) => boolean;
  readonly #budget: InboundBudget;
  /** The number of active pauses of each channel. */
  readonly #paused = new Map<Channel, number>();

  constructor(clock: Clock, isHere: (agent: AgentId) => boolean) {
    this.#clock = clock;
    this.#isHere = isHere;
    this.#budget = new InboundBudget(clock);
  }

  /**
   * Decodes a frame like `decodeFrame`. For a large message to an agent that is not local, it reads only the header.
   */
  read(channel: Channel, bytes: Uint8Array): Frame | undefined {
    if (bytes.length <= smallFrameBytes) return decodeFrame(bytes);
    const { peer } = channel;
    const frame = this.#budget.measure(peer, () => decodeFrame(bytes, this.#isHere));
    if (!this.#budget.allows(peer)) void this.pause(channel, this.#allowed(channel));
    return frame;
  }

  /** Pauses the channel until `until` resolves and all its other pauses have ended. */
  async pause(channel: Channel, until: Promise<unknown>): Promise<void> {
    this.#paused.set(channel, (this.#paused.get(channel) ?? 0) + 1);
    channel.pause();
    await until;
    const others = (this.#paused.get(channel) ?? 1) - 1;
    if (others > 0) this.#paused.set(channel, others);
    else {
      this.#paused.delete(channel);
      // Resume even if the channel has closed, because a paused channel does not emit its close event.
      channel.resume();
    }
  }

  #allowed(channel: Channel): Promise<void> {
    return new Promise((resolve) => {
      const ask = (): void => {
        if (channel.closed || this.#budget.allows(channel.peer)) resolve();
        else this.#clock.after(askAgainMs, ask);
      };
      ask();
    });
  }
}
