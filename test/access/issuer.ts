/** An identity provider that signs whatever claims a test gives it. */
import { exportJWK, generateKeyPair, SignJWT } from 'jose';
import type { IdentityProvider } from '../../src/index.ts';

export const seconds = (): number => Math.floor(Date.now() / 1_000);
/** As many as Entra puts into a token. */
export const groups = Array.from({ length: 200 }, () => crypto.randomUUID());

export async function issuerOf(alg = 'ES256', kid = 'first') {
  const { publicKey, privateKey } = await generateKeyPair(alg);
  const jwk = { ...(await exportJWK(publicKey)), kid, use: 'sig' };
  const trusted: IdentityProvider = {
    issuer: 'login',
    jwks: { keys: [jwk] },
    audience: 'api',
    grant: ({ sub }) => ({
      subject: sub,
      agents: ['echo'],
      maps: [{ name: 'm', can: ['read', 'write'] }],
      documents: ['plan'],
    }),
  };
  const sign = (claims: object = {}, secret?: string): Promise<string> =>
    new SignJWT({ iss: 'login', aud: 'api', sub: 'ada', iat: seconds(), exp: seconds() + 3_600, ...claims })
      .setProtectedHeader({ alg: secret === undefined ? alg : 'HS256', kid })
      .sign(secret === undefined ? privateKey : Buffer.from(secret));
  return { jwk, trusted, sign };
}
