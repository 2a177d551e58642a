/** Checks the tokens of identity providers. The log says why one is refused, and the client is told no details. */
import * as jose from 'jose';
import * as v from 'valibot';
import type { AccessGrant } from '../../base/access/access.ts';
import { grantEntries } from '../../base/access/grant.ts';
import type { IdentityProvider, TokenVerifier } from '../../base/access/identity-provider.ts';
import { checked } from '../../base/checks/arguments.ts';
import { isQuorateError, messageOf, QuorateError } from '../../base/errors.ts';
import type { Logger } from '../../base/reporting/log.ts';
import type { Runtime } from '../../base/runtime/runtime.ts';
import { within } from '../../base/runtime/waiting.ts';
import { KeySet } from './key-set.ts';
import * as tokens from './tokens.ts';
import { anyIssuer, isVerifier, type Trusted } from './trusted.ts';

export interface ProviderParts extends Pick<Runtime, 'clock' | 'onError'> {
  readonly options: { readonly logger: Logger };
}

const verifyMs = 10_000;
/** Strangers can cause refusals, so each kind is logged only once in this time. */
const quietMs = 60_000;
/** A wrong time zone stays below this, and a date in milliseconds does not. */
const maxAheadMs = 86_400_000;

const grantSchema = v.strictObject(grantEntries);
const seconds = v.pipe(v.number(), v.finite());
const claimsSchema = v.looseObject({ sub: v.string(), iat: seconds, exp: seconds });
type Claims = v.InferOutput<typeof claimsSchema>;

const isAddress = (jwks: IdentityProvider['jwks']): jwks is string | URL =>
  typeof jwks === 'string' || jwks instanceof URL;

const shown = (value: unknown): string => JSON.stringify(value)?.slice(0, 200) ?? 'missing';

export class Providers {
  readonly #trusted: ReadonlyMap<string, Trusted>;
  readonly #parts: ProviderParts;
  readonly #keySets = new WeakMap<IdentityProvider, jose.JWTVerifyGetKey>();
  readonly #loggedAt = new WeakMap<object, Map<string, number>>();

  constructor(trusted: ReadonlyMap<string, Trusted>, parts: ProviderParts) {
    this.#trusted = trusted;
    this.#parts = parts;
  }

  /** Reports whether the application checks the tokens of this issuer, so that only it knows when they expire. */
  hasVerifier(issuer: string | undefined): boolean {
    const provider = this.#of(issuer);
    return issuer !== tokens.ownIssuer && provider !== undefined && isVerifier(provider);
  }

