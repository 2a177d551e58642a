/** Two sessions on a line of a given speed, in virtual time. Like a modem, the line buffers whatever it is given. */
import type { Pace } from '../../../../src/base/links/pace.ts';
import type { ChunkCache, PeerChunks } from '../../../../src/features/links/chunks/chunk-cache.ts';
import type { RequestHandler } from '../../../../src/features/links/session/responder.ts';
import { LinkSession, type SessionLimits } from '../../../../src/features/links/session/session.ts';
import type { LinkConnection } from '../../../../src/p2p/link/transport.ts';
import type { ChannelReceiver } from '../../../../src/p2p/network.ts';
import { SimulatedWorld } from '../../../../src/p2p/simulated/world.ts';

export interface PairOptions {
  readonly handle?: RequestHandler;
  /** With `false`, neither side is admitted. */
  readonly limits?: Partial<SessionLimits> | false;
  readonly bytesPerSecond?: number;
  readonly delayMs?: number;
  readonly paces?: { readonly site?: Pace; readonly hub?: Pace };
  /** Both sessions close when the line has carried this much in one direction. */
  readonly cutAfterBytes?: number;
  readonly world?: SimulatedWorld;
  /** Where both sides keep chunks. */
  readonly cache?: ChunkCache;
  readonly siteName?: string;
}

export function sessionPair(options: PairOptions = {}) {
  const { handle = async (_name, input) => input, limits, bytesPerSecond = 1e8, delayMs = 20 } = options;
  const { paces = {} } = options;
  const { world = new SimulatedWorld({ seed: 1 }), cache, siteName = 'shop', cutAfterBytes = Infinity } = options;
  const line = { isCut: false, bytes: 0, bytesPerSecond };
  const errors: unknown[] = [];
  const receivers = new Map<boolean, ChannelReceiver>();
  const endOf = (isOutbound: boolean): LinkConnection => {
    let freeAt = 0;
    let sent = 0;
    const transmit = (bytes: number, deliver: (to: ChannelReceiver) => void): void => {
      freeAt = Math.max(freeAt, world.now) + (1_000 * bytes) / line.bytesPerSecond;
      if (line.isCut) return;
      world.clock.after(freeAt + delayMs - world.now, () => deliver(receivers.get(!isOutbound) as ChannelReceiver));
    };
    return {
      binding: new Uint8Array(32),
      isOutbound,
      listen: (receiver) => void receivers.set(isOutbound, receiver),
      send(frame) {
        line.bytes += frame.length;
        sent += frame.length;
        transmit(frame.length + 1, sent > cutAfterBytes ? (to) => to.onClose() : (to) => to.onFrame(frame));
      },
      admit: () => undefined,
      close: () => transmit(1, (to) => to.onClose()),
    };
  };
  const runtime = { clock: world.clock, onError: (error: unknown) => void errors.push(error) };
  const [fromSite, fromHub] = [endOf(true), endOf(false)];
  const site = new LinkSession(fromSite, runtime, handle, paces.site);
  const hub = new LinkSession(fromHub, runtime, handle, paces.hub);
  for (const session of limits === false ? [] : [site, hub]) {
    const peer = session === site ? 'hub' : siteName;
    const chunks: PeerChunks | undefined = cache && {
      reserve: (...given) => cache.reserve({ peer, id: peer }, ...given),
      gather: async () => undefined,
    };
    session.admit({ requestsPerSecond: 100, openRequests: 256, maxBytes: 8 << 20, ...limits }, chunks);
  }
  return { world, line, site, hub, fromSite, fromHub, errors };
}
