/** Selections and bulk changes of all sorts, over homes and in virtual time. */
import { expect, it, vi } from 'vitest';
import { defineAgent, type Mesh, type Selection } from '../../../src/index.ts';
import { CommandClient } from '../../../src/protocols/store/client/client.ts';
import { quiet } from '../../mesh/mesh-nodes.ts';
import { keys, openScene, reasons } from './scene.ts';

async function paged<Item extends { id: string }>(selection: Selection<Item>, limit: number): Promise<string[]> {
  const ids: string[] = [];
  for (let after: string | undefined = await selection.start(); after !== undefined;) {
    const { items, next } = await selection.page({ after, limit });
    ids.push(...items.map(({ id }) => id));
    after = next;
  }
  return ids;
}

const meter = defineAgent({
  name: 'meter',
  home: 'byKey',
  state: { rung: 0, charged: [] as number[] },
  actions: {
    async tick({ state, alarms }) {
      state.rung += 1;
      await alarms.set('tick', { delayMs: 10_000 });
    },
    plan({ send, key }, amounts: number[]) {
      for (const cents of amounts)
        send<{ charge(input: object): void }>('meter', key).charge({ cents }, { delayMs: 60_000 });
    },
    charge: ({ state }, { cents }: { cents: number }) => void state.charged.push(cents),
  },
  queries: { read: ({ state }) => state },
});

it('finds and changes tasks, alarms and messages in every home, and names an absent one', async () => {
  const homes = [{}, { home: 'east' }, { home: 'west' }].map((options) => ({ logger: quiet, ...options }));
  const { sim, mesh } = await openScene({ nodes: homes, validators: 1 });
  const [, east, west] = sim.nodes as unknown as [Mesh, Mesh, Mesh];
  const meters = [east.agents.host(meter).get('east/1'), west.agents.host(meter).get('west/1')] as const;
  await sim.advance(15_000);
  for (const node of [mesh, east, west]) {
    const queue = node.coordination.tasks('print', node === mesh ? {} : { scope: 'home' });
    await queue.add(keys(3).map((key, n) => ({ key, input: { n } })));
  }
  expect(await paged(east.tasks.select('input.n=1'), 2)).toEqual(
    ['print', 'zone/east/print', 'zone/west/print'].map((queue) => `${queue} 101`),
  );
  const { id } = await mesh.tasks.select('input.n>0').cancel();
  expect(await west.tasks.select({ change: `${id}`, home: 'east' }).retry()).toMatchObject({ done: 2 });
  const { groups } = await mesh.tasks.select('state=ready').count({ by: ['home'] });
  expect(groups.map(({ count, values }) => `${count} ${values['home']}`)).toEqual(['3 east', '1 ', '1 west']);

  const named = await mesh.tasks.select('queue=print input.n=0').cancel();
  expect(named.undo).toBe(`quorate tasks retry --where change=${named.id} queue=print`);

  for (const one of meters) await Promise.all([one.tick(), one.plan(keys(110).map(Number))]);
  await sim.advance(1_000);
  expect(new Set(await paged(mesh.schedules.select('kind=meter'), 70)).size).toBe(222);
  expect(await mesh.schedules.select('input.cents>101').delete()).toMatchObject({ done: 216, failed: 0 });
  const paused = await mesh.schedules.select('type=alarm delayMs<60000').pause();
  const { rung } = await meters[0].read();
  await sim.advance(65_000);
  expect(await meters[0].read()).toEqual({ rung, charged: [100, 101] });
  expect(await mesh.schedules.select(`change=${paused.id}`).resume()).toMatchObject({ done: 2 });
  await sim.advance(25_000);
  expect((await meters[0].read()).rung).toBeGreaterThan(rung + 1);

  sim.crash(west);
  await sim.advance(30_000);
  for (const selection of [mesh.tasks.select('all'), mesh.schedules.select('all')]) {
    await expect(selection.count()).rejects.toMatchObject({ code: 'NO_QUORUM', data: { absent: ['west'] } });
    expect(await selection.delete({ dryRun: true })).toMatchObject({ absent: ['west'] });
  }
});

