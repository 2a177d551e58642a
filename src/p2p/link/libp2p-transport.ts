/**
 * Links over TCP and WebSockets, with libp2p's Noise. There is no muxer, peer store or registrar: no other protocol
 * exists on these connections, and each costs little memory.
 */
import { randomBytes } from 'node:crypto';
import type { MultiaddrConnection } from '@libp2p/interface';
import { multiaddr } from '@multiformats/multiaddr';
import { asLinkAddress } from '../../base/addresses.ts';
import { codeOf } from '../../base/catching.ts';
import { asError, messageOf, QuorateError, readable } from '../../base/errors.ts';
import type { Timer } from '../../base/runtime/clock.ts';
import type { Runtime } from '../../base/runtime/runtime.ts';
import { untilAborted } from '../../base/runtime/waiting.ts';
import { ConnectionTracker, GuardedConnection } from '../libp2p/connection.ts';
import { firstHopsOf, openConnection, type Target } from '../libp2p/outbound.ts';
import type { NetworkCounters } from '../network.ts';
import { refused, stopped, unanswered, undialable, unreachable } from '../network-errors.ts';
import { authorityOf, endpointOf } from '../sockets/endpoint.ts';
import { Obstacle } from '../sockets/obstacle.ts';
import type { ListeningPlace } from './beacon-packets.ts';
import type { Beacon, BeaconParts, Destination, Entrance, Tunnel } from './lan.ts';
import { Libp2pLinkConnection } from './libp2p-connection.ts';
import { MulticastBeacon } from './multicast-beacon.ts';
import type { LinkPorts } from './port.ts';
import { NotALinkListener, secure } from './securing.ts';
import type { LinkConnection, LinkTransport } from './transport.ts';
import { type OfferedTunnel, Tunnels } from './tunnels.ts';

/**
 * The time for each step of a site's dial, such as TCP, TLS or Noise. A longer `pingTimeoutMs` takes its place.
 * @limit Links
 */
const dialStepMs = 10_000;

export interface DialSettings {
  readonly proxy?: string | undefined;
  readonly pingTimeoutMs?: number | undefined;
}

export class Libp2pLinkTransport implements LinkTransport {
  readonly #runtime: Pick<Runtime, 'clock' | 'onError'>;
  readonly #proxy: URL | undefined;
  readonly #stepMs: number;
  readonly #tracker = new ConnectionTracker();
  readonly #dials = new Set<AbortController>();
  readonly #tunnels: Tunnels;
  readonly #beacons: Beacon[] = [];
  /** The bytes that pass no `GuardedConnection`. */
  readonly #besides: NetworkCounters = { bytesSent: 0, bytesReceived: 0 };
  #ports: LinkPorts | undefined;
  #isStopped = false;

  constructor(runtime: Pick<Runtime, 'clock' | 'onError'>, { proxy, pingTimeoutMs = 0 }: DialSettings = {}) {
    this.#runtime = runtime;
    this.#proxy = urlOf(proxy);
    this.#tunnels = new Tunnels(runtime.clock, randomBytes);
    this.#stepMs = Math.max(dialStepMs, pingTimeoutMs);
  }

  get counters(): NetworkCounters {
    return {
      bytesSent: this.#tracker.total('bytesWritten') + this.#besides.bytesSent,
      bytesReceived: this.#tracker.total('bytesRead') + this.#besides.bytesReceived,
    };
  }

