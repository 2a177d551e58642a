/**
 * The guard around every transport of a node: TCP, WebSockets, relays, and those that the application adds.
 * A transport hands each new connection to libp2p's upgrader. The guard takes the upgrader's place, and so sees every
 * connection first. It limits inbound ones, decides on pnet, and records why one failed.
 */
import type {
  Connection,
  DialTransportOptions,
  Listener,
  MultiaddrConnection,
  StreamMuxerFactory,
  Transport,
  Upgrader,
  UpgraderOptions,
} from '@libp2p/interface';
import type { Multiaddr } from '@multiformats/multiaddr';
import type { Libp2pInit } from 'libp2p';
import { asError, messageOf } from '../../base/errors.ts';
import { relayOf } from '../../base/identity/relayed-address.ts';
import { realClock } from '../../base/runtime/clock.ts';
import { untilAborted, within } from '../../base/runtime/waiting.ts';
import { undialable } from '../network-errors.ts';
import { type ConnectionTracker, GuardedConnection } from './connection.ts';
import type { Opening } from './opening.ts';
import { beforeUpgrade, overriding } from './overriding.ts';
import { checkEncryptionChoice } from './protocol-choice.ts';

export type TransportFactory = NonNullable<Libp2pInit['transports']>[number];

export interface TransportTraits {
  /** Dials without pnet, and accepts peers with or without it. The hello proves the key (handshake.ts). */
  readonly isPnetOptional?: boolean;
  /** How long a dial may take until the transport has a connection. Default: as long as the whole dial. */
  readonly connectTimeoutMs?: number;
}

export interface TransportHooks {
  readonly tracker: ConnectionTracker;
  readonly keyed: boolean;
  /** Returns what to use in place of a muxer that a transport brings along. */
  ownMuxer(factory: StreamMuxerFactory): StreamMuxerFactory;
  /**
   * Called for each inbound connection. Returns a function to call when the connection is secured or has failed.
   * Throws to refuse the connection now, or calls `lose` to refuse it later.
   */
  onInbound(remoteAddr: Multiaddr, lose: (reason: Error) => void): () => void;
  /** An inbound connection failed before it was secured. */
  onInboundFailure(error: unknown, connection: GuardedConnection | undefined): void;
}

/** The error of a failed dial, with its connection if there was one. */
export class DialFailure extends Error {
  readonly connection: GuardedConnection | undefined;

  constructor(connection: GuardedConnection | undefined, cause: unknown) {
    super(messageOf(cause), { cause });
    this.connection = connection;
  }
}

/** How long a listener may wait for its connections when it closes. A peer can keep one half open. */
const closeTimeoutMs = 1_000;

export class TransportGuard {
  /** Whether a listener failed because its port is taken. Libp2p passes on only the text of that error. */
  isPortInUse = false;
  #listingError: Error | undefined;
  readonly #hooks: TransportHooks;
  readonly #transports: { readonly transport: Transport; readonly upgrader: Upgrader }[] = [];
  readonly #listeners: Listener[] = [];

  constructor(hooks: TransportHooks) {
    this.#hooks = hooks;
  }

