/** The site's half of the handshake (docs/protocol/links.md). No step reads the wall clock. */
import { whenSettled } from '../../../../base/catching.ts';
import { isQuorateError } from '../../../../base/errors.ts';
import { isSignedBy } from '../../../../base/identity/foreign-signature.ts';
import { createIdentity } from '../../../../base/identity/identity.ts';
import type { Runtime } from '../../../../base/runtime/runtime.ts';
import { Deadline, firstOf, within } from '../../../../base/runtime/waiting.ts';
import type { LinkTransport } from '../../../../p2p/link/transport.ts';
import type { LinkGrant } from '../../api/mesh-links.ts';
import type { RequestHandler } from '../../session/responder.ts';
import { LinkSession } from '../../session/session.ts';
import { confirmed, lastMark, withMark } from '../../validator/ratchet.ts';
import type { Enrolment, Uplink } from '../../validator/rows.ts';
import type { Invitation } from '../../wire/invitation.ts';
import { maxAddresses, secretBytes } from '../../wire/shapes.ts';
import { encodeGrant } from '../grants.ts';
import * as keys from '../keys.ts';
import { limitsOf } from '../peer.ts';
import { challenge, checkReply, type Hello, hello, type Report, type Terms } from '../requests.ts';
import { sessionLimits } from '../serving.ts';
import { failedAt, type LinkProblem, mostTelling, refusedBy, unreachable, wrongHub } from './problems.ts';
import type { StoredUplink } from './stored-uplink.ts';

/** The next address is dialled after this time, or as soon as the one before it has failed. */
const staggerMs = 2_000;
const helloMs = 30_000;
const maxRedeemed = 32;

export interface HandshakeParts extends Runtime {
  readonly name: string;
  readonly offer: LinkGrant;
  readonly version: string;
  readonly transport: Pick<LinkTransport, 'dial'>;
  readonly stored: Pick<StoredUplink, 'update'>;
  readonly describe: () => Promise<Report>;
  /** Gets the requests of a hub that has proved its key, which may come before the handshake has resolved. */
  readonly handle: RequestHandler;
}

/** What a site can present: an invitation that it has not redeemed, or what it has from an earlier one. */
export type Credential = Invitation | Enrolment;

/** A new invitation comes first. If that fails, the site keeps the link that it had. */
export function credentialsOf(invitation: Invitation, row: Uplink | undefined): Credential[] {
  if (row?.enrolment === undefined) return [invitation];
  if (!row.redeemed.includes(keys.digestOf('invitation', invitation.secret))) return [invitation, row.enrolment];
  return [{ ...row.enrolment, addresses: [...new Set([...row.enrolment.addresses, ...invitation.addresses])] }];
}

/** Returns undefined if the terms name a key that the trusted one has not signed. */
export function withTerms(
  known: Pick<Enrolment, 'seed' | 'origin' | 'hubKey' | 'generation' | 'addresses'>,
  terms: Terms,
): Enrolment | undefined {
  const trust = keys.followLineage(known, terms);
  const addresses = [...new Set([...terms.addresses, ...known.addresses])].slice(0, maxAddresses);
  const { seed, origin } = known;
  return trust && { seed, origin, ...trust, addresses, grant: encodeGrant(terms.grant), version: terms.version };
}

/** A connection whose other end has proved that it is the hub. */
interface Proven {
  readonly address: string;
  readonly session: LinkSession;
  readonly binding: Uint8Array;
  readonly trust: keys.Trust;
}

/** Rejects with a `LinkProblem`, or with an error of the site's store. Nothing is written before a hub has answered. */
export async function connect(
  parts: HandshakeParts,
  credential: Credential,
  signal: AbortSignal,
): Promise<LinkSession> {
  const hub = await findHub(parts, credential, signal);
  try {
    await greet(parts, credential, hub, signal);
    return hub.session;
  } catch (error) {
    hub.session.close();
    throw error;
  }
}

