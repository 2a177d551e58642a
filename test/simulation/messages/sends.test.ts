/** One-way messages within one group, and the mistakes that all three ways of sending refuse. */
import * as v from 'valibot';
import { expect, it } from 'vitest';
import { defineAgent } from '../../../src/index.ts';
import { size } from '../seeds.ts';
import { type Code, log, probing, upTo } from './probe.ts';

it('send commits with the state or not at all, and flow.send leaves at once', async () => {
  await using scene = await probing({ replay: true });
  const { agent, logged } = scene;
  const code: Code = async ({ state, flow, send }) => {
    await flow.send(log, 'a').add('now');
    const item = { count: ++state.count };
    send(log, 'a').add(item);
    item.count = 0;
    await flow.approve('sale');
  };
  for (const approved of [false, true]) {
    const run = await agent('a', code).run.start();
    expect((await logged()).at(-1)).toBe('now');
    await run.approve('sale', { approved });
  }
  expect(await logged()).toEqual(['now', 'now', { count: 1 }]);
});

it('the messages of brief calls, and of calls that continue as new, leave once and in order', async () => {
  await using scene = await probing();
  const sender = scene.agent('a', ({ state, flow, send }) => {
    send(log, 'a').add(state.count++);
    if (state.count === 15) for (const item of upTo(40)) send(log, 'b').add(item);
    return state.count === 10 ? flow.continueAsNew() : undefined;
  });
  for (const _ of upTo(5)) await Promise.all(upTo(4).map(() => sender.run()));
  expect(await scene.logged()).toEqual(upTo(21));
  expect(await scene.logged('b')).toEqual(upTo(40));
});

it('one action sends more than a command holds, through a crash, and later messages stay behind', async () => {
  await using scene = await probing({ nodes: 2, latency: 5 });
  const { sim, mesh, host, probe, agent } = scene;
  const total = size(600, 10_000);
  const tally = defineAgent({
    name: 'tally',
    state: { next: 0 },
    actions: { count: ({ state }, item: number) => (state.next = item === state.next ? item + 1 : -1) },
  });
  mesh.agents.host(tally);
  const returned = Promise.withResolvers<void>();
  const sender = agent('a', ({ state, flow, send }) => {
    if (state.count++ > 0) return flow.call(tally, 'a').count(total);
    for (const item of upTo(total)) send(tally, 'a').count(item);
    for (const length of [30_000, 1_000_000, 30_001]) send(log, 'a').measure('x'.repeat(length));
    return returned.resolve();
  });
  await sender.run.start();
  await returned.promise;
  const later = await sender.run.start();
  sim.crash(host);
  expect(await mesh.workflows.list({ workflow: 'tally.count' })).toEqual([]);
  (await sim.restart(host)).agents.host(probe);
  expect(await later.result()).toBe(total + 1);
  expect(await scene.logged()).toEqual([30_000, 1_000_000, 30_001]);
});

it('a sender whose store is full goes on by itself when there is room', async () => {
  await using scene = await probing({ nodes: [{ coordination: { quotaBytes: 1 << 20 } }] });
  const { sim, mesh, agent, logged } = scene;
  await sim.advance(3_000);
  const ballast = mesh.coordination.map<string>('ballast');
  await ballast.set('all', 'x'.repeat(800_000));
  const sender = agent('a', ({ state, send }) => {
    state.count += 1;
    send(log, 'a').measure('y'.repeat(850_000));
  });
  await sender.run.start();
  const refusals = () => mesh.health().findings.filter(({ check }) => check === 'refusals');
  expect(refusals()).toEqual([]);
  await sim.advance(70_000);
  expect(refusals()).toMatchObject([
    { found: expect.stringContaining('probe/a'), advice: expect.stringContaining('full') },
  ]);
  expect([await sender.count(), await logged()]).toEqual([0, []]);
  await ballast.delete('all');
  await sim.advance(10_000);
  expect([await sender.count(), await logged()]).toEqual([1, [850_000]]);
  expect(refusals()).toEqual([]);
});

