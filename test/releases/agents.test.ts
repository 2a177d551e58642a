/** Saved states of agents pass between the last release and today's code, in one mesh. */
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { describe, expect, it } from 'vitest';
import { type AgentContext, defineAgent, type Mesh } from '../../src/index.ts';
import { add, hostCounters } from '../mesh/counters.ts';
import { addressOf, directory, meet, node } from '../mesh/mesh-nodes.ts';
import { noise, same } from '../protocols/store/values/samples.ts';
import { defineSleeping, durableOf, type SleepingContext } from './earlier-agents.ts';
import { released } from './released-mesh.ts';
import { lastRelease, releasedPackage } from './releases.ts';
import { addTally, hostTallies } from './tallies.ts';

it('an agent moves between the versions, and goes on when its node stops', async () => {
  const old = hostCounters(await released({}));
  expect(await add(old)).toBe(1);
  const present = hostCounters(await node({ bootstrap: [addressOf(old)] }));
  await present.agents.move('counter/x', { to: present.id });
  expect(await add(old)).toBe(2);
  await present.stop();
  expect(await add(old)).toBe(3);
});

type Notes = { set(length: number): Promise<void>; length(): number };

function hostNotes(mesh: Mesh): Mesh {
  mesh.agents.define('notes', ({ state = '', save }: AgentContext<string>) => ({
    set(length: number) {
      state = 'x'.repeat(length);
      return save(state);
    },
    length: () => state.length,
  }));
  return mesh;
}

const isAwake = ({ registry }: Mesh) => registry.lookup('tally/x') !== undefined;

describe.each([
  [lastRelease, released],
  ['today', node],
])('with a validator of %s', (_, start) => {
  async function bothVersions(host: (mesh: Mesh) => Mesh): Promise<[old: Mesh, present: Mesh]> {
    const validator = await start({ dataDir: await directory(), coordination: { validators: ['self'] } });
    const options = { bootstrap: [addressOf(validator)] };
    const [old, present] = [host(await released(options)), host(await node(options))];
    await meet(old, present);
    return [old, present];
  }

  it('a large state follows its agent from each version to the other', async () => {
    const [old, present] = await bothVersions(hostNotes);
    const notes = await present.agents.start<Notes>('notes', { id: 'ada' });
    await expect.poll(() => present.agents.plan('notes')[0]?.fitting).toBe(2);
    await notes.set(100_000);
    for (const [index, { id }] of [old, present, old].entries()) {
      await present.agents.move('ada', { to: id });
      expect(await notes.length()).toBe(100_000 + index);
      await notes.set(100_001 + index);
    }
  });

  it('each version reads the large input of the other, and repeats its task key', async () => {
    const [old, present] = await bothVersions((mesh) => mesh);
    for (const [seed, [first, second]] of (
      [
        [old, present],
        [present, old],
      ] as const
    ).entries()) {
      const [input, key] = [noise(1_000_000, seed), `key-${seed}`];
      await first.coordination.tasks('jobs').add({ key, input });
      const jobs = second.coordination.tasks('jobs');
      await jobs.add({ key, input });
      await expect(jobs.add({ key, input: input.subarray(1) })).rejects.toMatchObject({ code: 'ALREADY_EXISTS' });
      expect(same((await jobs.get(key))?.input, input)).toBe(true);
    }
  });

  it.each([{ consistency: 'strong' }, { idleMs: 60_000 }] as const)(
    'so does one with %o, which the validators keep',
    async (options) => {
      const [old, present] = await bothVersions((mesh) => hostTallies(mesh, options));
      expect(await addTally(old)).toBe(1);
      await expect.poll(() => present.agents.plan('tally')[0]?.fitting).toBe(2);
      for (const [index, { id }] of [present, old, present].entries()) {
        await present.agents.move('tally/x', { to: id });
        expect(await addTally(old)).toBe(index + 2);
      }
      expect((await Array.fromAsync(present.agents.saved())).map(({ id }) => id)).toEqual(['tally/x']);
      await present.stop();
      expect(await addTally(old)).toBe(5);
    },
  );

  it.each([0, 1])('an agent that has slept on one version wakes on the other (%i)', async (first) => {
    const nodes = await bothVersions((mesh) => mesh);
    const [one, other] = first === 0 ? nodes : [nodes[1], nodes[0]];
    hostTallies(one, { idleMs: 20 });
    expect(await addTally(other)).toBe(1);
    await expect.poll(() => isAwake(one)).toBe(false);
    expect(await addTally(other)).toBe(2);
    await one.stop();
    hostTallies(other, { idleMs: 20 });
    expect(await addTally(other)).toBe(3);
  });
});

