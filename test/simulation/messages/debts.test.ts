/** A committed message is a debt: it ends only when somebody says so, and is told. */
import { describe, expect, it } from 'vitest';
import { cleanUpRuns } from '../../../src/base/cleanup.ts';
import { defineAgent } from '../../../src/index.ts';
import { simulateMesh } from '../../../src/testing.ts';
import { log, probing, upTo } from './probe.ts';

const ada = { subject: 'ada' };
const hourMs = 3_600_000;

/** Has `count` messages fail at `probe/payee`, which counts them once `provider.isDown` is cleared. */
async function failing(count: number) {
  const scene = await probing();
  const provider = { isDown: true };
  const payee = scene.agent('payee', ({ state }) => {
    if (provider.isDown) throw new Error('503');
    state.count += 1;
  });
  const payer = scene.agent('payer', ({ send }) => upTo(count).map(() => send(scene.probe, 'payee').run()));
  await payer.run(undefined, { idempotencyKey: 'pay' });
  await scene.sim.advance(5_000);
  const { workflows } = scene.mesh;
  const owed = async () => (await workflows.list({ owed: true })).map(({ id }) => workflows.get(id));
  return { ...scene, workflows, provider, payee, payer, owed };
}

describe('a failed message', () => {
  it('takes effect once, however often it is rerun, and leaves the list', async () => {
    await using scene = await failing(120);
    scene.provider.isDown = false;
    for (const length of [100, 20, 0]) {
      const page = await scene.owed();
      expect(page).toHaveLength(length);
      for (const run of page) {
        const [first, second] = await Promise.all([run.rerun(), run.rerun()]);
        expect(second.id).toBe(first.id);
        await second.result();
      }
    }
    expect(await scene.payee.count()).toBe(120);
  });

  it('can be tried under its first id until it succeeds, and not after that', async () => {
    await using scene = await failing(1);
    const original = (await scene.owed())[0]!;
    await expect((await original.rerun()).result()).rejects.toThrow('503');
    scene.provider.isDown = false;
    const last = await original.rerun();
    await last.result();
    const refusal = { code: 'NOT_PERMITTED', data: { reason: 'was-rerun' } };
    for (const options of [{ id: 'other' }, { from: 1 }])
      await expect(original.rerun(options)).rejects.toMatchObject(refusal);
    await last.delete();
    await expect(original.rerun()).rejects.toMatchObject(refusal);
    expect(await scene.payee.count()).toBe(1);
  });

  it('outlasts a cleanup that does not include it, and the cleanup names the keys that it frees', async () => {
    await using scene = await failing(120);
    const { workflows, payer, mesh } = scene;
    await mesh.agents.get(log, 'a').add('without a key');
    const { id } = await payer.run.start(undefined, { idempotencyKey: 'pay' });
    const all = [{ workflow: 'probe.run', count: 120 }];
    expect(await cleanUpRuns(workflows, { keepKeys: true })).toMatchObject({
      deleted: 1,
      kept: 1,
      spared: all,
      freedKeys: [],
    });
    expect(await cleanUpRuns(workflows, {})).toMatchObject({ deleted: 1, spared: all, freedKeys: [{ ids: [id] }] });
    expect(await cleanUpRuns(workflows, { includeOwed: true })).toMatchObject({ deleted: 120, dismissed: all });
  });
});

it('a cleanup keeps a call that a step in another home may send again', async () => {
  await using sim = await simulateMesh({ nodes: [{}, { home: 'shop' }], validators: 1 });
  const [root, shop] = sim.nodes;
  const stepEnds = Promise.withResolvers<void>();
  const till = defineAgent({
    name: 'till',
    home: 'byKey',
    actions: {
      sell: ({ flow, agents }) =>
        flow.step('book', async ({ key }) => {
          await agents.get(log, 'a').add('sale', { idempotencyKey: key });
          await stepEnds.promise;
        }),
    },
  });
  root.agents.host(log);
  await shop.agents.host(till).get('shop').sell.start();
  await sim.advance(15_000);
  expect(await cleanUpRuns(root.workflows, {})).toMatchObject({ deleted: 0, kept: 1 });
  stepEnds.resolve();
});

