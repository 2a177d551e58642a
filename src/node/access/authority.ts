/** Grants, checks and revokes tokens, and tells those who hold one open when it ends. */

import { randomUUID } from 'node:crypto';
import { LRUCache } from 'lru-cache';
import * as v from 'valibot';
import type { Definitions } from '../../agents/durable/definition/callers.ts';
import type { Policies } from '../../agents/shared/policy/policies.ts';
import type { Permissions, Principal } from '../../base/access/access.ts';
import type { Access, Ban } from '../../base/access/access-control.ts';
import { allows, defaultLimits, grantEntries, subjectSchema } from '../../base/access/grant.ts';
import { checkCall, checked, invalid, wholeFrom } from '../../base/checks/arguments.ts';
import { isQuorateError, QuorateError, stopped } from '../../base/errors.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import type { KnownLinks } from '../../base/links/links.ts';
import { peerIn } from '../../base/links/users.ts';
import { pause } from '../../base/runtime/clock.ts';
import type { Runtime } from '../../base/runtime/runtime.ts';
import { within } from '../../base/runtime/waiting.ts';
import { isRetryable } from '../../protocols/store/store.ts';
import { banPrefix } from '../../work/endings/bans.ts';
import { type Home, type Homes, PerHome, widestOf } from '../../work/homes/homes.ts';
import type { AcrossHomes } from '../../work/homes/listing-options.ts';
import { adoptedBan, HomeKeys } from './home-keys.ts';
import { Leads } from './leads.ts';
import { CachedLedger } from './ledger/cached-ledger.ts';
import {
  type Entry,
  keyPrefix,
  maxClockErrorMs,
  raised,
  rotationPrefix,
  subjectPrefix,
  tokenPrefix,
  withBan,
} from './ledger/entries.ts';
import { Ledger } from './ledger/ledger.ts';
import { OwnLedger } from './ledger/own-ledger.ts';
import { LedgerReplica, updateReplicas } from './ledger-replica.ts';
import { checkMs, OpenTokens } from './open-tokens.ts';
import { beyondHome, opensAnything } from './own-names.ts';
import { type ProviderParts, Providers } from './providers.ts';
import { makerOf, Signer, type SignerParts } from './signer.ts';
import * as tokens from './tokens.ts';
import type { Trusted } from './trusted.ts';

export interface AuthorityParts extends Runtime, SignerParts, ProviderParts {
  readonly homes: Homes;
  readonly links: KnownLinks;
  readonly policies: Policies;
  readonly stopping: AbortSignal;
  readonly mirrorAccess: boolean;
  readonly checksTokensAlone?: boolean | undefined;
  readonly definitions?: Definitions | undefined;
}

/** A token, with its keys in the ledger. */
interface Known extends tokens.Token {
  readonly tokenKey: string;
  readonly subjectKey: string;
  readonly banKey: string;
  /** All keys that decide on it: those three, and that of its signing key. */
  readonly keys: readonly string[];
  /** The node that vouches for it, if that is proved. For a token of an identity provider, it is this node. */
  readonly maker: NodeId | undefined;
  /** The home that has signed it, unless that is the root. */
  readonly homeKeys: HomeKeys | undefined;
}

/** The pause after a failed read of a token's entries. */
const readAgainMs = 250;
/** A node that cannot learn of revocations serves for this long, which outlasts a change of the primary. */
const maxStaleMs = 30_000;

const grantArguments = v.object({
  ...grantEntries,
  expiresInMs: v.optional(wholeFrom(1, tokens.maxLifeMs), 3_600_000),
});
const revokeArguments = v.object({ subject: v.optional(subjectSchema), token: v.optional(v.string()) });
const banArguments = v.object({ subject: subjectSchema });
const rotateArguments = v.object({
  graceMs: v.optional(wholeFrom(0, tokens.maxLifeMs), tokens.maxLifeMs),
  node: v.optional(v.string()),
});

const keyOfSubject = (subject: string): string => subjectPrefix + tokens.digestOf(subject);
const keyOfBan = (subject: string): string => banPrefix + tokens.digestOf(subject);
const keyOfToken = (token: string): string => tokenPrefix + tokens.idOfToken(token);

