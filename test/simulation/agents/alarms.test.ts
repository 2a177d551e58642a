/** Alarms, while their agents sleep, move, die and are deleted. */
import { expect, it, vi } from 'vitest';
import {
  type AlarmOptions,
  type CallContext,
  defineAgent,
  type LocalContext,
  type Mesh,
  NonRetryableError,
} from '../../../src/index.ts';
import { type SimulationOptions, simulateMesh } from '../../../src/testing.ts';
import { quiet } from '../../mesh/mesh-nodes.ts';

/** Node 0 hosts nothing. */
async function clocks(options: Partial<SimulationOptions> = {}, sort: 'durable' | 'supervised' = 'durable') {
  const mesh = await simulateMesh({ nodes: 4, validators: 1, ...options });
  const log: string[] = [];
  const wakes: string[] = [];
  const clock = ({ id, alarms, signal }: Pick<LocalContext<object>, 'id' | 'alarms' | 'signal'>) => {
    wakes.push(id);
    return {
      set: ([name, alarm]: [string, AlarmOptions]) => alarms.set(name, alarm),
      delete: (name: string) => alarms.delete(name),
      ring: (note: string) => void log.push(note),
      async work(ms: number) {
        log.push('begins');
        await mesh.advance(ms);
        signal.throwIfAborted();
        log.push('ends');
      },
      async change([name, alarm]: [string, AlarmOptions | undefined]) {
        await mesh.advance(3_000);
        await (alarm === undefined ? alarms.delete(name) : alarms.set(name, alarm));
      },
      async changeOwn(alarm: AlarmOptions | undefined, call: CallContext) {
        await this.change(['changeOwn', alarm]);
        await mesh.advance(1_000);
        if (log.push(`aborted: ${call.signal.aborted}, from: ${call.callerAgent}`) === 1) throw new Error('confused');
      },
      fail() {
        log.push('fails');
        throw new Error('confused');
      },
    };
  };
  // The alarms call queries, because only those wait in the mailbox and are called again when they throw.
  const definition = defineAgent({
    name: 'clock',
    local: clock,
    actions: {
      set: ({ alarms }, [name, alarm]: [string, AlarmOptions]) => alarms.set(name, alarm),
      delete: ({ alarms }, name: string) => alarms.delete(name),
    },
    queries: {
      ring: ({ local }, note: string) => local.ring(note),
      work: ({ local }, ms: number) => local.work(ms),
      change: ({ local }, change: [string, AlarmOptions | undefined]) => local.change(change),
      fail: ({ local }) => local.fail(),
    },
    retryQueries: false,
  });
  const [caller, ...hosts] = mesh.nodes as [Mesh, ...Mesh[]];
  for (const { agents } of hosts) {
    if (sort === 'durable') agents.host(definition, { idleMs: 5_000, concurrency: 1 });
    else agents.define('clock', clock, { concurrency: 1 });
  }
  await mesh.advance(2_000);
  const get = (key = 'ada') => caller.agents.get<ReturnType<typeof clock>>('clock', key);
  return {
    ...{ mesh, log, wakes, caller, get },
    set: (name: string, alarm: AlarmOptions, key?: string) => get(key).set([name, alarm]),
    host: () => hosts.find(({ id }) => id === caller.registry.lookup('clock/ada')?.node) as Mesh,
    /** The names of all alarms, and the states of their calls. */
    stored: async () => [
      ...(await Array.fromAsync(caller.schedules.list({ prefix: 'quorate/alarms/' }), ({ name }) => name)),
      ...(await Array.fromAsync(caller.coordination.tasks('quorate/alarms').list(), ({ state }) => state)),
    ],
    [Symbol.asyncDispose]: () => mesh[Symbol.asyncDispose](),
  };
}

