/** Messages that carry a subject: revocation, bans, export and erasure, and the kinds that name their hosts. */
import { expect, it } from 'vitest';
import { encodeValue } from '../../../src/base/encoding/codec.ts';
import { createIdentity } from '../../../src/base/identity/identity.ts';
import { beginning } from '../../../src/features/messages/channels/history.ts';
import { defineAgent, type Mesh } from '../../../src/index.ts';
import { createReducers } from '../../../src/node/reducers.ts';
import { CoordinationMachine } from '../../../src/protocols/store/machine/machine.ts';
import { simulateMesh } from '../../../src/testing.ts';
import { messageIdOf } from '../../../src/work/workflows/journal/rows/message.ts';
import { Journals } from '../../work/workflows/journal/journals.ts';
import { log, probing } from './probe.ts';

const ada = { subject: 'ada' };

it('a revocation leaves committed messages, and a ban ends those that are queued, delayed or going round', async () => {
  await using scene = await probing({ nodes: 2, latency: 10 });
  const { sim, mesh, probe, agent, logged, runsOf } = scene;
  await agent('busy', ({ flow }) => flow.event('go')).run.start();
  await agent('a', ({ send }) => send(probe, 'busy').run()).run(undefined, ada);
  const reminder = agent('b', ({ send, subject }) => send(log, 'a').add(subject, { delayMs: 10_000 }));
  for (const subject of ['ada', 'bob']) await reminder.run(undefined, { subject });
  await agent('loop', ({ send }) => send(probe, 'loop').run()).run(undefined, ada);
  await mesh.access.revoke(ada);
  expect((await runsOf('busy'))[0]?.state).toBe('waiting');
  expect((await mesh.access.usage(ada))[0]?.openWork).toBe(2);
  await mesh.access.ban('ada');
  await mesh.access.unban('ada');
  await sim.advance(15_000);
  expect((await mesh.access.usage(ada))[0]?.openWork).toBe(0);
  expect(await mesh.workflows.list({ owed: true, ...ada })).toHaveLength(3);
  await agent('c', ({ send }) => send(log, 'a').add('again')).run(undefined, ada);
  expect(await logged()).toEqual(['bob', 'again']);
});

it('an export shows what the channels hold of a subject, and an erasure leaves nothing', async () => {
  await using sim = await simulateMesh({ nodes: [{}, { home: 'shop' }], validators: 1, latency: 20 });
  const [root, shop] = sim.nodes as [Mesh, Mesh];
  const office = defineAgent({
    name: 'office',
    actions: {
      shout: (_, text: string) => text.toUpperCase(),
      ping: ({ send }): void => send<typeof till>('till', 'shop/1').pong(),
    },
  });
  const till = defineAgent({
    name: 'till',
    home: 'byKey',
    actions: {
      async sell({ flow, send }): Promise<void> {
        await flow.call(office, 'a').shout('now');
        send(office, 'a').shout('later', { delayMs: 86_400_000 });
      },
      pong: ({ send }): void => send(office, 'a').ping(),
    },
  });
  root.agents.host(office);
  shop.agents.host(till);
  await sim.advance(15_000);
  await shop.agents.get(till, 'shop/1').sell(undefined, ada);
  const exported = () => Array.fromAsync(root.access.export('ada'));
  const messages = (await exported()).filter(({ type }) => type === 'message');
  expect(messages.map(({ value }) => value).sort()).toEqual(['NOW', 'later', 'now']);
  await shop.agents.get(till, 'shop/1').pong(undefined, ada);
  await sim.advance(300);
  await root.access.erase('ada');
  await sim.advance(3_000);
  expect((await exported()).filter(({ isShared }) => !isShared)).toEqual([]);
});

it('a kind with hosts takes a subject only from them', async () => {
  await using scene = await probing({ nodes: 2 });
  const { sim, mesh, host, agent } = scene;
  const vault = defineAgent({ name: 'vault', actions: { who: ({ subject }) => subject ?? 'server' } });
  const asking = agent('a', ({ flow }) => flow.call(vault, 'main').who());
  mesh.agents.host(vault, { hosts: [mesh.id] });
  await sim.advance(2_000);
  expect(await asking.run()).toBe('server');
  await expect(asking.run(undefined, ada)).rejects.toThrow("Only the hosts of the kind 'vault'");
  mesh.agents.host(vault, { hosts: [mesh.id, host.id], replace: true });
  await sim.advance(2_000);
  expect(await asking.run(undefined, ada)).toBe('ada');
});

it('a channel brings a kind with hosts only what a home could have sent', () => {
  const journals = new Journals(new CoordinationMachine(createReducers(() => true, [])));
  const host = createIdentity().id;
  for (const voter of [0, 1, 2]) journals.say(voter, { kind: 'hosts.vote', of: 'vault', nodes: [host] });
  const deliver = (message: object) => {
    const envelopes = [{ receiver: 'vault/a', message }];
    const batch = { source: ['shop', 'calls', 'origin'], to: '', after: beginning, end: beginning, envelopes };
    return journals.say(0, { kind: 'channels.deliver', ...batch } as never)[0];
  };
  const sender = { home: 'shop', run: 'till/shop/1/sell:1', node: host };
  const ofRoot = messageIdOf('vault/a', 'pay', [1]);
  const id = messageIdOf('vault/a', 'pay', [1], 'shop');
  const call = { kind: 'call', id, agent: 'vault/a', method: 'pay', input: encodeValue(1), sender };
  for (const message of [
    { ...call, id: ofRoot },
    { ...call, agent: 'other/a' },
    { ...call, sender: { ...sender, agent: 'vault/b' } },
    { kind: 'cancel', id: ofRoot, agent: 'vault/a' },
    { kind: 'result', id: ofRoot, caller: 'vault/b/ask:1', call: [1, 0], state: 'done' },
  ])
    expect(deliver(message)).toBe('NOT_PERMITTED');
  deliver({ ...call, ...ada });
  expect(journals.list()).toMatchObject([{ id, state: 'failed' }]);
});