  guarded(create: TransportFactory, traits: TransportTraits = {}): TransportFactory {
    return (components) => {
      const inner = create(overriding(components, { upgrader: this.#upgrader(components.upgrader, traits) }));
      const transport = overriding(inner, {
        dial: (address, options) => this.#dial(inner, address, options, traits),
        createListener: (options) =>
          this.#listener(inner.createListener({ ...options, upgrader: this.#upgrader(options.upgrader, traits) })),
      });
      this.#transports.push({ transport, upgrader: components.upgrader });
      return transport;
    };
  }

  /** The current listen addresses. For a wildcard address, they follow the addresses of the host. */
  get listeningOn(): Multiaddr[] {
    return this.#listeners.flatMap((listener) => listener.getAddrs());
  }

  /** Returns why a listener has no addresses: the system cannot list the interfaces behind its wildcard address. */
  whyUnlisted(): Error | undefined {
    this.#listingError = undefined;
    for (const listener of this.#listeners) listener.getAddrs();
    return this.#listingError;
  }

  /** Makes a new connection, secured and multiplexed, although there may be others with the peer. */
  async connect(address: Multiaddr, signal: AbortSignal): Promise<Connection> {
    const found = this.#transports.find(({ transport }) => transport.dialFilter([address]).length > 0);
    if (found === undefined) throw undialable(address.toString());
    let connection: GuardedConnection | undefined;
    const options = beforeUpgrade({ signal, upgrader: found.upgrader }, (made) => {
      if (made instanceof GuardedConnection) connection = made;
    });
    try {
      return await found.transport.dial(address, options);
    } catch (error) {
      throw new DialFailure(connection, error);
    }
  }

  async #dial(
    transport: Transport,
    address: Multiaddr,
    options: DialTransportOptions,
    traits: TransportTraits,
  ): Promise<Connection> {
    const { connectTimeoutMs: ms } = traits;
    options.signal.throwIfAborted();
    // The transport gets a signal that ends with the dial. TCP would destroy a healthy socket if it aborted later.
    const dialling = new AbortController();
    const giveUp = (): void => dialling.abort(options.signal.reason);
    options.signal.addEventListener('abort', giveUp);
    const onLate = (): void => dialling.abort(new Error(`no answer within ${ms} ms`));
    const timer = ms === undefined ? undefined : realClock.after(ms, onLate);
    const stopTimer = (): void => timer?.cancel();
    const guarded = { ...options, signal: dialling.signal, upgrader: this.#upgrader(options.upgrader, traits) };
    try {
      return await transport.dial(address, beforeUpgrade(guarded, stopTimer));
    } catch (error) {
      throw dialling.signal.aborted && !options.signal.aborted ? dialling.signal.reason : error;
    } finally {
      stopTimer();
      options.signal.removeEventListener('abort', giveUp);
    }
  }

  #upgrader(upgrader: Upgrader, traits: TransportTraits): Upgrader {
    return overriding(upgrader, {
      upgradeInbound: (raw: MultiaddrConnection, options: UpgraderOptions) =>
        this.#upgradeInbound(upgrader, raw, options, traits),
      upgradeOutbound: async (raw: MultiaddrConnection, options: UpgraderOptions) => {
        const opening = this.#openingFor(options, traits) ?? 'header';
        const connection = this.#guard(raw, options, opening);
        try {
          const skipProtection = connection === undefined || opening === 'header';
          return await upgrader.upgradeOutbound(connection ?? raw, { ...this.#muxed(options), skipProtection });
        } catch (error) {
          (connection ?? raw).abort(asError(error));
          throw error;
        }
      },
    });
  }

  async #upgradeInbound(
    upgrader: Upgrader,
    raw: MultiaddrConnection,
    options: UpgraderOptions,
    traits: TransportTraits,
  ): Promise<void> {
    const signal = upgrader.createInboundAbortSignal(options.signal);
    let connection: GuardedConnection | undefined;
    let leave: (() => void) | undefined;
    try {
      leave = this.#hooks.onInbound(raw.remoteAddr, (reason) => (connection ?? raw).abort(reason));
      const expected = this.#openingFor(options, traits);
      connection = this.#guard(raw, options, expected);
      const opening = connection && (expected ?? (await untilAborted(connection.opening, signal)));
      if (opening === 'header') connection?.inspect(untilEncryption());
      await upgrader.upgradeInbound(connection ?? raw, {
        ...this.#muxed(options),
        signal,
        skipProtection: opening !== 'nonce',
      });
    } catch (error) {
      this.#hooks.onInboundFailure(error, connection);
      (connection ?? raw).abort(asError(error));
      throw error;
    } finally {
      signal.clear();
      leave?.();
    }
  }

  #muxed(options: UpgraderOptions): UpgraderOptions {
    const { muxerFactory } = options;
    return muxerFactory === undefined ? options : { ...options, muxerFactory: this.#hooks.ownMuxer(muxerFactory) };
  }

  /** Returns how both sides must open a connection, or undefined if the dialler may choose. */
  #openingFor({ skipProtection }: UpgraderOptions, { isPnetOptional }: TransportTraits): Opening | undefined {
    if (!this.#hooks.keyed || skipProtection === true) return 'header';
    return isPnetOptional === true ? undefined : 'nonce';
  }

  /** Returns undefined for a transport with its own encryption, such as QUIC. Its bytes do not pass through here. */
  #guard(raw: MultiaddrConnection, options: object, expected: Opening | undefined): GuardedConnection | undefined {
    if ('skipEncryption' in options && options.skipEncryption === true) return undefined;
    const connection = new GuardedConnection(raw, expected);
    // The bytes of a relayed connection are already counted on the connection to the relay.
    if (relayOf(raw.remoteAddr.toString()) === undefined) this.#hooks.tracker.add(connection);
    return connection;
  }

  #listener(inner: Listener): Listener {
    let listed: Multiaddr[] = [];
    let isClosing = false;
    const listener = overriding(inner, {
      listen: (address) =>
        inner.listen(address).catch((error: unknown) => {
          this.isPortInUse ||= /address already in use/i.test(messageOf(error));
          throw error;
        }),
      // Never throws, because libp2p calls it from a timer, where an exception would crash the process.
      getAddrs: () => {
        try {
          listed = inner.getAddrs();
        } catch (error) {
          // Listing the interfaces needs a free file descriptor and, on Linux, netlink. Keep the last known addresses.
          if (listed.length === 0) this.#listingError = asError(error);
        }
        return listed;
      },
      close: async () => {
        isClosing = true;
        await within(realClock, closeTimeoutMs, inner.close());
      },
    });
    // Libp2p would handle this event a second later, with a timer that keeps a stopped process alive.
    inner.addEventListener('close', (event) => isClosing && event.stopImmediatePropagation());
    this.#listeners.push(listener);
    return listener;
  }
}

/** Returns a check of the peer's encryption negotiation, which accepts everything that follows it. */
function untilEncryption(): (data: Uint8Array) => boolean {
  const judge = checkEncryptionChoice();
  let verdict: boolean | undefined;
  return (data) => {
    verdict ??= judge(data);
    return verdict !== false;
  };
}