it('an alarm outlasts a move, a kill and sleep, rings on time, and leaves nothing', async () => {
  await using scene = await clocks();
  const { mesh, caller, set, host, log, stored } = scene;
  await caller.schedules.set('tidy', { everyMs: 3_600_000, queue: 'q' });
  await set('ring', { delayMs: 30_000, input: 'tea' });
  const timer = mesh.advance(29_800);
  expect(await Array.fromAsync(caller.schedules.list(), ({ name }) => name)).toEqual(['tidy']);
  expect(await caller.schedules.deleteAll('q')).toBe(0);
  await caller.agents.move('clock/ada');
  mesh.crash(host());
  await timer;
  expect([log, host(), await stored()]).toEqual([[], undefined, ['quorate/alarms/clock/ada#ring']]);
  await mesh.advance(1_500);
  expect([log, await stored()]).toEqual([['tea'], []]);
});

it.each([1, 4])('a handler that is killed runs again within seconds, with %i validators', async (validators) => {
  await using scene = await clocks({ validators });
  const { mesh, set, host, log } = scene;
  await set('work', { delayMs: 0, input: 20_000 });
  await mesh.advance(1_000);
  mesh.crash(host());
  await mesh.advance(5_000);
  expect(log).toEqual(['begins', 'begins']);
});

it('a handler whose process is cut off runs again elsewhere, long before its timeout', async () => {
  await using scene = await clocks();
  const { mesh, set, host, log } = scene;
  await set('work', { delayMs: 0, input: 60_000 });
  await mesh.advance(1_000);
  const cut = host();
  mesh.partition(
    [cut],
    mesh.nodes.filter((node) => node !== cut),
  );
  await mesh.advance(30_000);
  expect(log).toEqual(['begins', 'begins']);
});

it('a handler runs again if the validator that calls it is killed', async () => {
  await using scene = await clocks();
  const { mesh, caller, set, log } = scene;
  await set('work', { delayMs: 0, input: 3_000 });
  await mesh.advance(1_000);
  mesh.crash(caller);
  await mesh.restart(caller);
  await mesh.advance(15_000);
  expect(log.slice(-2)).toEqual(['begins', 'ends']);
  expect(log).toHaveLength(4);
});

it('the alarms of many agents run at the same time, and may take longer than a call', async () => {
  await using scene = await clocks();
  const { mesh, set, log } = scene;
  await Promise.all(Array.from({ length: 40 }, (_, key) => set('work', { delayMs: 0, input: 65_000 }, `${key}`)));
  await mesh.advance(3_000);
  expect(log).toEqual(Array(40).fill('begins'));
  await mesh.advance(70_000);
  expect(log.slice(40)).toEqual(Array(40).fill('ends'));
});

it('a recurring alarm keeps its beat when it is set again, until it is deleted', async () => {
  await using scene = await clocks();
  const { mesh, set, get, log } = scene;
  for (let round = 0; round < 5; round++) {
    await set('ring', { everyMs: 10_000, input: 'tick' });
    await mesh.advance(7_000);
  }
  await get().delete('ring');
  await mesh.advance(20_000);
  expect(log).toEqual(['tick', 'tick', 'tick']);
});

