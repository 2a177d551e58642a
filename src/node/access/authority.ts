/** Grants, checks and revokes tokens, and tells those who hold one open when it ends. */
import { randomUUID } from 'node:crypto';
import { LRUCache } from 'lru-cache';
import * as v from 'valibot';
import type { Definitions } from '../../agents/definition/callers.ts';
import type { KnownRules } from '../../agents/ownership/known-rules.ts';
import type { Access, IdentityProvider, Principal } from '../../base/access/access.ts';
import { allows, defaultLimits, grantEntries, subjectSchema } from '../../base/access/grant.ts';
import { checkCall, invalid, wholeFrom } from '../../base/checks/arguments.ts';
import { isQuorateError, QuorateError, stopped } from '../../base/errors.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import { Alarm } from '../../base/runtime/alarm.ts';
import { within } from '../../base/runtime/waiting.ts';
import { type Entry, Ledger, type LedgerParts } from './ledger.ts';
import { keyPrefix, makerOf, Signer, type SignerParts } from './signer.ts';
import * as tokens from './tokens.ts';

export interface AuthorityParts extends LedgerParts, SignerParts {
  readonly rules: KnownRules;
  readonly stopping: AbortSignal;
  readonly definitions?: Definitions | undefined;
}

/** A token, with its keys in the ledger. */
interface Known extends tokens.Token {
  readonly tokenKey: string;
  readonly subjectKey: string;
  /** The node that vouches for it, if that is proved. For a token of an identity provider, it is this node. */
  readonly maker: NodeId | undefined;
}

const checkMs = 1_000;
/** Changes that come together cause one check of the open tokens. */
const gatherMs = 25;
/** A node that cannot learn of revocations serves for this long, which outlasts a change of the primary. */
const maxStaleMs = 30_000;

const grantArguments = v.object({
  ...grantEntries,
  expiresInMs: v.optional(wholeFrom(1, tokens.maxLifeMs), 3_600_000),
});
const revokeArguments = v.object({ subject: v.optional(subjectSchema), token: v.optional(v.string()) });
const rotateArguments = v.object({
  graceMs: v.optional(wholeFrom(0, tokens.maxLifeMs), tokens.maxLifeMs),
  node: v.optional(v.string()),
});

const keyOfSubject = (subject: string): string => `subject/${tokens.digestOf(subject)}`;
const keyOfToken = (token: string): string => `token/${tokens.idOfToken(token)}`;
const cutOff = (): QuorateError =>
  new QuorateError('NO_QUORUM', 'This node cannot reach the validators, so it cannot check tokens. Try another node.');

export class Authority implements Omit<Access, 'trust' | 'assignHosts' | 'exclude' | 'rotateNetworkKey'> {
  readonly #parts: AuthorityParts;
  readonly #providers: ReadonlyMap<string, IdentityProvider>;
  readonly #ledger: Ledger;
  readonly #signer: Signer;
  /** The mesh's own tokens whose signatures are checked. An HTTP client sends its token with each request. */
  readonly #verified = new LRUCache<string, Known>({ max: 1_000 });
  readonly #open = new Set<readonly [Known, (error: Error) => void]>();
  readonly #alarm: Alarm;