it('passes each task once, although retried ones fail again', async () => {
  const { sim, mesh } = await openScene();
  const queue = mesh.coordination.tasks('jobs');
  await queue.add(keys(300).map((key) => ({ key, input: null, attempts: 1 })));
  const stop = new AbortController();
  const working = queue.work(() => Promise.reject(new Error('down')), { signal: stop.signal, concurrency: 8 });
  await sim.advance(1_000);
  expect(await mesh.tasks.select('error=down').retry()).toMatchObject({ done: 300, skipped: 0, total: 300 });
  stop.abort();
  await working;
  expect(await paged(mesh.tasks.select('all'), 77)).toEqual(keys(300).map((key) => `jobs ${key}`));
});

it('selects what a change has touched, and nothing that it has skipped or that has taken over an id', async () => {
  const { sim, mesh, startRuns, payment, charge } = await openScene();
  await startRuns(150);
  await mesh.workflows.get('100').pause();
  const paused = await mesh.workflows.select('workflow=idle').pause();
  expect(paused).toMatchObject({ done: 149, skipped: 1, undo: `quorate workflows resume --where change=${paused.id}` });
  const touched = mesh.workflows.select(`change=${paused.id}`);
  expect(await paged(touched, 50)).toEqual(keys(150).slice(1).reverse());
  expect(await paged(mesh.workflows.select(`change!=${paused.id}`), 50)).toEqual(['100']);
  await mesh.workflows.get('101').cancel();
  await mesh.workflows.get('101').delete();
  await sim.advance(5_000);
  await mesh.workflows.start('idle', null, { id: '101' });
  expect(await touched.resume()).toMatchObject({ done: 148, skipped: 0 });
  expect(await paged(mesh.workflows.select('state=paused'), 50)).toEqual(['100']);

  mesh.agents.host(payment);
  await charge(keys(3));
  const agents = await mesh.agents.select('key>100').pause({ by: 'ada' });
  expect(await mesh.agents.select(`change=${agents.id}`).unpause()).toMatchObject({ done: 2, skipped: 0 });
  expect((await mesh.agents.select('kind=payment').pause()).undo).toBe('quorate agents unpause --where kind=payment');
});

it('names an item that cannot be read, and goes on', async () => {
  const { mesh } = await openScene();
  const notes = mesh.agents.host(
    defineAgent({
      name: 'note',
      state: { tenant: '' },
      actions: { set: ({ state }, given: { tenant: string }) => void Object.assign(state, given) },
    }),
  );
  for (const [key, tenant] of Object.entries({ a: 'acme', bad: 'poison', c: 'x'.repeat(2_000) })) {
    await mesh.coordination.tasks('jobs').add({ key, input: { tenant } });
    await mesh.workflows.start('idle', { tenant }, { id: key });
    await mesh.schedules.set(key, { everyMs: 9e6, workflow: 'idle', input: { tenant } });
    await notes.get(key).set({ tenant });
  }
  const { loadValue } = CommandClient.prototype;
  using _ = vi.spyOn(CommandClient.prototype, 'loadValue').mockImplementation(function (this: CommandClient, ...given) {
    return Buffer.from(given[0]).includes('poison')
      ? Promise.reject(new TypeError('broken'))
      : loadValue.apply(this, given);
  });
  for (const [selection, field, bad] of [
    [mesh.tasks.select('input.tenant!=bell'), 'input.tenant', 'jobs bad'],
    [mesh.workflows.select('workflow=idle input.tenant!=bell'), 'input.tenant', 'bad'],
    [mesh.schedules.select('input.tenant!=bell'), 'input.tenant', 'bad'],
    [mesh.agents.select('state.tenant!=bell'), 'state.tenant', 'note/bad'],
  ] as const) {
    const unreadable = { count: 1, items: [{ id: bad, error: 'broken' }] };
    expect(await selection.page()).toMatchObject({ items: { length: 2 }, unreadable });
    expect(await selection.count({ by: [field] })).toMatchObject({ total: 1, unreadable: { count: 2 } });
    await expect(Array.fromAsync<object>(selection)).rejects.toThrow(`all but 1 of its items, such as '${bad}'`);
    const report = await ('cancel' in selection ? selection.cancel() : selection.pause());
    expect(reasons(report)).toBe('2 done\n1 failed it cannot be read: broken');
    expect(report.groups[1]?.examples).toEqual([bad]);
  }
});
