/** The life of tokens on several nodes. Signatures take real time, so only the waits for a revocation are measured. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { decodeJwt, decodeProtectedHeader, exportJWK, generateKeyPair, SignJWT } from 'jose';
import { expect, it } from 'vitest';
import { createMesh, type Mesh } from '../../src/index.ts';
import { simulateMesh } from '../../src/testing.ts';

const expiresInMs = 300 * 86_400_000;
const grant = (mesh: Mesh, subject = 'ada') => mesh.access.grant({ subject, agents: [`chat/${subject}`], expiresInMs });
const verdict = (mesh: Mesh, token: string) =>
  mesh.access.verify(token).then(
    ({ subject }) => subject,
    ({ code, data }) => data.reason ?? code,
  );

async function held(mesh: Mesh, token: string) {
  const ends: string[] = [];
  (await mesh.access.verify(token)).onEnd(({ message }) => ends.push(message));
  return ends;
}

it('a revocation reaches every node within two seconds, and outlasts a restart', async () => {
  await using sim = await simulateMesh({ nodes: 3, validators: 1 });
  const [one, two, three] = sim.nodes;
  const [first, second, bobs] = [await grant(one), await grant(two), await grant(one, 'bob')];
  const open = await Promise.all(
    [first, second, bobs].map((token) => Promise.all(sim.nodes.map((mesh) => held(mesh, token)))),
  );
  const ended = () => open.map((ends) => ends.flat().length);
  await Promise.all([two.access.revoke({ token: first }), sim.advance(2_000)]);
  expect(ended()).toEqual([3, 0, 0]);
  await Promise.all([three.access.revoke({ subject: 'ada' }), sim.advance(2_000)]);
  expect(ended()).toEqual([3, 3, 0]);
  const later = await grant(one);
  sim.crash(three);
  const again = await sim.restart(three);
  const verdicts = await Promise.all([first, second, bobs, later].map((token) => verdict(again, token)));
  expect(verdicts).toEqual(['revoked', 'revoked', 'bob', 'ada']);
});

it('a node that cannot learn of revocations stops serving, until it can', async () => {
  await using sim = await simulateMesh({ nodes: 2, validators: 1 });
  const [validator, other] = sim.nodes;
  const [adas, bobs] = [await grant(validator), await grant(validator, 'bob')];
  const ends = await held(other, adas);
  sim.partition([other]);
  await validator.access.revoke({ subject: 'bob' });
  await sim.advance(20_000);
  expect([ends, await verdict(other, adas)]).toEqual([[], 'ada']);
  await sim.advance(12_000);
  expect([ends, await verdict(other, adas)]).toEqual([[expect.stringContaining('another node')], 'NO_QUORUM']);
  sim.heal();
  await sim.advance(30_000);
  expect([await verdict(other, adas), await verdict(other, bobs)]).toEqual(['ada', 'revoked']);
});

it('signing keys change while tokens are in use', async () => {
  await using sim = await simulateMesh({ nodes: 2, validators: 1 });
  const [one, two] = sim.nodes;
  const before = await grant(two);
  const ends = await held(one, before);
  await one.access.rotateSigningKey();
  const after = await Promise.all([grant(two), grant(two), grant(one)]);
  expect(new Set([before, ...after].map((token) => decodeProtectedHeader(token).kid)).size).toBe(3);
  expect([ends, await verdict(one, before), await verdict(one, after[0])]).toEqual([[], 'ada', 'ada']);
  await one.access.rotateSigningKey({ graceMs: 0, node: two.id });
  await sim.advance(2_000);
  const verdicts = await Promise.all([after[0], after[2], await grant(two)].map((token) => verdict(one, token)));
  expect([ends.length, ...verdicts]).toEqual([1, 'revoked', 'ada', 'ada']);
});

it('a token ends when it expires, and cannot be spelt anew after a revocation', async () => {
  await using mesh = await createMesh();
  const token = await grant(mesh);
  await mesh.access.revoke({ token });
  for (const other of [`${token}==`, ` ${token}`, `${token}\n`])
    expect(await verdict(mesh, other)).toMatch(/revoked|token/);
  const short = await mesh.access.grant({ subject: 'ada', expiresInMs: 200 });
  const end = mesh.access.verify(short).then(({ onEnd }) => new Promise((_, reject) => onEnd(reject)));
  await expect(end).rejects.toMatchObject({ data: { reason: 'expired' } });
  expect(Date.now()).toBeGreaterThanOrEqual(1_000 * (decodeJwt(short).exp as number));
});

it('a client that has filled the storage can be revoked', async () => {
  await using mesh = await createMesh({ coordination: { quotaBytes: 2 ** 20 } });
  const token = await grant(mesh);
  for (const size of [20_000, 1]) {
    const fill = async () => {
      for (let at = 0; ; at++) await mesh.coordination.map('m').set(`${size} ${at}`, 'x'.repeat(size));
    };
    await expect(fill()).rejects.toMatchObject({ code: 'LIMIT_EXCEEDED' });
  }
  await mesh.access.revoke({ subject: 'ada' });
  expect(await verdict(mesh, token)).toBe('revoked');
});

it.each([
  [{ agent: ['a'] }, "Did you mean 'agents'"],
  [{ agents: 'chat/ada' }, 'must be a list'],
  [{ agents: [''] }, 'agents.0'],
  [{ agents: [{ name: undefined }] }, 'a name or a prefix'],
  [{ maps: [{ name: 'm', can: ['call'] }] }, 'one of read, write, manage'],
  [{ subject: undefined }, 'subject'],
  [{ maps: Array(999).fill('a long name') }, 'Grant a prefix'],
])('a wrong grant is refused: %#', async (given, text) => {
  await using mesh = await createMesh();
  await expect(mesh.access.grant({ subject: 'ada', ...(given as object) })).rejects.toThrow(text);
});

it("an identity provider's tokens get the grant of their claims, and can be revoked", async () => {
  await using mesh = await createMesh({ logLevel: 'silent' });
  const [own, foreign] = [await generateKeyPair('ES256'), await generateKeyPair('ES256')];
  const keys = [await exportJWK(own.publicKey)];
  let status = 503;
  await using server = createServer((_, response) => response.writeHead(status).end(JSON.stringify({ keys })));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  mesh.access.trust({
    jwks: `http://127.0.0.1:${(server.address() as AddressInfo).port}/`,
    issuer: 'login',
    audience: 'app',
    grant: ({ sub, isBanned }) =>
      isBanned ? undefined : { subject: sub, maps: [{ name: `prefs/${sub}`, can: ['read', 'write'] }] },
  });
  const sign = (claims: object, { privateKey } = own) =>
    new SignJWT({ iss: 'login', aud: 'app', sub: 'ada', exp: 4e9, ...claims })
      .setProtectedHeader({ alg: 'ES256' })
      .setIssuedAt()
      .sign(privateKey);
  const token = await sign({});
  expect(await verdict(mesh, token)).toBe('PEER_UNREACHABLE');
  status = 200;
  const { may } = await mesh.access.verify(token);
  expect(['prefs/ada', 'prefs/bob'].map((name) => may({ verb: 'write', resource: 'maps', name }))).toEqual([
    true,
    false,
  ]);
  for (const claims of [{ aud: 'other' }, { iss: 'other' }, { iss: 'quorate' }, { exp: undefined }, { isBanned: true }])
    expect(await verdict(mesh, await sign(claims))).toBe('token');
  expect(await verdict(mesh, await sign({}, foreign))).toBe('token');
  await mesh.access.revoke({ subject: 'ada' });
  expect(await verdict(mesh, token)).toBe('revoked');
});

it('a ban ends the tokens of a subject on every node, and refuses new ones until it is lifted', async () => {
  await using sim = await simulateMesh({ nodes: 2, validators: 1 });
  const [one, two] = sim.nodes;
  const [adas, bobs] = [await grant(one), await grant(one, 'bob')];
  const ends = await held(two, adas);
  await one.access.ban('ada');
  await one.access.revoke({ subject: 'ada' });
  await sim.advance(2_000);
  expect([ends, await verdict(two, bobs)]).toEqual([[expect.stringContaining('banned')], 'bob']);
  await expect(grant(two)).rejects.toMatchObject({ code: 'NOT_PERMITTED', data: { isBanned: true } });
  expect(await two.access.banned()).toEqual([{ subject: 'ada', bannedAt: expect.any(Number) }]);
  await two.access.unban('ada');
  expect([await verdict(two, adas), await verdict(two, await grant(one))]).toEqual(['revoked', 'ada']);
  expect(await one.access.banned()).toEqual([]);
  await expect(one.access.ban({ subject: 'ada' } as never)).rejects.toThrow('Nobody was banned');
});
