/** The tokens that a home signs for its own names. */
import { decodeJwt, decodeProtectedHeader, type JWTHeaderParameters, SignJWT } from 'jose';
import { expect, it, vi } from 'vitest';
import type { Permissions } from '../../../src/base/access/access.ts';
import { defineAgent, type Mesh } from '../../../src/index.ts';
import { beyondHome } from '../../../src/node/access/own-names.ts';
import { simulateMesh } from '../../../src/testing.ts';

const till = defineAgent({ name: 'till', home: 'byKey', queries: { open: () => true } });
const expiresInMs = 300 * 86_400_000;
const grant = (mesh: Mesh, subject = 'ada', agents: Permissions['agents'] = [{ prefix: 'till/shop/' }]) =>
  mesh.access.grant({ subject, agents, expiresInMs });
const verdicts = (mesh: Mesh, ...tokens: string[]) =>
  Promise.all(
    tokens.map((token) =>
      mesh.access.verify(token).then(
        ({ subject }) => subject,
        ({ code, data }) => data.reason ?? code,
      ),
    ),
  );

async function chain({ hasMet = true } = {}) {
  const sim = await simulateMesh({ nodes: [{}, { mode: 'hybrid', zone: 'shop' }], validators: 1 });
  const world = {
    sim,
    office: sim.nodes[0],
    shop: sim.nodes[1],
    cut: () => sim.partition([world.shop]),
    async restart() {
      sim.crash(world.shop);
      world.shop = await sim.restart(world.shop);
      world.shop.agents.host(till);
    },
    [Symbol.asyncDispose]: () => sim[Symbol.asyncDispose](),
  };
  if (!hasMet) world.cut();
  world.shop.agents.host(till);
  await sim.advance(5_000);
  return world;
}

it.each([true, false])('a site grants and checks its tokens without a link (the root knows it: %s)', async (hasMet) => {
  await using world = await chain({ hasMet });
  const ofRoot = await grant(world.office);
  world.cut();
  const first = await grant(world.shop);
  await world.restart();
  const ends: Error[] = [];
  const principal = await world.shop.access.verify(first);
  principal.onEnd((error) => ends.push(error));
  await world.sim.advance(120_000);
  expect([principal.home, ends]).toEqual(['shop', []]);
  expect(await verdicts(world.shop, first, await grant(world.shop, 'bob'), ofRoot)).toEqual([
    'ada',
    'bob',
    'NO_QUORUM',
  ]);
  await expect(grant(world.shop, 'ada', ['till/shop/1', 'ledger/all'])).rejects.toMatchObject({
    message: expect.stringContaining("'ledger/all' of agents, which lies outside the home 'shop'"),
  });
});

it('other nodes accept the token of a site while they can reach that site', async () => {
  await using world = await chain();
  const token = await grant(world.shop);
  expect(await verdicts(world.office, token)).toEqual(['ada']);
  world.cut();
  await world.sim.advance(35_000);
  expect(await verdicts(world.office, token)).toEqual(['NO_QUORUM']);
  await world.shop.access.revoke({ token });
  world.sim.heal();
  await world.sim.advance(30_000);
  expect(await verdicts(world.office, token, await grant(world.shop))).toEqual(['revoked', 'ada']);
});

it('a node that has ceased to watch a site learns what it has missed', async () => {
  await using world = await chain();
  const [first, second] = [await grant(world.shop), await grant(world.shop)];
  expect(await verdicts(world.office, first, second)).toEqual(['ada', 'ada']);
  await world.sim.advance(180_000);
  await world.shop.access.revoke({ token: first });
  expect(await verdicts(world.office, first, second)).toEqual(['revoked', 'ada']);
});

const endings: Record<string, (mesh: Mesh, token: string) => Promise<void>> = {
  token: ({ access }, token) => access.revoke({ token }),
  subject: ({ access }) => access.revoke({ subject: 'ada' }),
  key: ({ access }) => access.rotateSigningKey({ graceMs: 0 }),
};

/** A key that has ended is deleted, and its tokens then look like forged ones. */
const refusalAfter = (what: string) => (what === 'key' ? expect.stringMatching(/^(revoked|token)$/) : 'revoked');

it.each(Object.entries(endings))(
  'the office ends a %s at a site, when the link is back, for good',
  async (what, end) => {
    await using world = await chain();
    const token = await grant(world.shop);
    world.cut();
    await end(world.office, token);
    await world.restart();
    // No client comes while the link is up.
    world.sim.heal();
    await world.sim.advance(40_000);
    world.cut();
    await world.restart();
    const later = await grant(world.shop);
    expect(await verdicts(world.shop, token, later)).toEqual([refusalAfter(what), 'ada']);
    world.sim.heal();
    await world.sim.advance(40_000);
    expect(await verdicts(world.shop, later)).toEqual(['ada']);
  },
);