function cutOff(homeKeys?: HomeKeys): QuorateError {
  const whose = homeKeys === undefined ? '' : ` of the home '${homeKeys.name}'`;
  const text = `This node cannot reach the validators${whose}, so it cannot check tokens. Try another node.`;
  return new QuorateError('NO_QUORUM', text, homeKeys && { home: homeKeys.name });
}

function keptForLink(subject: string): QuorateError {
  const text = `'${subject}' is the subject of a link, which no token can have. Choose another subject.`;
  return new QuorateError('NOT_PERMITTED', text, { reason: 'token' });
}

/** Adds a sentence to an error that says that the root is out of reach. Returns any other error as it is. */
const withoutRoot = (error: unknown, text: string): unknown =>
  isQuorateError(error) && isRetryable(error)
    ? new QuorateError(error.code, `${text} ${error.message}`, error.data, { cause: error })
    : error;

export class Authority implements Pick<Access, 'grant' | 'verify' | 'rotateSigningKey'> {
  readonly #parts: AuthorityParts;
  readonly #providers: Providers;
  readonly #leads: Leads;
  /** At a site without a root, this is the ledger of its home. */
  readonly #root: CachedLedger;
  readonly #signer: Signer;
  readonly #homeKeys: PerHome<HomeKeys>;
  /** This node's home signs tokens once any kind has a home. */
  #own: HomeKeys | undefined;
  #replica: LedgerReplica | undefined;
  /** The mesh's own tokens whose signatures are checked. An HTTP client sends its token with each request. */
  readonly #verified = new LRUCache<string, Known>({ max: 1_000 });
  readonly #open: OpenTokens;

  constructor(parts: AuthorityParts, trusted: ReadonlyMap<string, Trusted>) {
    const { homes } = parts;
    this.#parts = parts;
    this.#providers = new Providers(trusted, parts);
    this.#open = new OpenTokens(parts);
    const ledgerOf = (home: Home): CachedLedger => {
      const ledger = parts.checksTokensAlone ? new OwnLedger(home, parts) : new CachedLedger(home, parts);
      ledger.onChange(() => this.#open.checkSoon());
      return ledger;
    };
    this.#root = ledgerOf(widestOf(homes));
    // The replica keeps across a restart only what its readers have followed.
    if (parts.checksTokensAlone) void this.#root.confirm();
    this.#leads = new Leads(this.#root, parts.clock);
    this.#signer = new Signer(parts);
    this.#homeKeys = new PerHome((home) => new HomeKeys(home, ledgerOf(home), this.#root, parts));
    homes.whenUsed(() => {
      if (!homes.hasRoot) return;
      this.#own = homes.own && this.#homeKeys.at(homes.own);
      if (homes.own === undefined || !parts.mirrorAccess) return;
      this.#replica = new LedgerReplica(homes.own, this.#root, parts);
      this.#replica.ledger.onChange(() => this.#open.checkSoon());
    });
  }

  /** Returns the ledger that decides on the tokens of a home now, or on those of the root. */
  #ledgerOf(homeKeys: HomeKeys | undefined): CachedLedger {
    return homeKeys?.ledger ?? (this.#replica?.isInUse ? this.#replica.ledger : this.#root);
  }

  get #leadsInUse(): Leads {
    return this.#replica?.isInUse ? this.#replica.leads : this.#leads;
  }

  /** Confirms the ledger that decides. If that shows that the root is gone or back, confirms the next one too. */
  async #confirm(homeKeys: HomeKeys | undefined): Promise<void> {
    if (homeKeys === undefined && this.#replica !== undefined) await this.#replica.ready;
    const first = this.#ledgerOf(homeKeys);
    await first.confirm();
    const next = first === this.#root && first.isAway ? this.#replica?.ledger : this.#ledgerOf(homeKeys);
    if (next !== first) await next?.confirm();
  }

  /** Keeps these keys cached in each ledger that may have a say on them. */
  #hold(homeKeys: HomeKeys | undefined, keys: readonly string[]): Disposable {
    const [inRoot, atHome] = [this.#root.hold(keys), (homeKeys ?? this.#replica)?.ledger.hold(keys)];
    return {
      [Symbol.dispose]: () => {
        inRoot[Symbol.dispose]();
        atHome?.[Symbol.dispose]();
      },
    };
  }