it('a definition goes on with the state, list, alarm and open calls of a factory with durable methods', async () => {
  const durable = durableOf(
    await import(pathToFileURL(join(await releasedPackage(lastRelease), 'dist/index.js')).href),
  );
  const present = await node({ coordination: { validators: ['self'], durable: false } });
  const old = await released({ bootstrap: [addressOf(present)] });
  type State = { paid: number; coupon?: string };
  const initialState: State = { paid: 0, coupon: 'welcome' };
  const charging = Promise.withResolvers<string>();
  const factory = ({ state, lists, alarms }: SleepingContext<State>) => ({
    pay: durable(async (flow, amount: number) => {
      await flow.step('remind', () => alarms.set('remind', { delayMs: 3_600_000 }));
      const charge = (key: string) => (amount === 1 ? 'old' : new Promise<string>(() => charging.resolve(key)));
      lists.get('receipts').push(await flow.step('charge', ({ key }) => charge(key)));
      delete state.coupon;
      state.paid += amount;
    }),
    remind: () => undefined,
  });
  const options = { idleMs: 60_000, initialState, stopTimeoutMs: 50 };
  const { pay } = defineSleeping(old, 'account', factory, options).get('ada');
  await pay(1);
  await pay.start(10, { idempotencyKey: 'running' });
  await pay.start(100, { idempotencyKey: 'queued' });
  const key = await charging.promise;

  const account = defineAgent({
    name: 'account',
    state: { ...initialState, currency: 'EUR' },
    actions: {
      async pay({ flow, state, lists, alarms }, amount: number) {
        await flow.step('remind', () => alarms.set('remind', { delayMs: 3_600_000 }));
        lists.get('receipts').push(await flow.step('charge', (step) => (amount === 10 ? step.key : 'new')));
        state.paid += amount;
      },
      remind: () => undefined,
    },
    queries: {
      show: async ({ state, lists, alarms }) => ({
        state: { ...state },
        receipts: await lists.get('receipts').slice(),
        alarms: (await alarms.list()).map(({ name }) => name),
      }),
    },
  });
  const ada = present.agents.host(account).get('ada');
  await old.stop();
  await ada.pay.attach('queued').result();
  expect(await ada.show()).toEqual({
    state: { paid: 111, currency: 'EUR' },
    receipts: ['old', key, 'new'],
    alarms: ['remind'],
  });
});

it.each(['validator', 'host'])(
  'alarms ring and are deleted while their %s is still of the last release',
  async (old) => {
    const first = await (old === 'validator' ? released : node)({
      coordination: { validators: ['self'], durable: false },
    });
    const host = await (old === 'host' ? released : node)({ bootstrap: [addressOf(first)] });
    const rung = Promise.withResolvers<boolean>();
    const clocks = host.agents.define('clock', ({ alarms }) => ({
      async set() {
        await alarms.set('later', { delayMs: 3_600_000 });
        await alarms.set('ring', { delayMs: 0 });
      },
      ring: () => rung.resolve(alarms.delete('later')),
    }));
    await clocks.get('ada').set();
    expect(await rung.promise).toBe(true);
  },
);
