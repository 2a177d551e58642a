/**
 * Races the hub's addresses, the IP addresses of each name, and the uplinks of neighbours. A connection wins only when the
 * hub has proved its key on it, so one that freezes at any earlier step holds up no other. The site has said nothing about
 * itself by then.
 */
import { isQuorateError } from '../../../../base/errors.ts';
import { isSignedBy } from '../../../../base/identity/foreign-signature.ts';
import type { Pace } from '../../../../base/links/pace.ts';
import type { Runtime } from '../../../../base/runtime/runtime.ts';
import { raceStaggered } from '../../../../base/runtime/staggered.ts';
import { untilAborted } from '../../../../base/runtime/waiting.ts';
import type { LinkConnection, LinkTransport } from '../../../../p2p/link/transport.ts';
import type { RequestHandler } from '../../session/responder.ts';
import { LinkSession } from '../../session/session.ts';
import * as keys from '../../wire/keys.ts';
import { challenge, checkReply } from '../requests.ts';
import { failedAt, LinkProblem, mostTelling, noDetour, unreachable, wrongHub } from './problems.ts';

/** The delays are longer than a browser's, because each attempt that gets through costs the hub a handshake. */
const nextAddressMs = 2_000;
const nextIpMs = 1_000;
const nextDetourMs = 3_000;
const detoursPerAttempt = 3;

/** A way to the hub through one device of a neighbour. */
export interface Detour {
  readonly neighbour: string;
  /** Aborts when that device is no longer a connected neighbour. */
  readonly gone: AbortSignal;
  dial(
    transport: SearchParts['transport'],
    signal: AbortSignal,
  ): Promise<{ address: string; connection: LinkConnection }>;
}

export interface Detours {
  pick(except: ReadonlySet<Detour | undefined>): Detour | undefined;
  /** Resolves when there is a further one. */
  whenNew(): Promise<void>;
}

export interface SearchParts extends Runtime {
  readonly name: string;
  readonly transport: Pick<LinkTransport, 'resolve' | 'dial' | 'dialThrough'>;
  readonly detours?: Detours | undefined;
  readonly pace?: Pace | undefined;
  /** Gets the requests of a hub that has proved its key, which may come before the handshake has resolved. */
  readonly handle: RequestHandler;
}

interface Route {
  readonly address: string;
  /** One IP address of its name, or of the proxy. */
  readonly via: string | undefined;
  readonly detour?: Detour | undefined;
}

export interface FailedRoute extends Route {
  readonly problem: LinkProblem;
}

/** A connection whose other end has proved that it is the hub. */
export interface Proven extends Route {
  readonly session: LinkSession;
  readonly binding: Uint8Array;
  readonly trust: keys.Trust;
}

type Known = keys.Trust & { readonly addresses: readonly string[] };

const discard = ({ session }: Proven): void => session.close();

/** Leaves out the routes that have `failed` already. Rejects with a `LinkProblem`, or with the signal's reason. */
export async function findHub(
  parts: SearchParts,
  known: Known,
  failed: readonly FailedRoute[],
  stopping: AbortSignal,
): Promise<Proven> {
  const { clock, transport, detours } = parts;
  if (detours === undefined) return findOwnRoute(parts, known, failed, stopping);
  const ownEnded = Promise.withResolvers<'ended'>();
  const tried = new Set(failed.map(({ detour }) => detour));
  const tryOwn = (signal: AbortSignal): Promise<Proven> =>
    findOwnRoute(parts, known, failed, signal).finally(() => ownEnded.resolve('ended'));
  const tryDetour = async (signal: AbortSignal): Promise<Proven> => {
    let detour = detours.pick(tried);
    // A neighbour may begin to share while the own dial hangs.
    for (; detour === undefined; detour = detours.pick(tried)) {
      const woken = await untilAborted(Promise.race([ownEnded.promise, detours.whenNew()]), signal);
      if (woken === 'ended') throw new AggregateError([]);
    }
    tried.add(detour);
    const { neighbour } = detour;
    const { address, connection } = await detour.dial(transport, signal).catch((error: unknown) => {
      throw noDetour(neighbour, error);
    });
    return challengeOn(parts, known, { address, via: undefined, detour }, connection, signal);
  };
  const ways = [tryOwn, ...Array.from({ length: detoursPerAttempt }, () => tryDetour)];
  const race = { clock, discard, delayMs: nextDetourMs, signal: stopping };
  return raceStaggered(ways, { ...race, attempt: (way, signal) => way(signal) }).catch((error: unknown) => {
    throw error instanceof AggregateError ? mostTelling(error.errors.flatMap(problemsOfAddress)) : error;
  });
}

/** Like `findHub`, without neighbours. */
export async function findOwnRoute(
  parts: SearchParts,
  known: Known,
  failed: readonly FailedRoute[],
  stopping: AbortSignal,
): Promise<Proven> {
  const race = { clock: parts.clock, discard };
  const tryAddress = async (address: string, signal: AbortSignal): Promise<Proven> => {
    const ips = await parts.transport.resolve?.(address, signal).catch((error: unknown) => {
      throw unreachable(address, error);
    });
    const routes = (ips ?? [undefined])
      .filter((via) => !failed.some((route) => route.address === address && route.via === via && !route.detour))
      .map((via) => ({ address, via }));
    const attempt = async (route: Route, over: AbortSignal): Promise<Proven> => {
      const connection = await parts.transport.dial(address, over, route.via).catch((error: unknown) => {
        throw unreachable(address, error);
      });
      return challengeOn(parts, known, route, connection, over);
    };
    return raceStaggered(routes, { ...race, delayMs: nextIpMs, signal, attempt });
  };
  try {
    return await raceStaggered(known.addresses, {
      ...race,
      delayMs: nextAddressMs,
      signal: stopping,
      attempt: tryAddress,
    });
  } catch (error) {
    if (!(error instanceof AggregateError)) throw error;
    throw mostTelling([...failed.map(({ problem }) => problem), ...error.errors.flatMap(problemsOfAddress)]);
  }
}

/** Sorts them, so that a name server which rotates its answers does not make each failure look new. */
function problemsOfAddress(error: unknown): LinkProblem[] {
  if (error instanceof LinkProblem) return [error];
  if (!(error instanceof AggregateError)) throw error;
  return error.errors.flatMap(problemsOfAddress).sort((one, other) => (one.message < other.message ? -1 : 1));
}

async function challengeOn(
  parts: SearchParts,
  known: keys.Trust,
  route: Route,
  connection: LinkConnection,
  signal: AbortSignal,
): Promise<Proven> {
  const { address } = route;
  const { binding } = connection;
  let isProven = false;
  const handle: RequestHandler = (...request) => (isProven ? parts.handle(...request) : undefined);
  const session = new LinkSession(connection, parts, handle, parts.pace);
  try {
    const reply = checkReply(
      challenge,
      await session.ask(challenge.name, { generation: known.generation }, { signal }),
    );
    const trust = keys.followLineage(known, reply);
    if (trust !== undefined && isSignedBy(trust.hubKey, keys.hubStatement(binding), reply.proof)) {
      isProven = true;
      return { ...route, session, binding, trust };
    }
  } catch (error) {
    if (!isQuorateError(error, 'NOT_FOUND')) throw failedAt(address, error);
  } finally {
    if (!isProven) session.close();
  }
  throw wrongHub(address, parts.name);
}
