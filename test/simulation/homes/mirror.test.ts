/** A shard with `mirrorAccess` serves its clients without the root, and has every revocation that has resolved. */
import { expect, it } from 'vitest';
import { connect } from '../../../src/client.ts';
import { httpHandler } from '../../../src/http.ts';
import { defineAgent, type Mesh } from '../../../src/index.ts';
import { simulateMesh } from '../../../src/testing.ts';
import { reader, serve } from '../../client/served.ts';
import { beside, directory, node } from '../../mesh/mesh-nodes.ts';

const chat = defineAgent({
  name: 'chat',
  home: 'spread',
  state: { count: 0 },
  actions: { add: ({ state }) => ++state.count },
  clients: ['add'],
  publish: ({ count }) => count,
});
const grant = ({ access }: Mesh, subject = 'ada') => access.grant({ subject, agents: [`chat/${subject}`] });
const verdict = ({ access }: Mesh, token: string): Promise<string> =>
  access.verify(token).then(
    ({ subject }) => subject,
    ({ code }) => code,
  );

async function add(mesh: Mesh, token: string, key: string): Promise<unknown> {
  const headers = { authorization: `Bearer ${token}`, 'idempotency-key': key };
  const body = JSON.stringify({ agent: 'chat/ada', method: 'add' });
  const response = await httpHandler(mesh)(new Request('http://api/v1/agents/call', { method: 'POST', headers, body }));
  const reply = JSON.parse(await response.text());
  return reply.result ?? reply;
}

async function oneShard(mirrorAccess = true) {
  const sim = await simulateMesh({ nodes: [{}, { home: 'eu', mirrorAccess }], validators: 1 });
  const [root, shard] = sim.nodes;
  root.agents.host(defineAgent({ name: 'vault', hosts: [root.id], queries: { isOpen: () => true } }));
  await shard.agents.host(chat).get('ada').add();
  const rig = {
    sim,
    root,
    shard,
    token: await grant(root),
    async restartShard() {
      sim.crash(rig.shard);
      rig.shard = await sim.restart(rig.shard);
      rig.shard.agents.host(chat);
    },
    [Symbol.asyncDispose]: () => sim.stop(),
  };
  // The first grant of a node loads its code for tokens, which takes real time.
  await grant(shard);
  await sim.advance(10_000);
  return rig;
}

it('keeps open tokens, answers requests and grants tokens without the root, also after a restart', async () => {
  await using rig = await oneShard();
  const { sim, root, token } = rig;
  const ends: Error[] = [];
  (await rig.shard.access.verify(token)).onEnd((error) => ends.push(error));
  sim.partition([root]);
  const meanwhile = await grant(rig.shard);
  await sim.advance(60_000);
  expect([await add(rig.shard, token, 'first'), ends]).toEqual([2, []]);
  await rig.restartShard();
  expect(await add(rig.shard, token, 'second')).toBe(3);
  expect(await add(rig.shard, await grant(rig.shard), 'third')).toBe(4);
  sim.heal();
  await sim.advance(40_000);
  for (const one of [token, meanwhile, await grant(rig.shard)]) expect(await verdict(rig.shard, one)).toBe('ada');
});

const endings: Record<string, (mesh: Mesh, token: string) => Promise<unknown>> = {
  token: ({ access }, token) => access.revoke({ token }),
  subject: ({ access }) => access.revoke({ subject: 'ada' }),
  ban: ({ access }) => access.ban('ada', { work: 'keep' }),
  key: ({ access }) => access.rotateSigningKey({ graceMs: 0 }),
};

it.each(Object.entries(endings))('%s: a revocation holds if the root dies as it resolves', async (what, end) => {
  await using rig = await oneShard();
  await end(rig.root, rig.token);
  rig.sim.crash(rig.root);
  await rig.restartShard();
  expect(await verdict(rig.shard, await grant(rig.shard, 'bob'))).toBe('bob');
  expect(await verdict(rig.shard, rig.token)).toMatch(what === 'key' ? /^NO/ : 'NOT_PERMITTED');
});

it.each(Object.entries(endings))('%s: a revocation names a shard beyond a cut, and works there', async (_, end) => {
  await using rig = await oneShard();
  const { sim, root, shard, token } = rig;
  sim.partition([shard]);
  await expect(end(root, token)).rejects.toMatchObject({ code: 'NO_QUORUM', data: { absent: ['eu'] } });
  expect(await verdict(root, token)).toBe('NOT_PERMITTED');
  await expect(end(shard, token)).rejects.toThrow('only until it reaches the root');
  expect(await verdict(shard, token)).toMatch(/^NO/);
});

it('fetches a ban that it has missed, and applies it to the tokens of an identity provider', async () => {
  await using rig = await oneShard();
  const { sim, root, shard } = rig;
  sim.partition([shard]);
  await expect(root.access.ban('ada')).rejects.toMatchObject({ code: 'NO_QUORUM' });
  sim.heal();
  await sim.advance(40_000);
  sim.crash(root);
  await rig.restartShard();
  const { expiresAt } = await rig.shard.access.verify(await grant(rig.shard, 'bob'));
  const exp = expiresAt / 1_000;
  rig.shard.access.trust({ verify: (sub) => ({ sub, iat: exp - 3_605, exp }), grant: ({ sub }) => ({ subject: sub }) });
  expect([await verdict(rig.shard, 'ada'), await verdict(rig.shard, 'bob')]).toEqual(['NOT_PERMITTED', 'bob']);
  await expect(grant(rig.shard)).rejects.toThrow('banned');
});

it('without the option, a shard beyond a cut refuses tokens, and holds up no revocation', async () => {
  await using rig = await oneShard(false);
  rig.sim.partition([rig.shard]);
  await rig.root.access.revoke({ subject: 'ada' });
  await rig.sim.advance(31_000);
  expect(await verdict(rig.shard, rig.token)).toBe('NO_QUORUM');
});

it('serves a page over WebSocket from a node that has started without the root', async () => {
  const root = await node({ discover: false, dataDir: await directory(), coordination: { validators: ['self'] } });
  const options = { home: 'eu', mirrorAccess: true, discover: false, dataDir: await directory() };
  const token = await grant(root);
  const first = await beside([root], options);
  await first.agents.host(chat).get('ada').add();
  const stored = first.homes.at('eu').coordination.map('quorate/access');
  for await (const _ of stored.watch({ key: 'root/mirror/eu' })) break;
  await first.stop();
  await root.stop();
  const shard = await node(options);
  shard.agents.host(chat);
  using client = connect((await serve(shard)).url, { token });
  const view = reader(client.agents.watch('chat/ada'));
  expect(await view()).toBe(1);
  expect([await client.agents.get<typeof chat>('chat', 'ada').add(), await view()]).toEqual([2, 2]);
});