async function findHub(parts: HandshakeParts, credential: Credential, stopping: AbortSignal): Promise<Proven> {
  const found = new AbortController();
  const signal = firstOf(stopping, found.signal);
  const problems: LinkProblem[] = [];
  const attempts: Promise<void>[] = [];
  let winner: Proven | undefined;
  const onProven = (hub: Proven): void => {
    winner ??= hub;
    if (hub !== winner) hub.session.close();
    found.abort();
  };
  for (const address of credential.addresses) {
    if (signal.aborted) break;
    const attempt = challengeAt(parts, credential, address, signal);
    attempts.push(attempt.then(onProven, (problem: LinkProblem) => void problems.push(problem)));
    await within(parts.clock, staggerMs, whenSettled(attempt));
  }
  await Promise.all(attempts);
  if (winner !== undefined) return winner;
  throw mostTelling(problems);
}

async function challengeAt(
  parts: HandshakeParts,
  known: keys.Trust,
  address: string,
  signal: AbortSignal,
): Promise<Proven> {
  const connection = await parts.transport.dial(address, signal).catch((error: unknown) => {
    throw unreachable(address, error);
  });
  const { binding } = connection;
  let isProven = false;
  const session = new LinkSession(connection, parts, (...request) => (isProven ? parts.handle(...request) : undefined));
  try {
    const reply = checkReply(
      challenge,
      await session.ask(challenge.name, { generation: known.generation }, { signal }),
    );
    const trust = keys.followLineage(known, reply);
    if (trust !== undefined && isSignedBy(trust.hubKey, keys.hubStatement(binding), reply.proof)) {
      isProven = true;
      return { address, session, binding, trust };
    }
  } catch (error) {
    if (!isQuorateError(error, 'NOT_FOUND')) throw failedAt(address, error);
  } finally {
    if (!isProven) session.close();
  }
  throw wrongHub(address, parts.name);
}

async function greet(parts: HandshakeParts, credential: Credential, hub: Proven, signal: AbortSignal): Promise<void> {
  const { name, offer, version, stored, rng } = parts;
  const mark = keys.randomWord(rng);
  const blank = { revision: 0, secret: rng.bytes(secretBytes), redeemed: [] };
  const marked = await stored.update((row) => ({ ...(row ?? blank), ratchet: withMark(row?.ratchet, mark) }), {
    signal,
  });
  const isInvitation = 'secret' in credential;
  const { id, seed, sign } = createIdentity(
    isInvitation ? keys.seedOfSite(marked.secret, credential.secret) : credential.seed,
  );
  const said: Hello = {
    name,
    key: id,
    proof: sign(keys.siteStatement(hub.binding, name)),
    ...(isInvitation && { secret: credential.secret }),
    origin: keys.digestOf('origin', marked.secret),
    ratchet: marked.ratchet,
    generation: hub.trust.generation,
    offer,
    version,
    ...(await parts.describe()),
  };
  const terms = await sayHello(parts, hub, said, signal);

  const enrolment = withTerms({ origin: terms.origin, ...credential, ...hub.trust, seed }, terms);
  if (enrolment === undefined) throw wrongHub(hub.address, name);
  const digests = isInvitation ? [keys.digestOf('invitation', credential.secret)] : [];
  const enrolled = (row: Uplink = marked): Uplink => ({
    ...row,
    ratchet: confirmed(row.ratchet, lastMark(marked.ratchet)),
    redeemed: [...new Set([...row.redeemed, ...digests])].slice(-maxRedeemed),
    enrolment,
  });
  await stored.update(enrolled, { signal });
}

async function sayHello(parts: HandshakeParts, hub: Proven, said: Hello, signal: AbortSignal): Promise<Terms> {
  using deadline = new Deadline(parts.clock, helloMs, () => new Error(`no answer within ${helloMs} ms`));
  hub.session.admit(sessionLimits(limitsOf(parts.offer)));
  const reply = await hub.session
    .ask(hello.name, said, { signal: firstOf(signal, deadline.signal) })
    .then((value) => checkReply(hello, value))
    .catch((error: unknown) => {
      throw failedAt(hub.address, error);
    });
  if ('refusal' in reply) throw refusedBy(reply.refusal, parts.name);
  return reply.terms;
}
