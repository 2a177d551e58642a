/** Checks the signature and the claims of a token: one of the mesh, or of an identity provider. */
import { createHash } from 'node:crypto';
import * as jose from 'jose';
import * as v from 'valibot';
import type { AccessGrant, IdentityProvider, TokenClaims } from '../../base/access/access.ts';
import { grantEntries } from '../../base/access/grant.ts';
import { attempt } from '../../base/catching.ts';
import { checked } from '../../base/checks/arguments.ts';
import { messageOf, QuorateError } from '../../base/errors.ts';
import { algorithm } from './signer.ts';

export const ownIssuer = 'quorate';
/**
 * The lifetime of a token.
 * @limit Clients and HTTP
 */
export const maxLifeMs = 366 * 86_400_000;
/**
 * Characters of a token, which must fit into a header, also in base64. Grant a prefix instead of many names.
 * @limit Clients and HTTP
 */
export const maxTokenLength = 8_000;
/** A provider's clock may be this far ahead. */
const skewSeconds = 60;

/** What a token with a good signature says. */
export interface Token {
  readonly grant: AccessGrant;
  readonly expiresAt: number;
  /** Revocations of its subject up to this time do not concern it. */
  readonly after: number;
  /** The id of its key, if the mesh has signed it. */
  readonly kid?: string | undefined;
}

const refusals = {
  token: 'This token is not valid for this mesh. Get one from mesh.access.grant.',
  expired: 'This token has expired. Get a new one.',
  revoked: 'This token was revoked. Get a new one.',
};
export const refusedToken = (reason: keyof typeof refusals): QuorateError =>
  new QuorateError('NOT_PERMITTED', refusals[reason], { reason });

export const digestOf = (text: string): string => createHash('sha256').update(text).digest('base64url');
/** Leaves out the signature, which can be written in several ways. */
export const idOfToken = (token: string): string => digestOf(token.trim().split('.', 2).join('.'));

/** Returns claims that are not verified yet. */
export const claimsIn = (token: string): jose.JWTPayload | undefined =>
  token.length > maxTokenLength ? undefined : attempt(() => jose.decodeJwt(token), jose.errors.JOSEError);

const grantSchema = v.strictObject(grantEntries);
/** A newer release may know more resources. */
const ownGrant = v.object(grantEntries);

async function verified(token: string, keyOf: jose.JWTVerifyGetKey, options: jose.JWTVerifyOptions) {
  try {
    const required = { requiredClaims: ['sub', 'iat', 'exp'], clockTolerance: skewSeconds };
    return await jose.jwtVerify<TokenClaims & { iat: number; exp: number }>(token, keyOf, { ...required, ...options });
  } catch (error) {
    if (!(error instanceof jose.errors.JOSEError)) throw error;
    throw refusedToken(error instanceof jose.errors.JWTExpired ? 'expired' : 'token');
  }
}

export async function readOwnToken(
  token: string,
  mesh: string,
  now: number,
  publicKeyOf: (kid: string) => Promise<string | undefined>,
): Promise<Token> {
  const keyOf: jose.JWTVerifyGetKey = async ({ kid }) => {
    const x = typeof kid === 'string' ? await publicKeyOf(kid) : undefined;
    if (x === undefined) throw refusedToken('token');
    return { kty: 'OKP', crv: algorithm, x };
  };
  const options = { issuer: ownIssuer, audience: mesh, algorithms: [algorithm], currentDate: new Date(now) };
  const { payload, protectedHeader } = await verified(token, keyOf, options);
  const grant = v.safeParse(ownGrant, { ...(payload['grant'] as object), subject: payload.sub });
  if (!grant.success) throw refusedToken('token');
  const after = Number(payload['after'] ?? 0);
  return { grant: grant.output as AccessGrant, expiresAt: payload.exp * 1_000, after, kid: protectedHeader.kid };
}

const keySets = new WeakMap<IdentityProvider, jose.JWTVerifyGetKey>();

function keysOf(provider: IdentityProvider): jose.JWTVerifyGetKey {
  const { jwks, issuer } = provider;
  const keys =
    keySets.get(provider) ??
    (typeof jwks === 'string' || jwks instanceof URL
      ? jose.createRemoteJWKSet(new URL(jwks))
      : jose.createLocalJWKSet(jwks as jose.JSONWebKeySet));
  keySets.set(provider, keys);
  const { JWKSNoMatchingKey, JWKSMultipleMatchingKeys, JOSENotSupported } = jose.errors;
  return async (...asked) => {
    try {
      return await keys(...asked);
    } catch (cause) {
      if ([JWKSNoMatchingKey, JWKSMultipleMatchingKeys, JOSENotSupported].some((one) => cause instanceof one))
        throw cause;
      const text = `The keys of the identity provider '${issuer}' cannot be read: ${messageOf(cause)}. Check its jwks.`;
      throw new QuorateError('PEER_UNREACHABLE', text, { issuer }, { cause });
    }
  };
}

export async function readProvidersToken(token: string, provider: IdentityProvider, now: number): Promise<Token> {
  const { issuer, audience } = provider;
  const { payload } = await verified(token, keysOf(provider), { issuer, audience, currentDate: new Date(now) });
  const given = await provider.grant(payload);
  if (given === undefined) throw refusedToken('token');
  const grant = checked(grantSchema, given, `The grant for a token of '${issuer}' is not valid`, 'INVALID_OPTIONS');
  const after = payload.iat * 1_000 - 1;
  // No token may outlast the record of a revocation.
  return { grant: grant as AccessGrant, after, expiresAt: Math.min(payload.exp * 1_000, after + maxLifeMs) };
}