  constructor(parts: AuthorityParts, providers: ReadonlyMap<string, IdentityProvider>) {
    this.#parts = parts;
    this.#providers = providers;
    this.#alarm = new Alarm(parts.clock, () => this.#checkOpen());
    this.#ledger = new Ledger(parts, () => this.#checkIn(gatherMs));
    this.#signer = new Signer(this.#ledger, parts);
    parts.stopping.addEventListener('abort', () => this.#checkOpen());
  }

  readonly grant: Access['grant'] = async (given) => {
    const { subject: sub, expiresInMs, ...grant } = checkCall('grant', grantArguments, given);
    // Not a time of this machine: a token that follows a revocation is valid, whatever the clocks say.
    const after = (await this.#ledger.read(keyOfSubject(sub)))?.at;
    const now = this.#parts.clock.wallNow();
    const times = { iat: Math.floor(now / 1_000), exp: Math.ceil((now + expiresInMs) / 1_000) };
    const names = { iss: tokens.ownIssuer, aud: this.#parts.mesh, sub, jti: randomUUID() };
    const token = await this.#signer.sign({ ...names, ...times, after, grant });
    if (token.length <= tokens.maxTokenLength) return token;
    const text = `This token would have ${token.length} characters, and a header holds ${tokens.maxTokenLength}. Grant a prefix in place of many names.`;
    throw new QuorateError('PAYLOAD_TOO_LARGE', text, { limit: tokens.maxTokenLength });
  };

  async verify(token: string): Promise<Principal> {
    const known = this.#verified.get(token) ?? (await this.#read(token));
    if (this.#staleMs > checkMs) {
      const confirming = this.#ledger.confirm();
      await (this.#staleMs > maxStaleMs - checkMs ? confirming : within(this.#parts.clock, checkMs, confirming));
    }
    await this.#parts.rules.caughtUp();
    const error = this.#endOf(known);
    if (error !== undefined) throw error;
    const { grant, expiresAt } = known;
    const chosen = Object.entries(grant.limits ?? {}).filter(([, limit]) => limit !== undefined);
    const { definitions } = this.#parts;
    const may: Principal['may'] = (need) => allows(grant, need, definitions?.openMethods);
    return {
      subject: grant.subject,
      expiresAt,
      limits: { ...defaultLimits, ...Object.fromEntries(chosen) },
      may,
      closedKinds: (part) =>
        [...(definitions?.kinds() ?? [])].filter(
          (kind) => !may({ verb: 'call', resource: 'agents', name: `${kind}@*`, part }),
        ),
      onEnd: (listener) => {
        const entry = [known, listener] as const;
        this.#open.add(entry);
        this.#checkIn(checkMs);
        return () => void this.#open.delete(entry);
      },
    };
  }

  readonly revoke: Access['revoke'] = async (what) => {
    const { subject, token } = checkCall('revoke', revokeArguments, what as object);
    const now = this.#parts.clock.wallNow();
    const longest = now + tokens.maxLifeMs;
    const exp = token === undefined ? undefined : tokens.claimsIn(token.trim())?.exp;
    if (subject !== undefined && token === undefined) {
      const raised = (at = 0): number => Math.max(now, at + 1);
      await this.#ledger.update(keyOfSubject(subject), (entry) => ({ at: raised(entry?.at), until: longest }));
    } else if (subject === undefined && token !== undefined && typeof exp === 'number')
      await this.#ledger.update(keyOfToken(token), () => ({ until: Math.min(longest, exp * 1_000) }));
    else throw invalid('Nothing was revoked', { token: 'must be a whole token, unless subject is given in its place' });
  };

  readonly rotateSigningKey: Access['rotateSigningKey'] = async (options) => {
    const { graceMs, node } = checkCall('rotateSigningKey', rotateArguments, options);
    const until = graceMs === 0 ? 0 : this.#parts.clock.wallNow() + graceMs;
    for (const key of await this.#ledger.keysUnder(keyPrefix)) {
      await this.#ledger.update(key, (entry) =>
        entry === undefined || (node ?? entry.node) !== entry.node
          ? undefined
          : { ...entry, isRetired: true, until: Math.min(entry.until, until) },
      );
    }
  };

  async #read(token: string): Promise<Known> {
    const { clock, mesh, onError } = this.#parts;
    const issuer = typeof token === 'string' ? tokens.claimsIn(token)?.iss : undefined;
    const provider = this.#providers.get(issuer as string);
    if (provider === undefined && issuer !== tokens.ownIssuer) throw tokens.refusedToken('token');
    // The maker must come from the very entry whose key has checked the token, since any member can replace that.
    let key: Entry | undefined;
    const publicKeyOf = async (kid: string): Promise<string | undefined> => {
      key = await this.#key(kid);
      return key?.x;
    };
    const read = await (provider === undefined
      ? tokens.readOwnToken(token, mesh, clock.wallNow(), publicKeyOf)
      : tokens.readProvidersToken(token, provider, clock.wallNow()).catch((error: unknown) => {
          // The client is told no details.
          if (!isQuorateError(error, 'NOT_PERMITTED')) onError(error, `checking a token of '${issuer}'`);
          throw error;
        }));
    const maker = provider === undefined ? key && makerOf(key, mesh) : this.#parts.rules.self;
    const known = { ...read, maker, tokenKey: keyOfToken(token), subjectKey: keyOfSubject(read.grant.subject) };
    if (provider === undefined) this.#verified.set(token, known);
    return known;
  }

  async #key(kid: string): Promise<Entry | undefined> {
    const { clock } = this.#parts;
    const find = () => this.#ledger.copy.get(keyPrefix + kid);
    if ((find()?.until ?? 0) <= clock.wallNow()) {
      const askedAt = clock.now();
      await this.#ledger.confirm();
      if (this.#ledger.confirmedAt < askedAt) throw cutOff();
    }
    return find();
  }

  get #staleMs(): number {
    return this.#parts.clock.now() - this.#ledger.confirmedAt;
  }

  /** Returns why a token is not valid now. */
  #endOf({ expiresAt, after, kid, tokenKey, subjectKey, maker }: Known): Error | undefined {
    const { copy } = this.#ledger;
    const now = this.#parts.clock.wallNow();
    if (this.#parts.stopping.aborted) return stopped();
    if (expiresAt <= now) return tokens.refusedToken('expired');
    const hasLostKey = kid !== undefined && (copy.get(keyPrefix + kid)?.until ?? 0) <= now;
    if (hasLostKey || copy.has(tokenKey) || (copy.get(subjectKey)?.at ?? 0) > after)
      return tokens.refusedToken('revoked');
    return this.#staleMs > maxStaleMs || this.#parts.rules.isBehind ? cutOff() : this.#lackOfRights(maker);
  }

  /** This node acts for a client in its own name. So the maker of the token must have all rights that this node has. */
  #lackOfRights(maker: NodeId | undefined): Error | undefined {
    const { self, inForce } = this.#parts.rules;
    for (const [kind, hosts] of inForce) {
      if (!hosts.includes(self) || hosts.some((host) => host === maker)) continue;
      const text = `This node is among the hosts of the kind '${kind}', so it accepts only the tokens that one of those has granted. Get a new token there, or use another node.`;
      return new QuorateError('NOT_PERMITTED', text, { reason: 'not-a-host', kind });
    }
    return undefined;
  }

  #checkIn(ms: number): void {
    if (this.#open.size > 0) this.#alarm.setBy(this.#parts.clock.now() + ms);
  }

  #checkOpen(): void {
    for (const entry of this.#open) {
      const [known, listener] = entry;
      const error = this.#endOf(known);
      if (error === undefined) continue;
      this.#open.delete(entry);
      try {
        listener(error);
      } catch (thrown) {
        this.#parts.onError(thrown, 'a listener of onEnd');
      }
    }
    this.#alarm.cancel();
    if (this.#open.size > 0) void this.#ledger.confirm();
    this.#checkIn(checkMs);
  }
}