  /** `named` is the issuer that the token claims to have. */
  async read(token: string, named: string | undefined): Promise<tokens.Token> {
    if (this.#trusted.size === 0) throw tokens.refusedToken('token');
    if (token.length > tokens.maxProviderTokenLength) {
      const why = `it has over ${tokens.maxProviderTokenLength} characters. Have the provider leave out claims`;
      throw this.#refusal(undefined, 'length', why);
    }
    const provider = this.#of(named);
    if (provider === undefined) {
      if (typeof named !== 'string') throw this.#refusal(undefined, 'form', 'it is not a JWT with an issuer');
      const why = `its "iss" is ${shown(named)}, and this process trusts ${shown([...this.#trusted.keys()])}`;
      throw this.#refusal(undefined, 'iss', why);
    }
    const claims = await (isVerifier(provider) ? this.#ask(provider, token) : this.#verify(provider, token));
    const [issuedAt, now] = [claims.iat * 1_000, this.#parts.clock.wallNow()];
    // No token may outlast the record of a revocation.
    const expiresAt = Math.min(claims.exp * 1_000, issuedAt + tokens.maxLifeMs);
    if (expiresAt <= now) throw this.#expired(provider);
    if (issuedAt > now + maxAheadMs)
      throw this.#refusal(provider, 'iat', 'its "iat" is over a day ahead. It must be in seconds since 1970');
    const grant = await this.#grantOf(provider, claims);
    return { grant, expiresAt, after: issuedAt - 1, issuer: provider.issuer ?? anyIssuer };
  }

  #of(issuer: string | undefined): Trusted | undefined {
    return this.#trusted.get(issuer ?? anyIssuer) ?? this.#trusted.get(anyIssuer);
  }

  async #grantOf(provider: Trusted, claims: Claims): Promise<AccessGrant> {
    try {
      const given = await provider.grant(claims);
      if (given === undefined)
        throw this.#refusal(provider, 'grant', `grant returned nothing for ${shown(claims.sub)}`);
      const text = `The grant for a token${sourceOf(provider)} is not valid`;
      return checked(grantSchema, given, text, 'INVALID_OPTIONS') as AccessGrant;
    } catch (error) {
      if (!isQuorateError(error, 'NOT_PERMITTED')) this.#parts.onError(error, `checking a token${sourceOf(provider)}`);
      throw error;
    }
  }

  async #ask(verifier: TokenVerifier, token: string): Promise<Claims> {
    const ask = async (): Promise<Claims | QuorateError> => {
      try {
        const claims = await verifier.verify(token);
        if (v.is(claimsSchema, claims)) return claims;
        return claims
          ? this.#refusal(verifier, 'claims', 'verify must return sub as a string, and iat and exp as numbers')
          : this.#refusal(verifier, 'verify', 'verify returned nothing');
      } catch (error) {
        return this.#refusal(verifier, 'thrown', `verify threw ${shown(messageOf(error).replaceAll(token, '…'))}`);
      }
    };
    const answer = await within(this.#parts.clock, verifyMs, ask());
    if (isQuorateError(answer)) throw answer;
    if (answer !== undefined) return answer;
    const text = `The verify function of trust has not answered within ${verifyMs} ms. Check the service that it asks.`;
    this.#log(verifier, 'late', text);
    throw new QuorateError('PEER_UNREACHABLE', text);
  }

  async #verify(provider: IdentityProvider, token: string): Promise<Claims> {
    const keyOf: jose.JWTVerifyGetKey = (header, rest) =>
      header.alg === 'HS256' ? this.#secretOf(provider) : this.#keysOf(provider)(header, rest);
    const { clock } = this.#parts;
    const options = { ...tokens.required, issuer: provider.issuer, currentDate: new Date(clock.wallNow()) };
    const { payload } = await jose.jwtVerify<Claims>(token, keyOf, options).catch((error: unknown) => {
      if (isQuorateError(error)) throw error;
      if (error instanceof jose.errors.JWTExpired) throw this.#expired(provider);
      // Other errors than jose's own come from a key that it cannot use.
      const kind = error instanceof jose.errors.JOSEError ? error.code : 'key';
      throw this.#refusal(provider, kind, shown(messageOf(error).replaceAll('"', "'")));
    });
    for (const [name, wanted] of [['aud', provider.audience] as const, ...Object.entries(provider.claims ?? {})]) {
      const found = payload[name];
      if (wanted === false ? found === undefined : [wanted].flat().some((one) => [found].flat().includes(one)))
        continue;
      const hint = name === 'aud' && found === undefined ? '. If this provider sets none, use audience: false' : '';
      const why = `its "${name}" is ${shown(found)}, and trust expects ${wanted ? shown(wanted) : 'none'}${hint}`;
      throw this.#refusal(provider, name, why);
    }
    return payload;
  }

  #secretOf(provider: IdentityProvider): Uint8Array {
    if (provider.secret !== undefined) return new TextEncoder().encode(provider.secret);
    throw this.#refusal(provider, 'alg', 'it is signed with HS256, and trust has no secret');
  }

  #keysOf(provider: IdentityProvider): jose.JWTVerifyGetKey {
    const { jwks, issuer } = provider;
    if (jwks === undefined) throw this.#refusal(provider, 'alg', 'it is not signed with HS256, and trust has no jwks');
    return this.#keySets.getOrInsertComputed(provider, () =>
      isAddress(jwks)
        ? new KeySet(new URL(jwks), issuer, this.#parts.clock, (text) => this.#log(provider, 'outage', text)).keyOf
        : jose.createLocalJWKSet(jwks as jose.JSONWebKeySet),
    );
  }

  #expired(provider: Trusted): QuorateError {
    this.#log(provider, 'exp', `A token${sourceOf(provider)} was refused: it has expired, by this clock.`, 'info');
    return tokens.refusedToken('expired');
  }

  #refusal(provider: Trusted | undefined, kind: string, why: string): QuorateError {
    this.#log(provider ?? this, kind, `A token${sourceOf(provider)} was refused: ${why}.`);
    const text = "This token is not valid for this mesh. Sign in again, or read why in the server's log.";
    return new QuorateError('NOT_PERMITTED', text, { reason: 'token' });
  }

  #log(about: object, kind: string, text: string, level: keyof Logger = 'warn'): void {
    const now = this.#parts.clock.now();
    const times = this.#loggedAt.get(about) ?? new Map<string, number>();
    if (now - (times.get(kind) ?? Number.NEGATIVE_INFINITY) < quietMs) return;
    this.#loggedAt.set(about, times.set(kind, now));
    this.#parts.options.logger[level](text);
  }
}

const sourceOf = (provider: Trusted | undefined): string => (provider?.issuer ? ` of '${provider.issuer}'` : '');