it.each(Object.entries(endings))('the token that follows the end of a %s is valid', async (what, end) => {
  await using world = await chain();
  for (const mesh of [world.office, world.shop]) {
    const token = await grant(world.shop);
    await end(mesh, token);
    expect(await verdicts(mesh, token)).toEqual([refusalAfter(what)]);
    const later = await grant(world.shop);
    await world.sim.advance(15_000);
    for (const at of [world.office, world.shop])
      expect(await verdicts(at, token, later)).toEqual([refusalAfter(what), 'ada']);
  }
});

it('a site that is cut off revokes its own tokens of a subject, and says that others remain', async () => {
  await using world = await chain();
  const [token, bobs] = [await grant(world.shop), await grant(world.shop, 'bob')];
  world.cut();
  await world.office.access.revoke({ subject: 'bob' });
  await world.sim.advance(35_000);
  await expect(world.shop.access.revoke({ subject: 'ada' })).rejects.toThrow("tokens of the home 'shop' only");
  expect(await verdicts(world.shop, token, bobs)).toEqual(['revoked', 'bob']);
});

it('a mesh in which no kind has a home signs with the keys of the root', async () => {
  await using sim = await simulateMesh({ nodes: [{}, { mode: 'hybrid', zone: 'shop' }], validators: 1 });
  expect(decodeJwt(await grant(sim.nodes[1], 'ada', ['zone/shop/door']))).not.toHaveProperty('home');
});

it('the key of a site opens no other name, whatever its node signs', async () => {
  await using world = await chain();
  const sign = SignJWT.prototype.sign;
  const signedWith = async (claims: object): Promise<string> => {
    using _ = vi.spyOn(SignJWT.prototype, 'sign').mockImplementationOnce(async function (this: SignJWT, key) {
      const proper = await sign.call(this, key);
      const header = decodeProtectedHeader(proper) as JWTHeaderParameters;
      return sign.call(new SignJWT({ ...decodeJwt(proper), ...claims }).setProtectedHeader(header), key);
    });
    return await grant(world.shop);
  };
  const tokens: string[] = [];
  const wider = { agents: [{ prefix: 'till/shop/' }, 'ledger/all'] };
  for (const claims of [{}, { grant: wider }, { home: undefined }, { home: '' }, { home: 'nowhere' }])
    tokens.push(await signedWith(claims));
  for (const mesh of [world.office, world.shop])
    expect(await verdicts(mesh, ...tokens)).toEqual(['ada', 'token', 'token', 'token', 'token']);
});

const rules = { schemeOf: (kind: string) => (({ till: 'zone', chat: 'spread' }) as const)[kind] };

it.each<[Permissions, boolean]>([
  [{ agents: ['till/shop', 'till/shop/3', { prefix: 'till/shop/' }, 'zone/shop/door'] }, true],
  [{ streams: [{ prefix: 'till/shop/3/' }], runs: [{ prefix: 'till/shop/' }], documents: ['till/shop/3/a'] }, true],
  [{ votes: [{ prefix: 'zone/shop/' }], maps: ['zone/shop/stock'] }, true],
  [{ agents: [{ prefix: 'till/shop' }] }, false],
  [{ agents: [{ prefix: 'till/' }] }, false],
  [{ agents: [{ prefix: '' }] }, false],
  [{ agents: ['till/shop/3', 'till/shop2/3'] }, false],
  [{ agents: ['chat/shop/ada'] }, false],
  [{ agents: ['ledger/shop/all'] }, false],
  [{ maps: ['till/shop/stock'] }, false],
  [{ maps: ['zone/shop'] }, false],
  [{ votes: [{ prefix: 'zone/shop' }] }, false],
  [{ workflows: ['zone/shop/close'] }, false],
])('%j lies within the home: %s', (permissions, isOwn) => {
  expect(beyondHome(permissions, 'shop', rules) === undefined).toBe(isOwn);
});

it('a site keeps a ban without its link, until the office lifts it', async () => {
  await using world = await chain();
  const token = await grant(world.shop);
  await world.office.access.ban('ada');
  await expect(grant(world.shop)).rejects.toThrow('banned');
  world.cut();
  await world.restart();
  await world.office.access.unban('ada');
  await expect(world.shop.access.ban('bob')).rejects.toThrow("home 'shop' only");
  for (const subject of ['ada', 'bob']) await expect(grant(world.shop, subject)).rejects.toThrow('banned');
  world.sim.heal();
  await world.sim.advance(40_000);
  expect(await verdicts(world.shop, token, await grant(world.shop))).toEqual(['revoked', 'ada']);
  await expect(grant(world.shop, 'bob')).rejects.toThrow('banned');
  await world.office.access.unban('bob');
  expect(await verdicts(world.office, await grant(world.shop, 'bob'))).toEqual(['bob']);
});