it('a message that the schema of the sender refuses fails there, and a replay keeps each verdict', async () => {
  await using scene = await probing();
  const { sim, mesh, agent } = scene;
  let least = 1;
  const fits = (amount: number): boolean => amount >= least;
  const bank = defineAgent({
    name: 'bank',
    actions: { pay: (_, amount: number) => amount, payLater: (_, amount: number) => amount },
    methods: {
      pay: { input: v.pipe(v.number(), v.check(fits, 'too little')) },
      payLater: { input: v.pipeAsync(v.number(), v.check(fits, 'too little')) },
    },
  });
  mesh.agents.host(bank);
  const refused: Code[] = [
    ({ send }) => send(bank, 'a').pay(0),
    ({ flow }) => flow.send(bank, 'a').pay(0),
    ({ flow }) => void flow.send(bank, 'a').pay(0),
    ({ flow }) => flow.call(bank, 'a').pay(0),
    ({ flow }) => flow.call(bank, 'a').payLater(0),
  ];
  for (const code of refused) await expect(agent('a', code).run()).rejects.toThrow('too little');
  const run = await agent('a', async ({ flow }) => {
    const { pay } = flow.call(bank, 'a');
    return [await pay(0).catch(() => pay(1)), await flow.event('go')];
  }).run.start();
  await sim.advance(4_000);
  least = 5;
  await run.signal('go', 2);
  expect(await run.result()).toEqual([1, 2]);
});

it('a mistake fails at once, and says what to write', async () => {
  await using scene = await probing();
  const { agent, logged } = scene;
  const mistakes: [string, Code][] = [
    ["'send' was called inside of a step", ({ flow, send }) => flow.step('x', () => send(log, 'a').add(1))],
    ["'flow.call' was called inside of a step", ({ flow }) => flow.step('x', () => flow.call(log, 'a').add(1))],
    // @ts-expect-error
    ["'all' is a query of 'log'", ({ flow }) => flow.call(log, 'a').all()],
    // @ts-expect-error
    ["has no action 'mesure'", ({ flow }) => void flow.send(log, 'a').mesure('')],
    // @ts-expect-error
    ['takes one message', ({ send }) => send(log, 'a').add(1, 2)],
    // @ts-expect-error
    ['timeoutMs', ({ send }) => send(log, 'a').add(1, { timeoutMs: 5 })],
    // @ts-expect-error
    ['idempotencyKey', ({ flow }) => flow.call(log, 'a').add(1, { idempotencyKey: 'k' })],
    // @ts-expect-error
    ['Write clear(undefined, { delayMs })', ({ send }) => send(log, 'a').clear({ delayMs: 5 })],
    // @ts-expect-error
    ['takes only a kind and a key', ({ send }) => void send(log, 'a', 'add', 1)],
    ['delayMs', ({ send }) => send(log, 'a').add(1, { delayMs: Number.NaN })],
    ['needs a key', ({ send }) => send(log, '').add(1)],
    ["'$vote' cannot be called", ({ send }) => send<{ $vote(): void }>('log', 'a').$vote()],
    ['function', ({ send }) => send(log, 'a').add(() => 1)],
    ['before an earlier send()', ({ flow, send }) => [send(log, 'a').add(1), flow.call(log, 'a').add(2)]],
    ['returned without waiting for its call log/b.add', ({ flow }) => void flow.call(log, 'b').add(1)],
    ['await flow.call(kind, key).add(message)', ({ agents }) => agents.get(log, 'a').add(1)],
  ];
  for (const [text, code] of mistakes) await expect(agent('a', code).run()).rejects.toThrow(text);
  await expect(agent('a', ({ send }) => send(log, 'a').add(1)).peek()).rejects.toThrow('Only an action has send');
  const late: (() => unknown)[] = [];
  await agent('a', ({ flow, send }) => late.push(send(log, 'a').clear, flow.send(log, 'a').clear)).run();
  expect(late).toHaveLength(2);
  for (const clear of late) expect(clear).toThrow('after it had returned');
  expect(await logged()).toEqual([]);
});