describe('a message that a ban has ended', () => {
  async function banned() {
    const scene = await probing();
    const sender = scene.agent('a', ({ send, subject }) => {
      send(log, 'a').add(subject ?? 'server', subject ? { delayMs: hourMs } : {});
    });
    await sender.run(undefined, ada);
    await scene.mesh.access.ban('ada');
    await scene.sim.advance(15_000);
    return { ...scene, sender };
  }

  it('is named by health, and its rerun keeps its date without holding up others', async () => {
    await using scene = await banned();
    const { sim, mesh, sender, logged } = scene;
    const owed = await mesh.workflows.list({ owed: true, ...ada });
    expect(owed).toMatchObject([{ workflow: 'log.add', state: 'cancelled', isOwed: true }]);
    expect(await mesh.workflows.list({ owed: true, subject: 'bob' })).toEqual([]);
    expect(mesh.health().findings.map(({ check }) => check)).toEqual(['bans']);
    const run = mesh.workflows.get(owed[0]!.id);
    await expect(run.rerun()).rejects.toMatchObject({ data: { isBanned: true } });
    await mesh.access.unban('ada');
    const again = await run.rerun();
    await sender.run();
    await sim.advance(hourMs - 60_000);
    expect((await again.status()).delay).toMatchObject({ kind: 'sleep', needsRepair: false });
    expect(await logged()).toEqual(['server']);
    expect(mesh.health().findings).toEqual([]);
    await sim.advance(60_000);
    expect(await logged()).toEqual(['server', 'ada']);
  });

  it('is erased with its user', async () => {
    await using scene = await banned();
    await scene.mesh.access.erase('ada');
    expect(await scene.mesh.workflows.list()).toEqual([]);
  });
});

it('the ban of a link cancels what it has asked for, and nothing that follows from its messages', async () => {
  const grant = { agents: [{ prefix: 'desk/', methods: ['take'] }] };
  await using sim = await simulateMesh({ nodes: [{}, { zone: 'shop', link: { grant } }] });
  const [hub, shop] = sim.nodes;
  const later = hub.workflows.define('later', async (flow, item: string) => {
    await flow.sleep(10_000);
    await flow.send(log, 'a').add(item);
  });
  const desk = defineAgent({
    name: 'desk',
    actions: {
      async take({ flow, key, subject }) {
        await flow.step('pass on', async () => {
          if (key !== 'sent') return;
          await later.start('started', { subject });
          await hub.coordination.tasks('jobs').add({ input: 'added', subject });
        });
        await flow.child('later', key);
      },
    },
  });
  const logs = hub.agents.host(log);
  hub.agents.host(desk);
  const till = defineAgent({ name: 'till', home: 'byKey', actions: { sell: ({ send }) => send(desk, 'sent').take() } });
  await shop.agents.host(till).get('shop').sell(undefined, ada);
  await shop.agents.get(desk, 'asked').take.start();
  await sim.advance(3_000);
  await hub.access.ban('link:shop');
  await sim.advance(15_000);
  expect((await logs.get('a').all()).toSorted()).toEqual(['sent', 'started']);
  expect(await Array.fromAsync(hub.coordination.tasks('jobs').list({ state: 'ready' }))).toMatchObject([
    { input: 'added' },
  ]);
});

describe('a deleted agent', () => {
  it.each([
    ['delete', 1, 500],
    ['deleteAll', 1, 5_000],
    ['delete', 200, 500],
    ['delete', 3_000, 0],
  ])('%s drops the %i messages that it has sent to itself, and no other', async (how, count, afterMs) => {
    await using scene = await probing();
    const { sim, mesh, probe, agent, logged } = scene;
    await agent('a', ({ send }) => {
      for (const _ of upTo(count)) send(probe, 'a').run(undefined, { delayMs: 60_000 });
      send(log, 'a').add('owed', { delayMs: 60_000 });
    }).run();
    agent('a', ({ send }) => send(log, 'a').add('revived'));
    if (afterMs > 0) await cleanUpRuns(mesh.workflows, {}).then(() => sim.advance(afterMs));
    await (how === 'delete' ? mesh.agents.delete('probe/a') : mesh.agents.deleteAll('probe'));
    await sim.advance(90_000);
    expect(await logged()).toEqual(['owed']);
    expect(await mesh.agents.inspect('probe/a')).toBeUndefined();
  });

  it('is not woken by its child either, and its successor gets its own messages', async () => {
    await using scene = await probing();
    const { sim, mesh, probe, agent, logged } = scene;
    mesh.workflows.define('remind', (flow) => flow.send(probe, 'a').run(undefined, { delayMs: 10_000 }));
    const planner = agent('a', ({ flow }) => flow.child('remind'));
    await planner.run();
    await mesh.agents.delete('probe/a');
    await planner.run();
    agent('a', ({ send }) => send(log, 'a').add('woken'));
    await sim.advance(15_000);
    expect(await logged()).toEqual(['woken']);
  });
});

it('inspect shows a delayed message at its sender and its receiver, until it is due', async () => {
  await using scene = await probing();
  const { sim, mesh, agent } = scene;
  await mesh.agents.get(log, 'a').add('first');
  const sentAt = await agent('a', ({ send, flow }) => {
    send(log, 'a').add('later', { delayMs: 10_000 });
    return flow.now;
  }).run();
  const shown = () => Promise.all(['probe/a', 'log/a'].map(async (id) => (await mesh.agents.inspect(id))?.delayed));
  const message = { from: 'probe/a', to: 'log/a', action: 'add', at: expect.closeTo(Number(sentAt) + 10_000, -3) };
  expect(await shown()).toMatchObject(Array(2).fill({ messages: [message], hasMore: false }));
  await sim.advance(11_000);
  expect(await shown()).toEqual([undefined, undefined]);
});
