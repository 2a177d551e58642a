/** Alarms, while their agents sleep, move, die and are deleted. */
import { expect, it } from 'vitest';
import type { AgentContext, AlarmOptions, Mesh } from '../../../src/index.ts';
import { type SimulationOptions, simulateMesh } from '../../../src/testing.ts';

/** Node 0 hosts nothing. */
async function clocks(options: Partial<SimulationOptions> = {}) {
  const mesh = await simulateMesh({ nodes: 4, validators: 1, ...options });
  const log: string[] = [];
  const wakes: string[] = [];
  const clock = ({ id, alarms, signal }: AgentContext) => {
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
      fail() {
        log.push('fails');
        throw new Error('confused');
      },
    };
  };
  const [caller, ...hosts] = mesh.nodes as [Mesh, ...Mesh[]];
  for (const host of hosts) host.agents.define('clock', clock, { idleMs: 5_000, concurrency: 1 });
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

it('a handler that throws is called five times, unless its alarm is deleted', async () => {
  await using scene = await clocks();
  const { mesh, set, get, log, stored } = scene;
  await set('fail', { delayMs: 0 });
  await mesh.advance(2_000);
  expect([await get().delete('fail'), await stored(), log.splice(0)]).toEqual([true, [], ['fails', 'fails']]);
  await set('fail', { delayMs: 0 });
  await mesh.advance(40_000);
  expect([log.length, await stored()]).toEqual([5, ['failed']]);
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