  readonly listen: LinkTransport['listen'] = async (addresses, onConnection, canAdmit = async () => true) => {
    const { clock, onError } = this.#runtime;
    const onSite = async (raw: MultiaddrConnection, admit: () => void, signal: AbortSignal): Promise<void> => {
      const connection = new Libp2pLinkConnection(await secure(this.#guard(raw), signal), clock, admit);
      try {
        onConnection(connection);
      } catch (error) {
        connection.close();
        onError(error, 'accepting a link');
      }
    };
    const forTunnels = { tunnels: this.#tunnels, counters: this.#besides, reach: this.#reach };
    this.#ports = new (await import('./port.ts')).LinkPorts({ clock, canAdmit, onSite, ...forTunnels });
    for (const address of addresses) {
      try {
        const target = this.#targetOf(address);
        if (target === undefined || target.endpoint.scheme === 'wss')
          throw new Error('it is neither a TCP nor a ws:// address');
        await this.#ports.open(target);
        if (this.#isStopped) return await this.stop();
      } catch (error) {
        await this.stop();
        throw listenError(address, error);
      }
    }
  };

  addresses(): readonly string[] {
    return this.#ports?.addresses() ?? [];
  }

  beacon(parts: BeaconParts): Beacon {
    const { clock, onError } = this.#runtime;
    const places = (): ListeningPlace[] => this.#ports?.places() ?? [];
    const beacon = new MulticastBeacon({ clock, onError, counters: this.#besides, places }, parts);
    if (this.#isStopped) beacon.stop();
    this.#beacons.push(beacon);
    return beacon;
  }

  resolve(address: string, signal: AbortSignal): Promise<readonly string[]> {
    return this.#inSteps(address, this.#proxy, signal, (target, over, onStep) => {
      onStep('the lookup of the name');
      return untilAborted(firstHopsOf(target), over);
    });
  }

  offerTunnel(to: Destination): Tunnel | undefined {
    return this.#tunnels.offer(to);
  }

  /** The other end of the tunnel adds TLS and the WebSocket. */
  readonly #reach = ({ to: { address, via, proxy }, ended }: OfferedTunnel): Promise<MultiaddrConnection> =>
    this.#inSteps(address, urlOf(proxy), ended, (target, signal, onStep) =>
      openConnection({ ...target, endpoint: { ...target.endpoint, scheme: 'tcp' }, via, signal, onStep }),
    );

  dial(address: string, signal?: AbortSignal, via?: string): Promise<LinkConnection> {
    return this.#dial(address, this.#proxy, signal, via);
  }

  async dialThrough(entrance: Entrance, address: string, signal?: AbortSignal): Promise<LinkConnection> {
    const endpoint = this.#targetOf(entrance.address)?.endpoint;
    const proxy = endpoint && URL.parse(`http://${encodeURIComponent(entrance.ticket)}@${authorityOf(endpoint)}`);
    if (!proxy) throw undialable(entrance.address);
    return this.#dial(address, proxy, signal);
  }

  #dial(address: string, proxy: URL | undefined, signal?: AbortSignal, via?: string): Promise<LinkConnection> {
    return this.#inSteps(address, proxy, signal, async (target, over, onStep) => {
      const below = this.#guard(await openConnection({ ...target, via, signal: over, onStep }));
      onStep('the handshake of the link');
      try {
        return new Libp2pLinkConnection(await secure(below, over), this.#runtime.clock, () => undefined);
      } catch (cause) {
        below.abort(asError(cause));
        const isOther = cause instanceof NotALinkListener || below.hasWrongOpening;
        const why = isOther ? notForLinks : `the connection could not be secured (${messageOf(cause)})`;
        throw unreachable(address, why, cause);
      }
    });
  }

  /** Each step has its own time, so a slow line gets through any number of them, and a frozen peer is soon given up. */
  async #inSteps<T>(
    address: string,
    proxy: URL | undefined,
    signal: AbortSignal | undefined,
    run: (target: Target, over: AbortSignal, onStep: (step: string) => void) => Promise<T>,
  ): Promise<T> {
    const { clock } = this.#runtime;
    signal?.throwIfAborted();
    if (this.#isStopped) throw stopped();
    const target = this.#targetOf(address);
    if (target === undefined) throw undialable(address);
    const dial = new AbortController();
    const allow = (missing: string): Timer =>
      clock.after(this.#stepMs, () => dial.abort(new Error(`${missing} within ${this.#stepMs} ms`)));
    let timer = allow('no answer');
    const giveUp = (): void => dial.abort(signal?.reason);
    signal?.addEventListener('abort', giveUp);
    this.#dials.add(dial);
    try {
      return await run({ ...target, proxy }, dial.signal, (step) => {
        timer.cancel();
        if (!dial.signal.aborted) timer = allow(`no answer to ${step}`);
      });
    } catch (error) {
      signal?.throwIfAborted();
      throw dialError(address, dial.signal.aborted ? dial.signal.reason : error, proxy);
    } finally {
      timer.cancel();
      signal?.removeEventListener('abort', giveUp);
      this.#dials.delete(dial);
    }
  }

  #guard(raw: MultiaddrConnection): GuardedConnection {
    const connection = new GuardedConnection(raw, 'header');
    this.#tracker.add(connection);
    return connection;
  }

  #targetOf(typed: string): Target | undefined {
    const address = readable(() => multiaddr(asLinkAddress(typed)));
    const endpoint = address && endpointOf(address);
    return address && endpoint && { address, endpoint };
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    for (const dial of this.#dials) dial.abort(stopped());
    for (const beacon of this.#beacons) beacon.stop();
    this.#tunnels.closeAll();
    const closing = this.#ports?.close();
    this.#tracker.destroyAll();
    await closing;
  }
}

const urlOf = (proxy: string | undefined): URL | undefined => (proxy === undefined ? undefined : new URL(proxy));

const notForLinks = 'what listens there does not accept links; use the address in acceptLinks of the hub';

function dialError(address: string, cause: unknown, proxy: URL | undefined): QuorateError {
  if (cause instanceof QuorateError) return cause;
  if (proxy === undefined && codeOf(cause) === 'ECONNREFUSED') return refused(address, cause);
  // Without the IP address, so that a name's many addresses of a missing family make one finding.
  const found = codeOf(cause) === 'ENETUNREACH' ? 'no route to an IP address of it: ENETUNREACH' : messageOf(cause);
  const why = proxy === undefined ? found : `through the proxy ${proxy.host}: ${found}`;
  if (cause instanceof Obstacle) return unreachable(address, why, cause, { advice: cause.advice });
  return unanswered(address, why, cause);
}

function listenError(address: string, cause: unknown): QuorateError {
  const data = { listen: [address] };
  if (codeOf(cause) === 'EADDRINUSE') {
    const text = `Cannot accept links on ${address}: the port is in use. Choose another one for acceptLinks, which must also differ from that of listen.`;
    return new QuorateError('PORT_IN_USE', text, data);
  }
  const text = `Cannot accept links on ${address}: ${messageOf(cause)}. Give acceptLinks an address of this machine, such as 0.0.0.0:4710 or ws://0.0.0.0:4711.`;
  return new QuorateError('INVALID_OPTIONS', text, data, { cause });
}
