/** The hub's half of the handshake (docs/protocol/links.md). Only a site that would be admitted or listed causes a command. */

import { LRUCache } from 'lru-cache';
import { QuorateError } from '../../../../base/errors.ts';
import { isSignedBy } from '../../../../base/identity/foreign-signature.ts';
import { TokenBucket } from '../../../../base/runtime/token-bucket.ts';
import { Deadline } from '../../../../base/runtime/waiting.ts';
import { isTooOldPeer, oldestPeer } from '../../../../base/version.ts';
import { parseReply, unwrap } from '../../../../protocols/store/store.ts';
import { type Claim, type Refusal, refusalOf } from '../../validator/admission.ts';
import { admitAnswer, type CommandOf } from '../../validator/commands.ts';
import { lastMark } from '../../validator/ratchet.ts';
import { digestOf, hubStatement, type Lineage, lineageSince, siteStatement } from '../../wire/keys.ts';
import { encodeGrant } from '../grants.ts';
import { type Hello, probe } from '../requests.ts';
import type { SideParts } from '../side.ts';
import type { Directory } from './directory.ts';
import { Applications } from './enrolment/applications.ts';
import type { OldSites } from './old-sites.ts';

/** The time for a site's present connection to answer a probe. After that, a new connection replaces it. */
const probeMs = 2_000;
/** How often the refusal of a clone that keeps dialling is stored. */
const noteCopyMs = 3_600_000;
/**
 * Connections of one site to one node in a minute, with changes of its kinds. Each costs a command, so more get `RATE_LIMITED`.
 * @limit Links
 */
const maxConnectionsPerMinute = 20;

/** An old site prints a refusal that it does not know, so the word itself says what to do. */
const tooOld = `upgrade-quorate-here-to-${oldestPeer}-or-later` as const;

export class HubHandshake {
  readonly applications: Applications;
  readonly #parts: SideParts;
  readonly #directory: Directory;
  readonly #oldSites: OldSites;
  readonly #rates = new LRUCache<string, TokenBucket>({ max: 1_024 });

  constructor(parts: SideParts, directory: Directory, oldSites: OldSites) {
    this.#parts = parts;
    this.#directory = directory;
    this.#oldSites = oldSites;
    this.applications = new Applications(parts, directory);
  }

  /** Proves the hub's key to a site. A node without its validators rejects, so that the site tries another. */
  async prove(binding: Uint8Array, generation: number): Promise<Lineage & { readonly proof: Uint8Array }> {
    await this.#directory.refresh();
    if (this.#directory.hub === undefined) throw new QuorateError('NOT_FOUND', 'This hub has invited no site.');
    const hub = await this.#directory.signing();
    return { ...lineageSince(hub, generation), proof: hub.identity.sign(hubStatement(binding)) };
  }

  /** Resolves with undefined once the connection is stored as the site's, and this node has read that. */
  async admit(
    hello: Hello,
    binding: Uint8Array,
    holder: CommandOf<'admit'>['holder'],
    signal: AbortSignal,
  ): Promise<Refusal | typeof tooOld | undefined> {
    const { clock, homes } = this.#parts;
    const { name, key, secret, ratchet, version, backlog, kinds } = hello;
    if (!isSignedBy(key, siteStatement(binding, name), hello.proof)) return 'unknown';
    const claim = { key, ratchet, digest: secret && digestOf('invitation', secret) };
    if (isTooOldPeer(version)) {
      if (this.#refusalOf(name, claim) === undefined) this.#oldSites.onRefused(name, version);
      return tooOld;
    }
    if (this.#refusalOf(name, claim) === 'unknown') {
      const verdict = await this.applications.decide(hello, claim.digest, signal);
      if (verdict !== 'invited') return verdict;
      // Enrolment has made an invitation for this key.
      claim.digest = key;
    }
    const site = this.#directory.sites.get(name);
    const refusal = this.#refusalOf(name, claim);
    const notedAt = site?.device?.copies?.seenAt ?? Number.NEGATIVE_INFINITY;
    if (refusal === 'copy' && Math.abs(clock.wallNow() - notedAt) >= noteCopyMs) await this.#noteCopy(hello);
    if (refusal !== undefined) return refusal;

    this.#pace(name);
    if (key === site?.device?.key && (await this.#isDisowned(hello))) {
      // This may be no clone, but a hello that a later one from another device of the site has overtaken.
      await this.#directory.refresh();
      if (this.#refusalOf(name, claim) !== undefined) return 'overtaken';
      await this.#noteCopy(hello, lastMark(ratchet));
      return 'copy';
    }
    // The origin is hashed with the site's name, so that no site can claim that of another.
    const origin = digestOf('origin', name, hello.origin);
    const device = { ...claim, origin, offer: encodeGrant(hello.offer), version, backlog, kinds, holder };
    const answer = await homes.root.store.client.repeat({ kind: 'links.admit', name, ...device }, { signal });
    await this.#directory.refresh();
    return parseReply(admitAnswer, unwrap(answer));
  }

  /** Stores the kinds that a connected site has reported, if they have changed. */
  async learnKinds(name: string, connection: string, kinds: readonly string[]): Promise<void> {
    if (kinds.join() === this.#directory.sites.get(name)?.device?.kinds.join()) return;
    this.#pace(name);
    unwrap(await this.#parts.homes.root.store.client.repeat({ kind: 'links.kinds', name, connection, kinds }));
    await this.#directory.refresh();
  }

  #refusalOf(name: string, claim: Claim): Refusal | undefined {
    const { hub, sites } = this.#directory;
    const site = sites.get(name);
    return refusalOf(claim, { hub, site, isBanned: site?.isBanned === true }, this.#parts.clock.wallNow());
  }

  #pace(name: string): void {
    const now = this.#parts.clock.now();
    const capacity = maxConnectionsPerMinute;
    const bucket = this.#rates.get(name) ?? new TokenBucket({ rate: capacity / 60, capacity, tokens: capacity, now });
    this.#rates.set(name, bucket);
    if (!bucket.take(1, now)) throw new QuorateError('RATE_LIMITED', 'This site connects too often.');
  }

  /** Asks the connected site whether a hello is a clone's. The ratchet misses one made during this connection. */
  async #isDisowned({ name, ratchet }: Hello): Promise<boolean> {
    const { clock, links } = this.#parts;
    if (!links.isUp(name)) return false;
    using deadline = new Deadline(clock, probeMs);
    const [answer] = await Promise.allSettled([links.ask(name, probe, { mark: lastMark(ratchet) }, deadline)]);
    return answer.status === 'fulfilled' && !answer.value.isOwn;
  }

  async #noteCopy({ name, key }: Hello, mark?: string): Promise<void> {
    unwrap(await this.#parts.homes.root.store.client.repeat({ kind: 'links.copy', name, key, mark }));
  }
}
