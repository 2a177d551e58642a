/**
 * Races the hub's addresses, and the IP addresses of each name. A connection wins only when the hub has proved its key on
 * it, so one that freezes at any earlier step holds up no other. The site has said nothing about itself by then.
 */
import { isQuorateError } from '../../../../base/errors.ts';
import { isSignedBy } from '../../../../base/identity/foreign-signature.ts';
import type { Pace } from '../../../../base/links/pace.ts';
import type { Runtime } from '../../../../base/runtime/runtime.ts';
import { raceStaggered } from '../../../../base/runtime/staggered.ts';
import type { LinkTransport } from '../../../../p2p/link/transport.ts';
import type { RequestHandler } from '../../session/responder.ts';
import { LinkSession } from '../../session/session.ts';
import * as keys from '../../wire/keys.ts';
import { challenge, checkReply } from '../requests.ts';
import { failedAt, LinkProblem, mostTelling, unreachable, wrongHub } from './problems.ts';

/** The delays are longer than a browser's, because each attempt that gets through costs the hub a handshake. */
const nextAddressMs = 2_000;
const nextIpMs = 1_000;

export interface SearchParts extends Runtime {
  readonly name: string;
  readonly transport: Pick<LinkTransport, 'resolve' | 'dial'>;
  readonly pace?: Pace | undefined;
  /** Gets the requests of a hub that has proved its key, which may come before the handshake has resolved. */
  readonly handle: RequestHandler;
}

interface Route {
  readonly address: string;
  /** One IP address of its name, or of the proxy. */
  readonly via: string | undefined;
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

/** Leaves out the routes that have `failed` already. Rejects with a `LinkProblem`, or with the signal's reason. */
export async function findHub(
  parts: SearchParts,
  known: keys.Trust & { readonly addresses: readonly string[] },
  failed: readonly FailedRoute[],
  stopping: AbortSignal,
): Promise<Proven> {
  const race = { clock: parts.clock, discard: ({ session }: Proven): void => session.close() };
  const tryAddress = async (address: string, signal: AbortSignal): Promise<Proven> => {
    const ips = await parts.transport.resolve?.(address, signal).catch((error: unknown) => {
      throw unreachable(address, error);
    });
    const routes = (ips ?? [undefined])
      .filter((via) => !failed.some((route) => route.address === address && route.via === via))
      .map((via) => ({ address, via }));
    const attempt = (route: Route, over: AbortSignal): Promise<Proven> => challengeAt(parts, known, route, over);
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

async function challengeAt(
  parts: SearchParts,
  known: keys.Trust,
  { address, via }: Route,
  signal: AbortSignal,
): Promise<Proven> {
  const connection = await parts.transport.dial(address, signal, via).catch((error: unknown) => {
    throw unreachable(address, error);
  });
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
      return { address, via, session, binding, trust };
    }
  } catch (error) {
    if (!isQuorateError(error, 'NOT_FOUND')) throw failedAt(address, error);
  } finally {
    if (!isProven) session.close();
  }
  throw wrongHub(address, parts.name);
}
