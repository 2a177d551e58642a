/** Tries every declared kind of wait that names an agent against the expiry of that agent. */

import { describe, expect, it } from 'vitest';
import { waitKinds } from '../../../src/features/waits.ts';
import { defineAgent, type HostOptions, type Mesh } from '../../../src/index.ts';
import { simulateMesh } from '../../../src/testing.ts';
import { helper, type IdleWait, key, rival } from './stage.ts';

const period = 4_000;
/** Enough for the margin of an expiry, and for a survey. */
const slack = 2_500;
const waitMs = 4 * period;

const idleWaits = new Map<string, Record<string, IdleWait> | undefined>();
for (const { name } of waitKinds) idleWaits.set(name, (await import(`./scenarios/${name}.ts`)).idle);
const cases = [...idleWaits.values()].flatMap((idle) => Object.entries(idle ?? {}));

interface Placement {
  /** The agents that live in the home. The others are in the root. */
  readonly inShop: readonly string[];
  readonly helperKey?: string;
  readonly isSpread?: boolean;
}
const placements: [string, Placement][] = [
  ['in the root', { inShop: [] }],
  ['from a home', { inShop: ['lead'] }],
  ['for an agent in a home', { inShop: ['helper'] }],
  ['within a home', { inShop: ['lead', 'helper'] }],
  ['for a spread agent', { inShop: ['helper'], isSpread: true }],
];

type KindOptions = Pick<HostOptions, 'deleteAfterIdleMs'>;

async function stage(wait: IdleWait, { inShop, helperKey = key, isSpread }: Placement, options: KindOptions = {}) {
  const errors: string[] = [];
  const quiet = (): void => undefined;
  const logger = { debug: quiet, info: quiet, warn: quiet, error: (text: string) => void errors.push(text) };
  const nodes = inShop.length === 0 ? [{ logger }] : [{ logger }, { logger, home: 'shop' }];
  const sim = await simulateMesh({ nodes, validators: 1, seed: 1 });
  const nodeOf = (name: string) => sim.nodes[inShop.includes(name) ? 1 : 0] as Mesh;
  const home = isSpread ? ('spread' as const) : ('byKey' as const);
  const named = (name: string) => ({ name, idleMs: 100, ...(inShop.includes(name) && { home }) });
  const leads = nodeOf('lead').agents.host(
    defineAgent({ ...named('lead'), actions: { wait: ({ flow }, ms: number) => wait(flow, ms) } }),
  );
  const helpers = nodeOf('helper').agents.host(
    defineAgent({
      ...named('helper'),
      deleteAfterIdleMs: period,
      ...options,
      state: { notes: 0 },
      actions: {
        note: ({ state }) => ++state.notes,
        serve: ({ state }) => state.notes,
        award: ({ flow }) => (flow.id.startsWith(rival) ? flow.event('never') : true),
      },
      queries: { notes: ({ state }) => state.notes },
      vote: () => ({ accept: true }),
      bid: () => 10,
      answers: { question: () => 'yes', offer: ({ flow }) => ({ price: flow.id.startsWith(rival) ? 2 : 1 }) },
    }),
  );
  await sim.advance(8_000);
  await helpers.get(helperKey).note();
  return {
    sim,
    nodeOf,
    helper: helpers.get(helperKey),
    begin: (ms = waitMs) => leads.get(key).wait.start(ms),
    async after(ms: number) {
      await sim.advance(ms);
      return nodeOf('helper').agents.inspect(`helper/${helperKey}`);
    },
    async [Symbol.asyncDispose]() {
      await sim.stop();
      expect(errors).toEqual([]);
    },
  };
}

const kept = { state: { notes: 1 }, keptBy: 'waits' };
const delayedCall = idleWaits.get('call')?.['delayed call'] as IdleWait;

it('each kind of wait that names agents has a scenario with an idle one', () => {
  const naming = waitKinds.filter(({ namedBy }) => namedBy !== undefined);
  expect(naming.map(({ name }) => name)).toEqual([...idleWaits.keys()].filter((name) => idleWaits.get(name)));
});

describe.each(cases)('the wait of a %s', (_, wait) => {
  it.each(placements)('%s: keeps its agent, which expires a period after the end', async (_, placement) => {
    await using all = await stage(wait, placement);
    const run = await all.begin();
    expect(await all.after(waitMs - 1_000)).toMatchObject(kept);
    await run.result({ timeoutMs: 60_000 });
    expect(await all.after(period - 1_000)).toMatchObject({ state: { notes: 1 }, expiresAt: expect.any(Number) });
    expect(await all.after(1_000 + slack)).toBeUndefined();
  });

  it('lets its agent expire after a cancellation', async () => {
    await using all = await stage(wait, { inShop: [] });
    const run = await all.begin(100 * period);
    expect(await all.after(2 * period)).toMatchObject(kept);
    await run.cancel();
    expect(await all.after(period + slack)).toBeUndefined();
  });
});

