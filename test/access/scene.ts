/** The users and the bad tokens with which every transport is tried. */
import { decodeJwt, decodeProtectedHeader, generateKeyPair, SignJWT, UnsecuredJWT } from 'jose';
import { type AccessGrant, createMesh, type Mesh } from '../../src/index.ts';
import { pollUntil } from '../mesh/poll.ts';

/** Other users, whose names a careless comparison would take for `ada`, or for something of hers. */
export const others = [
  'bob',
  'ada2',
  'ad',
  'ada/../bob',
  'ada/bob',
  'ADA',
  'ａｄａ',
  'аda',
  'ada\u0301',
  'ada\u200b',
  '%61da',
  '*',
];

/** Returns tokens with this grant that no transport may accept. */
export async function badTokens(mesh: Mesh, grant: AccessGrant): Promise<Record<string, string>> {
  await using foreign = await createMesh();
  const [good, revoked] = [await mesh.access.grant(grant), await mesh.access.grant(grant)];
  await mesh.access.revoke({ token: revoked });
  const expired = await mesh.access.grant({ ...grant, expiresInMs: 1 });
  await pollUntil(() => Date.now() > 1_000 * (decodeJwt(expired).exp as number));
  const claims = decodeJwt(good);
  const signing = (alg: string) => new SignJWT(claims).setProtectedHeader({ ...decodeProtectedHeader(good), alg });
  const changed = Buffer.from(JSON.stringify({ ...claims, sub: 'bob' })).toString('base64url');
  return {
    expired,
    revoked,
    unsigned: new UnsecuredJWT(claims).encode(),
    'for another mesh': await foreign.access.grant(grant),
    'signed by another key': await signing('Ed25519').sign((await generateKeyPair('Ed25519')).privateKey),
    'signed by a secret': await signing('HS256').sign(new Uint8Array(32)),
    changed: good.split('.').with(1, changed).join('.'),
    nonsense: 'a.b.c',
  };
}
