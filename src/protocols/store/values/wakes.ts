/** Asks validators to fetch a cold value from the archive. The reader needs no access to the store. */
import type { ValueReference } from '../../../base/encoding/value-reference.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import type { Clock } from '../../../base/runtime/clock.ts';
import { within } from '../../../base/runtime/waiting.ts';
import { PeerChannels, type PeerChannelsOptions } from '../../../p2p/channels/peer-channels.ts';
import { keyOf, type Loading } from './carrier.ts';
import type { Woken } from './cold-values.ts';
import { decodeWakeFrame, encodeWakeFrame, type WakeFrame } from './frames.ts';
import type { PushesParts } from './pushes.ts';
import { WakeServer } from './wake-server.ts';

const askAgainMs = 500;
const maxUnanswered = 4;
/** A validator that says `waking` is believed for a minute, and for one more question for each 64 KiB. */
const mostQuestions = ({ bytes }: ValueReference): number => 120 + (bytes >> 16);

type Listener = (from: NodeId, type: WakeFrame['type'], value?: ValueReference) => void;

export class Wakes {
  readonly #server: WakeServer;
  readonly #clock: Clock;
  readonly #channels: PeerChannels;
  readonly #listeners = new Set<Listener>();

  constructor(options: Omit<PeerChannelsOptions, 'onFrame'>, { replicator, onMalformed }: PushesParts) {
    this.#clock = options.clock;
    this.#channels = new PeerChannels({
      ...options,
      onFrame: (from, bytes) => {
        const frame = decodeWakeFrame(bytes);
        if (frame === undefined) onMalformed(from);
        else if (frame.type === 'wake') void this.#server.onWake(from, frame.value);
        else for (const listener of this.#listeners) listener(from, frame.type, frame.value);
      },
      onUnreachable: (peer) => {
        for (const listener of this.#listeners) listener(peer, 'unknown');
      },
    });
    this.#server = new WakeServer(this.#channels, replicator);
  }

  async ask(peer: NodeId, { value, onProgress }: Loading, signal: AbortSignal): Promise<Woken> {
    const { promise, resolve } = Promise.withResolvers<Woken>();
    let unanswered = 0;
    const listener: Listener = (from, type, about = value) => {
      if (from !== peer || keyOf(about) !== keyOf(value)) return;
      unanswered = 0;
      if (type === 'waking') onProgress();
      else resolve(type as Woken);
    };
    this.#listeners.add(listener);
    let outcome: Woken | undefined;
    for (let left = mostQuestions(value); !outcome && !signal.aborted && left > 0; left--) {
      if (unanswered++ === maxUnanswered) break;
      this.#channels.send(peer, encodeWakeFrame({ type: 'wake', value }));
      outcome = await within(this.#clock, askAgainMs, promise);
    }
    this.#listeners.delete(listener);
    return outcome ?? 'unknown';
  }

  stop(): void {
    this.#channels.stop();
  }
}