it.each(placements.slice(1, 3))('%s: a delayed message keeps its receiver too', async (_, placement) => {
  const send: IdleWait = (flow, delayMs) =>
    flow.send<{ serve(input: null): void }>('helper', key).serve(null, { delayMs });
  await using all = await stage(send, placement);
  await all.begin();
  expect(await all.after(waitMs - 1_000)).toMatchObject(kept);
  expect(await all.after(2 * period + slack)).toBeUndefined();
});

it.each(placements.slice(0, 3))('%s: a delayed call keeps an agent with a long id', async (_, placement) => {
  const helperKey = `shop/${'a.b'.repeat(50)}`;
  const call: IdleWait = (flow, delayMs) =>
    flow.call<{ serve(input: null): number }>('helper', helperKey).serve(null, { delayMs });
  await using all = await stage(call, { ...placement, helperKey });
  expect(await (await all.begin()).result({ timeoutMs: 60_000 })).toBe(1);
  expect(await all.after(2 * period + slack)).toBeUndefined();
});

it('a home that is cut off keeps the agents that it has named, and no others', async () => {
  await using all = await stage(delayedCall, { inShop: ['lead'] });
  const { agents } = all.nodeOf('helper');
  const run = await all.begin();
  await all.sim.advance(1_000);
  all.sim.partition([all.nodeOf('lead')]);
  await agents.get<{ note(): number }>('helper', 'other').note();
  expect(await all.after(2 * waitMs)).toMatchObject(kept);
  expect(await agents.inspect('helper/other')).toBeUndefined();
  all.sim.heal();
  expect(await run.result({ timeoutMs: 120_000 })).toBe(1);
  expect(await all.after(10 * period)).toBeUndefined();
});

it('a home that is forgotten keeps nobody', async () => {
  await using all = await stage(delayedCall, { inShop: ['lead'] });
  await all.begin(1_000 * period);
  await all.sim.advance(1_000);
  all.sim.crash(all.nodeOf('lead'));
  expect(await all.after(2 * waitMs)).toMatchObject(kept);
  await all.nodeOf('helper').homes.forget('shop');
  expect(await all.after(waitMs)).toBeUndefined();
});

it('inspect shows a wait at once, long before the next tick', async () => {
  await using all = await stage(delayedCall, { inShop: [] }, { deleteAfterIdleMs: 86_400_000 });
  expect(await all.after(1_000)).toHaveProperty('expiresAt');
  await all.begin();
  expect(await all.after(2_000)).toMatchObject(kept);
});

it('an expired agent still takes part, as one that was never created', async () => {
  const takePart: IdleWait = async (flow, deadlineMs) => {
    const participants = [helper];
    const { answers } = await flow.ask('question', { participants, deadlineMs });
    const { accepted } = await flow.propose('plan', { proposal: 1, participants, deadlineMs });
    const terms = { resource: 1, bidders: participants, mechanism: 'sealedBidFirstPrice', bidMs: deadlineMs } as const;
    const { sold } = await flow.auction('slot', terms);
    const team = { participants: [helper, `lead/${key}`], onLost: 'proceed', timeoutMs: 2_000 } as const;
    const passage = await flow.arrive('epoch', team).catch(({ code }) => code);
    const { awards } = await flow.allocate('offer', { bidders: participants, lots: ['one'], goal: 'highestBid' });
    return [answers[0]?.state, accepted, sold, passage, awards.length];
  };
  await using all = await stage(takePart, { inShop: [] });
  expect(await all.after(period + slack)).toBeUndefined();
  expect(await (await all.begin()).result({ timeoutMs: 120_000 })).toEqual(['answered', true, true, 'TIMED_OUT', 1]);
});

it('an expired agent has forgotten its idempotency keys', async () => {
  await using all = await stage(delayedCall, { inShop: [] });
  const note = () => all.helper.note(undefined, { idempotencyKey: 'once' });
  const read = () => all.nodeOf('helper').call(helper, null, { method: 'notes', idempotencyKey: 'once' });
  expect([await read(), await note(), await note(), await read()]).toEqual([1, 2, 2, 1]);
  expect(await all.after(period + slack)).toBeUndefined();
  expect([await read(), await note(), await note(), await read()]).toEqual([0, 1, 1, 0]);
});
