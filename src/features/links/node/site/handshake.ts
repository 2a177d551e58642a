/** The site's half of the handshake (docs/protocol/links.md). No step reads the wall clock. */
import { createIdentity } from '../../../../base/identity/identity.ts';
import { hubName } from '../../../../base/links/links.ts';
import { Deadline, firstOf } from '../../../../base/runtime/waiting.ts';
import { isTooOldPeer } from '../../../../base/version.ts';
import type { LinkGrant } from '../../api/mesh-links.ts';
import { confirmed, lastMark, withMark } from '../../validator/ratchet.ts';
import type { Enrolment, SiteIdentity, Uplink } from '../../validator/rows.ts';
import type { Invitation } from '../../wire/invitation.ts';
import * as keys from '../../wire/keys.ts';
import { digestOfRoster } from '../../wire/roster.ts';
import { maxAddresses, secretBytes } from '../../wire/shapes.ts';
import { encodeGrant } from '../grants.ts';
import type { WithChunks } from '../link-chunks.ts';
import { limitsOf } from '../peer.ts';
import { checkReply, type Hello, type HelloReply, hello, type Report, type Terms } from '../requests.ts';
import { sessionLimits } from '../serving.ts';
import type { Crew } from './crew/crew.ts';
import { type FailedRoute, findHub, type Proven, type SearchParts } from './find-hub.ts';
import { identitiesIn, isSameSecret, withIdentity } from './identities.ts';
import { BrokenHandshake, connecting, failedAt, oldHub, refusedBy, wrongHub } from './problems.ts';
import type { StoredUplink } from './stored-uplink.ts';

const helloMs = 30_000;
const maxRedeemed = 32;

export interface HandshakeParts extends SearchParts, Partial<WithChunks> {
  readonly offer: LinkGrant;
  readonly version: string;
  readonly stored: Pick<StoredUplink, 'update'>;
  readonly describe: () => Promise<Report>;
  /** Undefined for a linked cluster, which cannot be in a crew. */
  readonly crew?: Pick<Crew, 'roster' | 'takeFromHub'> | undefined;
}

/** What a site can present: an invitation that it has not redeemed, or what it has from an earlier one. */
export type Credential = (Invitation | Enrolment) & {
  /** The secret of a spare identity, to use in place of the row's own. */
  readonly spare?: Uint8Array;
};

/** A new invitation comes first. If that fails, the site keeps the link that it had. */
export function credentialsOf(invitation: Invitation, row: Uplink | undefined): Credential[] {
  if (row?.enrolment === undefined) return [invitation];
  if (!row.redeemed.includes(keys.digestOf('invitation', invitation.secret))) return [invitation, row.enrolment];
  return [{ ...row.enrolment, addresses: [...new Set([...row.enrolment.addresses, ...invitation.addresses])] }];
}

/** The hub may have admitted a former group of this site, which then knew nothing of it. */
export const sparesOf = (invitation: Invitation, row: Uplink | undefined): Credential[] =>
  row?.spares?.map(({ secret }) => ({ ...invitation, spare: secret })) ?? [];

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

/** Rejects with a `LinkProblem`, or with an error of the site's store. Nothing is written before a hub has answered. */
export async function connect(parts: HandshakeParts, credential: Credential, signal: AbortSignal): Promise<Proven> {
  // Only one hello is open at a time. A route on which it fails would win each race again, so the others get their turn.
  const failed: FailedRoute[] = [];
  for (;;) {
    const hub = await findHub(parts, credential, failed, signal);
    try {
      await greet(parts, credential, hub, signal);
      return hub;
    } catch (problem) {
      hub.session.close();
      if (!(problem instanceof BrokenHandshake) || failed.length === maxAddresses) throw problem;
      failed.push({ address: hub.address, via: hub.via, detour: hub.detour, problem });
    }
  }
}