  /** Reads the held keys that the deciding ledger lacks. It waits out an outage for as long as known tokens are served. */
  async #fetch(homeKeys: HomeKeys | undefined, keys: readonly string[]): Promise<void> {
    const { clock, stopping } = this.#parts;
    const until = clock.now() + maxStaleMs;
    for (let ledger = this.#ledgerOf(homeKeys); !ledger.knows(keys); ledger = this.#ledgerOf(homeKeys)) {
      if (ledger.staleMs > maxStaleMs || clock.now() > until) return;
      await within(clock, checkMs, ledger.fetch());
      if (!ledger.knows(keys)) await pause(clock, readAgainMs, stopping);
    }
  }

  readonly grant: Access['grant'] = async (given) => {
    const { subject: sub, expiresInMs, ...rest } = checkCall('grant', grantArguments, given);
    const grant = rest as Permissions;
    if (peerIn(sub) !== undefined) await this.#parts.links.refresh();
    if (this.#isOfLink(sub)) throw keptForLink(sub);
    const own = this.#own;
    const beyond = own && beyondHome(grant, own.name, this.#parts.homes);
    const homeKeys = beyond === undefined && opensAnything(grant) ? own : undefined;
    const token = await this.#sign(homeKeys, sub, expiresInMs, grant).catch((error: unknown) => {
      if (own === undefined || homeKeys !== undefined) throw error;
      const what = beyond === undefined ? 'nothing of' : `${beyond}, which lies outside`;
      const text = `No token was granted. It would open ${what} the home '${own.name}', so it needs the validators of the whole mesh. Without them, grant only names that begin with 'zone/${own.name}/', or with 'KIND/${own.name}/' for a kind with home: 'byKey'.`;
      throw withoutRoot(error, text);
    });
    if (token.length <= tokens.maxTokenLength) return token;
    const text = `This token would have ${token.length} characters, and a header holds ${tokens.maxTokenLength}. Grant a prefix in place of many names.`;
    throw new QuorateError('PAYLOAD_TOO_LARGE', text, { limit: tokens.maxTokenLength });
  };

  async #sign(homeKeys: HomeKeys | undefined, sub: string, expiresInMs: number, grant: Permissions): Promise<string> {
    if (homeKeys === undefined && this.#replica !== undefined) await this.#confirm(homeKeys);
    const ledger = this.#ledgerOf(homeKeys);
    await homeKeys?.catchUp(keyOfBan(sub), keyOfSubject(sub));
    // Not a time of this machine: a token that follows a revocation is valid, whatever the clocks say.
    const after = (await ledger.read(keyOfSubject(sub)))?.at;
    // A ban writes in the opposite order, so it either shows here or revokes this token.
    if ((await ledger.read(keyOfBan(sub)))?.banned !== undefined) throw tokens.banned();
    const now = this.#parts.clock.wallNow();
    const times = { iat: Math.floor(now / 1_000), exp: Math.ceil((now + expiresInMs) / 1_000) };
    const names = { iss: tokens.ownIssuer, aud: this.#parts.mesh, sub, jti: randomUUID(), home: homeKeys?.name };
    return (homeKeys?.signer ?? this.#signer).sign(ledger, { ...names, ...times, after, grant });
  }

  /** Makes this node pass the revocations of the root on to its home, whether or not it serves clients. */
  async follow(): Promise<void> {
    const { own } = this.#parts.homes;
    if (own !== undefined) await this.#homeKeys.at(own).follow();
  }

  /** Gives a home the root's ban of a subject, or its lifting, without waiting for the home to fetch it. */
  async passBan(subject: string, home: Home): Promise<void> {
    const key = keyOfBan(subject);
    const entry = home.name === widestOf(this.#parts.homes).name ? undefined : await this.#root.read(key);
    if (entry !== undefined) await new Ledger(home).update(key, (here) => adoptedBan(entry, here));
  }

  /** Completes a revocation or ban of a subject. Call it last, because it rejects while a replica is absent. */
  async passToReplicas(subject: string, onAbsent?: AcrossHomes['onAbsent']): Promise<void> {
    await updateReplicas(this.#root, [keyOfBan(subject), keyOfSubject(subject)], this.#parts, onAbsent);
  }

  async verify(token: string): Promise<Principal> {
    const known = this.#verified.get(token) ?? (await this.#read(token));
    const { homeKeys, keys } = known;
    using _ = this.#hold(homeKeys, keys);
    const ledger = this.#ledgerOf(homeKeys);
    if (ledger.staleMs > checkMs) {
      const confirming = this.#confirm(homeKeys);
      await (ledger.staleMs > maxStaleMs - checkMs ? confirming : within(this.#parts.clock, checkMs, confirming));
    }
    await (this.#ledgerOf(homeKeys) === this.#root
      ? this.#parts.policies.directory.awaitHosts()
      : homeKeys?.askRoot(keys));
    await this.#leadsInUse.note(known);
    if (peerIn(known.grant.subject) !== undefined) await this.#parts.links.ready();
    await this.#fetch(homeKeys, keys);
    const error = this.#endOf(known);
    if (error !== undefined) throw error;
    const { grant, expiresAt } = known;
    const chosen = Object.entries(grant.limits ?? {}).filter(([, limit]) => limit !== undefined);
    const { definitions } = this.#parts;
    const may: Principal['may'] = (need) => allows(grant, need, definitions?.methodsOf);
    return {
      subject: grant.subject,
      expiresAt,
      ...(homeKeys && { home: homeKeys.name }),
      limits: { ...defaultLimits, ...Object.fromEntries(chosen) },
      may,
      closedKinds: (part) =>
        [...(definitions?.kinds() ?? [])].filter(
          (kind) => !may({ verb: 'call', resource: 'agents', name: `${kind}@*`, part }),
        ),
      onEnd: (listener) =>
        this.#open.add({
          keys,
          expiresAt,
          held: this.#hold(homeKeys, keys),
          ledger: () => this.#ledgerOf(homeKeys),
          end: () => this.#endOf(known),
          listener,
        }),
    };
  }

  readonly revoke = async (what: { readonly token: string } | { readonly subject: string }): Promise<void> => {
    const { subject, token } = checkCall('revoke', revokeArguments, what as object);
    const now = this.#parts.clock.wallNow();
    const longest = now + tokens.maxLifeMs;
    const { iss, home, ...claims } = (token === undefined ? undefined : tokens.claimsIn(token.trim())) ?? {};
    const exp = this.#providers.hasVerifier(iss) ? Number.POSITIVE_INFINITY : claims.exp;
    if (subject !== undefined && token === undefined) {
      const key = keyOfSubject(subject);
      await this.#inBoth([key], (ledger) => ledger.update(key, (entry) => raised(entry, now, longest)));
    } else if (subject === undefined && token !== undefined && typeof exp === 'number') {
      const entry = { until: Math.min(longest, exp * 1_000), ...(typeof home === 'string' && { home }) };
      const homeKeys = home === this.#own?.name ? this.#own : undefined;
      const change = (ledger: Ledger): Promise<boolean> => ledger.update(keyOfToken(token), () => entry);
      if (homeKeys !== undefined) return void (await change(homeKeys.ledger));
      await this.#inRoot(change);
      await updateReplicas(this.#root, [keyOfToken(token)], this.#parts);
    } else
      throw invalid('Nothing was revoked', { token: 'must be a whole token, unless subject is given in its place' });
  };

  async ban(subject: string, endsWork: boolean): Promise<void> {
    checked(banArguments, { subject }, 'Nobody was banned');
    const [banKey, subjectKey] = [keyOfBan(subject), keyOfSubject(subject)];
    const now = this.#parts.clock.wallNow();
    await this.#inBoth([banKey, subjectKey], async (ledger) => {
      await ledger.update(banKey, (entry) => {
        const ban = withBan(entry, subject, now, now + tokens.maxLifeMs);
        return endsWork ? { ...ban, workEndedAt: ban.at } : ban;
      });
      await ledger.update(subjectKey, (entry) => raised(entry, now, now + tokens.maxLifeMs));
    });
  }

  async unban(subject: string): Promise<void> {
    checked(banArguments, { subject }, 'No ban was lifted');
    const [key, now] = [keyOfBan(subject), this.#parts.clock.wallNow()];
    const lifted = (entry: Entry | undefined): Entry => withBan(entry, undefined, now, now + tokens.maxLifeMs);
    const subjectKey = keyOfSubject(subject);
    await this.#inBoth([key, subjectKey], async (ledger) => {
      const { banned, at = 0 } = (await ledger.read(key)) ?? {};
      // The node that wrote the ban may have died before it revoked the tokens.
      const revoked = (entry: Entry | undefined): Entry | undefined =>
        (entry?.at ?? 0) < at ? raised(entry, at, now + tokens.maxLifeMs) : undefined;
      if (banned !== undefined) await ledger.update(subjectKey, revoked);
      await ledger.update(key, lifted);
    });
  }

  async banned(): Promise<Ban[]> {
    return (await this.#root.list(banPrefix))
      .flatMap(({ banned, at = 0 }) => (banned === undefined ? [] : { subject: banned, bannedAt: at }))
      .sort((one, other) => one.bannedAt - other.bannedAt);
  }

  readonly rotateSigningKey: Access['rotateSigningKey'] = async (options) => {
    const { graceMs, node } = checkCall('rotateSigningKey', rotateArguments, options);
    const now = this.#parts.clock.wallNow();
    const rotation = { until: now + tokens.maxLifeMs, keysUntil: graceMs === 0 ? 0 : now + graceMs };
    const key = rotationPrefix + randomUUID();
    await this.#inBoth([key], (ledger) => ledger.rotate(key, node === undefined ? rotation : { ...rotation, node }));
    await updateReplicas(this.#root, [keyPrefix], this.#parts);
  };

  /** Changes the root's ledger. Without the root, it changes the replica of this node's home, and still rejects. */
  async #inRoot(change: (ledger: Ledger) => Promise<unknown>): Promise<void> {
    try {
      await change(this.#root);
    } catch (error) {
      if (this.#replica === undefined || !isRetryable(error)) throw error;
      await change(this.#replica.ledger);
      const text = `The home '${this.#own?.name}' applies this to the tokens of the whole mesh only until it reaches the root. Repeat it then.`;
      throw withoutRoot(error, text);
    }
  }

  /** Changes the root's ledger, from which every home learns, and that of this node's home, which may be cut off. */
  async #inBoth(keys: readonly string[], change: (ledger: Ledger) => Promise<unknown>): Promise<void> {
    const own = this.#own;
    if (own === undefined) return void (await change(this.#root));
    const [inRoot, atHome] = await Promise.allSettled([this.#inRoot(change), change(own.ledger)]);
    if (atHome.status === 'rejected' && !isRetryable(atHome.reason)) throw atHome.reason;
    if (inRoot.status === 'fulfilled') return atHome.status === 'fulfilled' ? own.catchUp(...keys) : undefined;
    const text = `This is in force for the tokens of the home '${own.name}' only. Repeat it when the validators of the whole mesh are in reach.`;
    throw atHome.status === 'fulfilled' && this.#replica === undefined
      ? withoutRoot(inRoot.reason, text)
      : inRoot.reason;
  }

  async #read(token: string): Promise<Known> {
    if (typeof token !== 'string') throw tokens.refusedToken('token');
    const { clock, mesh } = this.#parts;
    const { iss: issuer, home } = tokens.claimsIn(token) ?? {};
    const isOwn = issuer === tokens.ownIssuer;
    const homeKeys = isOwn && home !== undefined ? this.#keysOfHome(home) : undefined;
    // The maker must come from the very entry whose key has checked the token, since any member can replace that.
    let key: Entry | undefined;
    const publicKeyOf = async (kid: string): Promise<string | undefined> => {
      key = await this.#signingKey(homeKeys, keyPrefix + kid);
      return key?.x;
    };
    const read = await (isOwn
      ? tokens.readOwnToken(token, mesh, clock, publicKeyOf)
      : this.#providers.read(token, issuer));
    // The holder of a home's key can write any grant, so the node that serves the token checks it.
    const beyond = homeKeys && beyondHome(read.grant, homeKeys.name, this.#parts.homes);
    if (beyond !== undefined) {
      const text = `The home '${homeKeys?.name}' has signed this token, but ${beyond} is not among its names, as far as this node knows. Get a new token.`;
      throw new QuorateError('NOT_PERMITTED', text, { reason: 'token' });
    }
    const maker = isOwn ? key && makerOf(key, mesh) : this.#parts.policies.self;
    const { subject } = read.grant;
    const named = { tokenKey: keyOfToken(token), subjectKey: keyOfSubject(subject), banKey: keyOfBan(subject) };
    const keys = [...Object.values(named), ...(read.kid === undefined ? [] : [keyPrefix + read.kid])];
    const known = { ...read, ...named, keys, maker, homeKeys };
    if (isOwn) this.#verified.set(token, known);
    return known;
  }

  async #signingKey(homeKeys: HomeKeys | undefined, key: string): Promise<Entry | undefined> {
    const { clock } = this.#parts;
    using _ = this.#hold(homeKeys, [key]);
    const find = (): Entry | undefined => this.#ledgerOf(homeKeys).cache.get(key);
    await this.#fetch(homeKeys, [key]);
    if ((find()?.until ?? 0) > clock.wallNow()) return find();
    const askedAt = clock.now();
    await Promise.all([this.#confirm(homeKeys), homeKeys?.follow()]);
    const ledger = this.#ledgerOf(homeKeys);
    // A replica lacks the keys that were made beyond a cut.
    const mayExist = !ledger.knows([key]) || (ledger === this.#replica?.ledger && find() === undefined);
    if (ledger.confirmedAt < askedAt || mayExist) throw cutOff(homeKeys);
    return find();
  }

  /** No signature is checked yet, so the name must not make this node follow a group that it does not know. */
  #keysOfHome(name: unknown): HomeKeys | undefined {
    const { homes } = this.#parts;
    // A site has signed such tokens while it was a member.
    if (!homes.hasRoot && name === homes.own?.name) return undefined;
    const home = [homes.own, ...homes.all()].find((one) => one !== homes.root && one?.name === name);
    if (home === undefined) throw tokens.refusedToken('token');
    return this.#homeKeys.at(home);
  }

  /** Applications may have subjects of their own that begin with `link:`, so only those of actual links are taken. */
  #isOfLink(subject: string): boolean {
    const peer = peerIn(subject);
    return peer !== undefined && this.#parts.links.has(peer);
  }

  /** Returns why a token is not valid now. */
  #endOf(known: Known): Error | undefined {
    const { expiresAt, kid, tokenKey, subjectKey, banKey, maker, homeKeys } = known;
    const ledger = this.#ledgerOf(homeKeys);
    const { cache } = ledger;
    const now = this.#parts.clock.wallNow();
    if (this.#parts.stopping.aborted) return stopped();
    if (this.#isOfLink(known.grant.subject)) return keptForLink(known.grant.subject);
    // A token that was granted under a clock far ahead would outlast the record of its revocation.
    if (expiresAt <= now || expiresAt > now + tokens.maxLifeMs + maxClockErrorMs) return tokens.refusedToken('expired');
    if (!ledger.knows(known.keys)) return cutOff(homeKeys);
    if ((homeKeys?.banAt(banKey) ?? cache.get(banKey))?.banned !== undefined) return tokens.banned();
    const key = cache.get(keyPrefix + kid);
    const hasLostKey = kid !== undefined && (key?.until ?? 0) <= now;
    const revokedAt = cache.get(subjectKey)?.at;
    const isRevoked =
      cache.get(tokenKey) !== undefined || (revokedAt !== undefined && this.#leadsInUse.precedes(known, revokedAt));
    if (hasLostKey || isRevoked || (key && homeKeys?.willEnd(key, tokenKey, subjectKey)))
      return tokens.refusedToken('revoked');
    if (ledger.staleMs > maxStaleMs) return cutOff(homeKeys);
    // A kind with a home names no hosts, so their rules do not concern the token of a home.
    if (homeKeys !== undefined) return undefined;
    return ledger === this.#root && this.#parts.policies.directory.areHostsUnread
      ? cutOff()
      : this.#lackOfRights(maker);
  }

  /** This node acts for a client in its own name. So the maker of the token must have all rights that this node has. */
  #lackOfRights(maker: NodeId | undefined): Error | undefined {
    const { self, directory } = this.#parts.policies;
    for (const [kind, hosts] of directory.hosts) {
      if (!hosts.includes(self) || hosts.some((host) => host === maker)) continue;
      const text = `This node is among the hosts of the kind '${kind}', so it accepts only the tokens that one of those has granted. Get a new token there, or use another node.`;
      return new QuorateError('NOT_PERMITTED', text, { reason: 'not-a-host', kind });
    }
    return undefined;
  }
}