it('a handler that throws is called again and shows in health, until its alarm is deleted', async () => {
  await using scene = await clocks();
  const { mesh, caller, set, get, log, stored } = scene;
  const findings = () => caller.health().findings.filter(({ check }) => check === 'alarms');
  expect(findings()).toEqual([]);
  await set('fail', { delayMs: 0 });
  await mesh.advance(140_000);
  expect([log.length, await stored()]).toEqual([8, ['waiting']]);
  expect(findings()).toMatchObject([{ advice: expect.stringMatching(/clock\/ada#fail.*confused/) }]);
  expect([await get().delete('fail'), await stored()]).toEqual([true, []]);
  await mesh.advance(140_000);
  expect([log.length, findings()]).toEqual([8, []]);
});

it.each([
  ['refuses', { delayMs: 0 }, 'deleted'],
  ['refuses', { everyMs: 20_000 }, 'mended'],
  ['throws', { everyMs: 20_000 }, 'mended'],
  ['hangs', { delayMs: 0 }, 'deleted'],
  ['runs', { delayMs: 0 }, 'deleted'],
  ['runs', { delayMs: 0 }, 'rerun'],
  ['runs', { everyMs: 20_000 }, 'mended'],
] as const)('an alarm that %s (%o) stays in health until it is %s', async (method, timing, remedy) => {
  await using mesh = await simulateMesh({ nodes: [{ logger: quiet }] });
  const [node] = mesh.nodes;
  let [isBroken, hasHung] = [true, false];
  const fail = (Kind: new (text: string) => Error) => {
    if (isBroken) throw new Kind('confused');
  };
  const clock = defineAgent({
    name: 'clock',
    actions: {
      set: ({ alarms }) => alarms.set(method, timing),
      delete: ({ alarms }) => alarms.delete(method),
      runs: () => fail(Error),
    },
    queries: {
      refuses: () => fail(NonRetryableError),
      throws: () => fail(Error),
      async hangs() {
        if (hasHung) return mesh.advance(220_000);
        hasHung = true;
        fail(Error);
      },
    },
  });
  const ada = node.agents.host(clock, { idleMs: 5_000, concurrency: 2 }).get('ada');
  const findings = () => node.health().findings.filter(({ check }) => check === 'alarms');
  await ada.set();
  await mesh.advance(90_000);
  for (let look = 0; look < 40; look++) {
    await mesh.advance(3_000);
    expect(findings()).toMatchObject([{ advice: expect.stringMatching(/clock\/ada#.*confused/) }]);
  }
  isBroken = remedy === 'deleted';
  if (remedy === 'deleted') await ada.delete();
  if (remedy === 'rerun')
    await node.workflows.get((await node.workflows.list({ workflow: 'clock.runs' }))[0]!.id).rerun();
  await mesh.advance(130_000);
  expect(findings()).toEqual([]);
});

it('an alarm whose action throws enters health within seconds, and leaves it as soon', async () => {
  await using mesh = await simulateMesh({ nodes: [{ logger: quiet }] });
  const [node] = mesh.nodes;
  const clock = defineAgent({
    name: 'clock',
    actions: {
      set: ({ alarms }) => alarms.set('ring', { delayMs: 0 }),
      delete: ({ alarms }) => alarms.delete('ring'),
      ring: () => Promise.reject(new Error('confused')),
    },
  });
  const ada = node.agents.host(clock, { idleMs: 5_000 }).get('ada');
  const checks = () => node.health().findings.map(({ check }) => check);
  expect(checks()).toEqual([]);
  await ada.set();
  await mesh.advance(10_000);
  expect(checks()).toEqual(['alarms']);
  await ada.delete();
  await mesh.advance(10_000);
  expect(checks()).toEqual([]);
});

it('a call that has used up its attempts is logged, begins again, and stays in health', async () => {
  const logger = { debug() {}, info() {}, warn: vi.fn(), error: vi.fn() };
  await using scene = await clocks({ nodes: [{ logger }, {}] });
  const { mesh, caller, set, log, stored } = scene;
  await set('ring', { delayMs: 0, input: 'wakes the worker' });
  // The attempts of a real one last for weeks.
  const call = { key: 'short', input: { agent: 'clock/ada', method: 'fail' }, attempts: 5, backoffMs: 1_000 };
  await caller.coordination.tasks('quorate/alarms').add(call);
  caller.health();
  await mesh.advance(27_000);
  expect([log.filter((line) => line === 'fails').length, await stored()]).toEqual([9, ['waiting']]);
  expect(caller.health().findings.map(({ check }) => check)).toContain('alarms');
  expect(logger.warn.mock.calls.join()).toContain('has failed 5 times, and begins again');
});

it('the pauses of a recurring alarm that fails do not outgrow its interval', async () => {
  await using scene = await clocks();
  const { mesh, set, log } = scene;
  await set('fail', { everyMs: 60_000 });
  await mesh.advance(59_000);
  for (let tick = 0; tick < 3; tick++) {
    await mesh.advance(60_000);
    expect(log.splice(0)).toHaveLength(6); // After 0, 1, 3, 7, 15 and 31 s.
  }
});

it.each([
  ['deleted', undefined, []],
  ['postponed', { delayMs: 20_000, input: 'new' }, ['new']],
])('an alarm that is %s while its call is in the mailbox does not ring', async (_, alarm, later) => {
  await using scene = await clocks();
  const { mesh, set, get, log, stored } = scene;
  await set('ring', { delayMs: 1_000, input: 'old' });
  await get().change(['ring', alarm]);
  await mesh.advance(10_000);
  expect(log).toEqual([]);
  await mesh.advance(20_000);
  expect([log, await stored()]).toEqual([later, []]);
});

it.each([
  ['deletes', undefined, 1],
  ['sets', { delayMs: 3_600_000 }, 2],
])('a handler that %s its own alarm goes on, and is repeated only if that is still set', async (_, alarm, runs) => {
  await using scene = await clocks({}, 'supervised');
  const { mesh, set, log } = scene;
  await set('changeOwn', { delayMs: 0, input: alarm });
  await mesh.advance(20_000);
  expect(log).toEqual(Array(runs).fill('aborted: false, from: undefined'));
});

it('deleting an alarm drops all its failing calls, however many', async () => {
  await using scene = await clocks();
  const { mesh, set, get, stored } = scene;
  for (let call = 0; call < 30; call++) {
    await set('fail', { delayMs: 0 });
    await mesh.advance(700);
  }
  expect(await stored()).toHaveLength(30);
  expect(await get().delete('fail')).toBe(true);
  await mesh.advance(40_000);
  expect(await stored()).toEqual([]);
});

it('a `local` that sets an alarm does not recall the call that has woken it', async () => {
  await using mesh = await simulateMesh({ nodes: 1 });
  let rings = 0;
  const clock = defineAgent({
    name: 'clock',
    local: ({ alarms }) => alarms.set('ring', { delayMs: 10_000 }),
    actions: { ring: () => ++rings },
  });
  await mesh.nodes[0]!.agents.host(clock, { idleMs: 1_000 }).start();
  await mesh.advance(35_000);
  expect(rings).toBe(3);
});

it.each(['delete', 'deleteAll'])('no alarm brings an agent back after %s', async (how) => {
  await using scene = await clocks();
  const { mesh, caller, set, wakes, stored } = scene;
  await set('fail', { delayMs: 0 });
  await set('ring', { everyMs: 1_000, input: 'tick' });
  await set('work', { delayMs: 500, input: 20_000 });
  await mesh.advance(2_500);
  await (how === 'delete' ? caller.agents.delete('clock/ada') : caller.agents.deleteAll('clock'));
  await mesh.advance(30_000);
  expect([wakes, await stored(), await Array.fromAsync(caller.agents.all('clock'))]).toEqual([['clock/ada'], [], []]);
});

it('gives an alarm up after its attempts', async () => {
  await using sim = await simulateMesh({ nodes: [{ logger: quiet }] });
  let rings = 0;
  const ring = () => Promise.reject(new Error(`no luck at ${++rings}`));
  const clock = defineAgent({
    name: 'clock',
    actions: { set: ({ alarms }) => alarms.set('ring', { delayMs: 0, attempts: 5 }) },
    queries: { ring },
  });
  const clocks = sim.nodes[0].agents.host(clock, { idleMs: 1_000 });
  await clocks.get('ada').set();
  await sim.advance(120_000);
  expect(rings).toBe(5);
  expect(sim.nodes[0].health().findings).toMatchObject([{ check: 'alarms' }]);
});
