/** After a clean stop of all hosts, agents wait for the host that has their latest saves, and say so. */
import { describe, expect, it } from 'vitest';
import type { AgentContext, Mesh, MeshOptions } from '../../../src/index.ts';
import { RestartingHosts, type SimulatedHost } from './restarting-hosts.ts';

type Three = [SimulatedHost, SimulatedHost, SimulatedHost];

async function start(on: RestartingHosts, host: SimulatedHost, options?: MeshOptions): Promise<Mesh> {
  const mesh = await on.start(host, options);
  mesh.agents.define(
    'counter',
    ({ state: count = 0, save }: AgentContext<number>) => ({
      add: () => save(++count).then(() => count),
    }),
    { consistency: 'eventual' },
  );
  return mesh;
}

const add = ({ mesh }: SimulatedHost, timeoutMs = 30_000) =>
  (mesh as Mesh).agents.get<{ add(): number }>('counter', 'x').add(undefined, { timeoutMs });

/** Stops the hosts in order. The first knows the count 1, the second 2, and the last 3. */
async function stopInOrder(on: RestartingHosts): Promise<Three> {
  await Promise.all(on.hosts.map((host) => start(on, host)));
  for (const [index, host] of on.hosts.entries()) {
    expect(await add(host)).toBe(index + 1);
    await on.stop(host);
    await on.advance(1_000);
  }
  return on.hosts as Three;
}

describe('after all hosts have stopped cleanly', () => {
  it('the last one resumes alone', async () => {
    await using on = new RestartingHosts(3, { seed: 1 });
    const [, , last] = await stopInOrder(on);
    await start(on, last);
    expect(await add(last, 1_000)).toBe(4);
  });

  it('a majority waits for the last one, however long, and says so', async () => {
    await using on = new RestartingHosts(3, { seed: 1 });
    const [first, second, last] = await stopInOrder(on);
    const [mesh] = await Promise.all([start(on, first), start(on, second)]);
    await on.advance(600_000);
    const why = expect.stringMatching(/until it has heard from host-3, .* 'quorate agents resume'/);
    expect(mesh.agents.list()).toMatchObject([{ id: 'counter/x', state: 'waiting', error: why }]);
    expect(on.warnings).toContainEqual(why);
    await expect(mesh.agents.start('counter')).rejects.toMatchObject({ code: 'TIMED_OUT', message: why });
    await expect(add(first)).rejects.toMatchObject({ message: why });
    await start(on, last);
    expect(await add(first)).toBe(4);
  });

  it('resume goes on from the latest state that a running host has', async () => {
    await using on = new RestartingHosts(3, { seed: 1 });
    const [first, second] = await stopInOrder(on);
    const [mesh] = await Promise.all([start(on, first), start(on, second)]);
    await on.advance(1_000);
    expect(mesh.agents.resume()).toEqual(['host-3']);
    expect(await add(second)).toBe(3);
    expect(mesh.agents.resume()).toEqual([]);
  });

  it.each(['name', 'address'])('a host with an empty disk replaces the one whose %s it has', async (kept) => {
    await using on = new RestartingHosts(3, { seed: 1 });
    const [first, second, last] = await stopInOrder(on);
    on.wipe(last);
    if (kept === 'name') on.readdress(last);
    await start(on, last, kept === 'name' ? {} : { name: 'other' });
    await expect(add(last)).rejects.toThrow('no data yet');
    await Promise.all([start(on, first), start(on, second)]);
    expect(await add(last)).toBe(3);
  });

  it('any other new host does not', async () => {
    await using on = new RestartingHosts(3, { seed: 1 });
    const [first, second, last] = await stopInOrder(on);
    on.wipe(last);
    on.readdress(last);
    await Promise.all([start(on, first), start(on, second), start(on, last, { name: 'other' })]);
    await expect(add(last)).rejects.toThrow('heard from host-3');
  });

  it('the last one waits for an earlier one whose states it has no room to pass on', { tags: ['large'] }, async () => {
    await using on = new RestartingHosts(3, { seed: 1 });
    const [stale, host, last] = on.hosts as Three;
    const hostLarge = (mesh: Mesh): void => {
      mesh.agents.define(
        'large',
        ({ state: [count] = [0, ''], save }: AgentContext<[number, string]>) => ({
          add: () => save([++count, 'x'.repeat(15_000)]).then(() => count),
        }),
        { consistency: 'eventual' },
      );
    };
    const keys = Array.from({ length: 240 }, (_, key) => String(key));
    const addToAll = ({ mesh }: SimulatedHost) =>
      Promise.all(
        keys.map((key) => mesh?.agents.get<{ add(): number }>('large', key).add(null, { timeoutMs: 90_000 })),
      );
    hostLarge((await Promise.all([on.start(host), on.start(stale), on.start(last)]))[0]);
    for (const each of [stale, host, last]) {
      if (each !== last) await addToAll(host);
      await on.advance(3_000);
      await on.stop(each);
    }
    hostLarge((await Promise.all([on.start(stale), on.start(last)]))[0]);
    const counts = addToAll(stale);
    await on.advance(40_000);
    await on.start(host);
    expect(await counts).toEqual(keys.map(() => 3));
  });

  it('nobody waits for a host that had crashed before', async () => {
    await using on = new RestartingHosts(3, { seed: 1 });
    const [first, second, crashed] = on.hosts as Three;
    await Promise.all(on.hosts.map((host) => start(on, host)));
    expect(await add(first)).toBe(1);
    await on.advance(1_000);
    on.crash(crashed);
    await on.advance(10_000);
    await Promise.all([on.stop(first), on.stop(second)]);
    await Promise.all([start(on, first), start(on, second)]);
    expect(await add(first)).toBe(2);
  });

  it('nobody waits for a hybrid node that hosts no kind, and it waits for nobody', async () => {
    await using on = new RestartingHosts(3, { seed: 1 });
    const [first, second, laptop] = on.hosts as Three;
    const hybrid = { mode: 'hybrid', zone: 'home' } as const;
    await Promise.all([start(on, first), start(on, second), on.start(laptop, hybrid)]);
    expect(await add(first)).toBe(1);
    await Promise.all([on.stop(first), on.stop(second)]);
    await on.stop(laptop);
    await Promise.all([start(on, first), start(on, second)]);
    expect(await add(first)).toBe(2);
    await on.start(laptop, hybrid);
    await on.advance(3_000);
    for (const host of [laptop, first, second]) await on.stop(host);
    const offline = await start(on, laptop, hybrid);
    await expect(offline.agents.start('counter', { id: 'own', timeoutMs: 2_000 })).resolves.toMatchObject({
      id: 'own',
    });
  });
});
