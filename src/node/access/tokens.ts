/** Checks the signature and the claims of a token of the mesh, and has what all tokens share. */
import { createHash } from 'node:crypto';
import * as jose from 'jose';
import * as v from 'valibot';
import type { AccessGrant } from '../../base/access/access.ts';
import { grantEntries } from '../../base/access/grant.ts';
import { attempt } from '../../base/catching.ts';
import { QuorateError } from '../../base/errors.ts';
import type { Clock } from '../../base/runtime/clock.ts';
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
/**
 * Characters of an identity provider's token. One with 200 groups has about 12,000. Node.js takes 16 KiB of headers.
 * @limit Clients and HTTP
 */
export const maxProviderTokenLength = 16_000;
/** The tolerance is in seconds, for an `nbf` from a clock that is ahead. */
export const required = { requiredClaims: ['sub', 'iat', 'exp'], clockTolerance: 60 };

/** What a token with a good signature says. */
export interface Token {
  readonly grant: AccessGrant;
  readonly expiresAt: number;
  /** Revocations of its subject up to this time do not concern it. */
  readonly after: number;
  /** The id of its key, if the mesh has signed it. */
  readonly kid?: string | undefined;
  /** The identity provider whose clock has set `after`, if any. */
  readonly issuer?: string;
}

const refusals = {
  token: 'This token is not valid for this mesh. Get one from mesh.access.grant.',
  expired: 'This token has expired. Get a new one.',
  revoked: 'This token was revoked. Get a new one.',
};
export const refusedToken = (reason: keyof typeof refusals): QuorateError =>
  new QuorateError('NOT_PERMITTED', refusals[reason], { reason });

export function banned(): QuorateError {
  const text = 'This user is banned. An operator can lift that with mesh.access.unban.';
  return new QuorateError('NOT_PERMITTED', text, { reason: 'revoked', isBanned: true });
}

export const digestOf = (text: string): string => createHash('sha256').update(text).digest('base64url');
/** Leaves out the signature of a JWT, which can be written in several ways. */
export function idOfToken(given: string): string {
  const token = given.trim();
  return digestOf(claimsIn(token) === undefined ? token : token.split('.', 2).join('.'));
}

/** Returns claims that are not verified yet. */
export const claimsIn = (token: string): jose.JWTPayload | undefined =>
  token.length > maxProviderTokenLength ? undefined : attempt(() => jose.decodeJwt(token), jose.errors.JOSEError);

/** The id of a signing key is looked up before any signature is checked, so only this form may reach the validators. */
const thumbprint = /^[\w-]{43}$/;

/** A newer release may know more resources. */
const ownGrant = v.object(grantEntries);

async function verified(token: string, key: jose.JWK, options: jose.JWTVerifyOptions) {
  try {
    return await jose.jwtVerify<{ sub: string; iat: number; exp: number }>(token, key, { ...required, ...options });
  } catch (error) {
    if (!(error instanceof jose.errors.JOSEError)) throw error;
    throw refusedToken(error instanceof jose.errors.JWTExpired ? 'expired' : 'token');
  }
}

export async function readOwnToken(
  token: string,
  mesh: string,
  clock: Clock,
  publicKeyOf: (kid: string) => Promise<string | undefined>,
): Promise<Token> {
  const currentDate = new Date(clock.wallNow());
  const { alg, kid } = attempt(() => jose.decodeProtectedHeader(token), TypeError) ?? {};
  const x = alg === algorithm && typeof kid === 'string' && thumbprint.test(kid) ? await publicKeyOf(kid) : undefined;
  if (x === undefined) throw refusedToken('token');
  const options = { issuer: ownIssuer, audience: mesh, algorithms: [algorithm], currentDate };
  const { payload } = await verified(token, { kty: 'OKP', crv: algorithm, x }, options);
  const grant = v.safeParse(ownGrant, { ...(payload['grant'] as object), subject: payload.sub });
  if (!grant.success) throw refusedToken('token');
  const after = Number(payload['after'] ?? 0);
  return { grant: grant.output as AccessGrant, expiresAt: payload.exp * 1_000, after, kid };
}