/** An enrolled device keeps its key when it gets another enrolment key, so that the hub knows it as the same device. */
function seedFor(credential: Credential, row: Uplink): Uint8Array {
  const { secret, enrolment } = credential.spare ? { secret: credential.spare, enrolment: undefined } : row;
  if (!('secret' in credential)) return credential.seed;
  return credential.name === undefined && enrolment ? enrolment.seed : keys.seedOfSite(secret, credential.secret);
}

/** Throws if the row has lost this identity, as when the device has changed its group during a hello. */
function identityWith(secret: Uint8Array, row: Uplink | undefined): SiteIdentity {
  const found = row && identitiesIn(row).find((one) => isSameSecret(one.secret, secret));
  if (found === undefined) throw connecting();
  return found;
}

async function greet(parts: HandshakeParts, credential: Credential, hub: Proven, signal: AbortSignal): Promise<void> {
  const { name, offer, version, stored, crew, rng } = parts;
  const mark = keys.randomWord(rng);
  const blank = { revision: 0, secret: rng.bytes(secretBytes), redeemed: [] };
  const withNewMark = (row: Uplink = { ...blank, ratchet: withMark(undefined, mark) }): Uplink => {
    const identity = identityWith(credential.spare ?? row.secret, row);
    return withIdentity(row, { ...identity, ratchet: withMark(identity.ratchet, mark) });
  };
  const row = await stored.update(withNewMark, { signal });
  const marked = identityWith(credential.spare ?? row.secret, row);
  const isInvitation = 'secret' in credential;
  const { id, seed, sign } = createIdentity(seedFor(credential, row));
  const said: Hello = {
    name,
    key: id,
    proof: sign(keys.siteStatement(hub.binding, name)),
    ...(isInvitation && { secret: credential.secret }),
    ...(marked.voucher && { voucher: marked.voucher }),
    origin: keys.digestOf('origin', marked.secret),
    ratchet: marked.ratchet,
    generation: hub.trust.generation,
    offer,
    version,
    ...(crew && { roster: crew.roster === undefined ? null : digestOfRoster(crew.roster.signed) }),
    ...(await parts.describe()),
  };
  const { terms, voucher, roster } = await sayHello(parts, hub, said, signal);
  // Only the terms name the hub's release. Ending here is like a lost reply, so the next hello is admitted too.
  if (isTooOldPeer(terms.version)) throw oldHub(terms.version);

  const enrolment = withTerms({ origin: terms.origin, ...credential, ...hub.trust, seed }, terms);
  if (enrolment === undefined) throw wrongHub(hub.address, name);
  // The roster comes first, so that a site never routes its crew's messages to the hub.
  if (roster !== undefined) await crew?.takeFromHub(roster);
  const digests = isInvitation ? [keys.digestOf('invitation', credential.secret)] : [];
  const enrolled = (now: Uplink | undefined): Uplink => {
    const admitted = identityWith(marked.secret, now);
    const { revision, redeemed } = now as Uplink;
    return {
      revision,
      ...admitted,
      ratchet: confirmed(admitted.ratchet, lastMark(marked.ratchet)),
      redeemed: [...new Set([...redeemed, ...digests])].slice(-maxRedeemed),
      enrolment,
      ...(voucher !== undefined && { voucher }),
    };
  };
  await stored.update(enrolled, { signal });
}

async function sayHello(
  parts: HandshakeParts,
  hub: Proven,
  said: Hello,
  signal: AbortSignal,
): Promise<Extract<HelloReply, { terms: Terms }>> {
  using deadline = new Deadline(parts.clock, helloMs, () => new Error(`no answer within ${helloMs} ms`));
  hub.session.admit(sessionLimits(limitsOf(parts.offer)), parts.chunksOf?.(hubName, keys.bytesOfKey(hub.trust.hubKey)));
  const reply = await hub.session
    .ask(hello.name, said, { signal: firstOf(signal, deadline.signal) })
    .then((value) => checkReply(hello, value))
    .catch((error: unknown) => {
      throw failedAt(hub.address, error);
    });
  if ('refusal' in reply) throw refusedBy(reply.refusal, parts.name, said.key);
  return reply;
}
