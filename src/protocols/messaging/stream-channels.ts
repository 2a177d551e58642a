/**
 * Finds a channel for each stream to one peer. The first streams get channels of their own, so that a large item delays
 * no other stream. All further ones share one.
 */
import { asError } from '../../base/errors.ts';
import type { Clock, Timer } from '../../base/runtime/clock.ts';
import { Deadline, untilAborted } from '../../base/runtime/waiting.ts';
import { openTimeoutMs, type Route, reach } from '../../p2p/channels/outbound-channel.ts';
import type { Channel } from '../../p2p/network.ts';
import { sharedProtocol, streamProtocol } from './frames.ts';
import { maxStreamChannels } from './limits.ts';
import { SharedChannel } from './shared-channel.ts';

/** Half of what the peer accepts, because it learns late that a channel has closed. */
const ownChannels = maxStreamChannels / 2;

/** For the same reason, the shared channel outlasts its last lane by this many milliseconds. */
const lingerMs = 1_000;

export interface StreamChannelsOptions extends Omit<Route, 'protocol'> {
  readonly clock: Clock;
  /** Called when the peer sends an invalid or unexpected frame. */
  readonly onMalformed: (channel: Channel, reason: string) => void;
}

interface Sharing {
  readonly shared: SharedChannel;
  readonly opened: Promise<void>;
}

export class StreamChannels {
  readonly #options: StreamChannelsOptions;
  readonly #own = new Set<Channel>();
  #opening = 0;
  #sharing: Sharing | undefined;

  constructor(options: StreamChannelsOptions) {
    this.#options = options;
  }

  get isUnused(): boolean {
    return this.#sharing === undefined && this.#countOwn() === 0;
  }

  async open(signal: AbortSignal): Promise<Channel> {
    if (this.#countOwn() >= ownChannels) return this.#openLane(signal);
    this.#opening += 1;
    try {
      const channel = await reach({ ...this.#options, protocol: streamProtocol }, signal);
      this.#own.add(channel);
      return channel;
    } finally {
      this.#opening -= 1;
    }
  }

  #countOwn(): number {
    for (const channel of this.#own) if (channel.closed) this.#own.delete(channel);
    return this.#own.size + this.#opening;
  }

  async #openLane(signal: AbortSignal): Promise<Channel> {
    this.#sharing ??= this.#share();
    const { shared, opened } = this.#sharing;
    const lane = shared.newLane();
    try {
      await untilAborted(opened, signal);
      return lane;
    } catch (error) {
      lane.abort(asError(error));
      throw error;
    }
  }

  /** Opens the shared channel. */
  #share(): Sharing {
    const { peer, clock, onMalformed } = this.#options;
    let channel: Channel | undefined;
    let linger: Timer | undefined;
    const isCurrent = (): boolean => this.#sharing?.shared === shared;
    const forget = (): void => {
      if (isCurrent()) this.#sharing = undefined;
    };
    const close = (): void => void channel?.close();
    const shared: SharedChannel = new SharedChannel(peer, {
      onIdle: () => {
        linger?.cancel();
        linger = clock.after(lingerMs, () => {
          if (!shared.isIdle) return;
          forget();
          close();
        });
      },
      onClosed: forget,
      onMalformed,
    });
    const open = async (): Promise<void> => {
      using late = new Deadline(clock, openTimeoutMs, () => new Error(`No channel within ${openTimeoutMs} ms.`));
      channel = await reach({ ...this.#options, protocol: sharedProtocol }, late.signal);
      shared.use(channel);
      if (!isCurrent()) close();
    };
    const opened = open();
    // biome-ignore lint/plugin/no-swallowed-errors: its lanes report the error.
    opened.catch(forget);
    return { shared, opened };
  }
}
