/** Any node reaches the runs, streams, views and documents of an agent in any home. */
import { describe, expect, it } from 'vitest';
import { defineAgent, type Mesh } from '../../../src/index.ts';
import { type Rule, rules, twoHomes } from './two-homes.ts';

const tillOf = (home: Rule) =>
  defineAgent({
    name: 'till',
    home,
    state: { sold: 0 },
    actions: {
      async sell({ state, flow, streams }, item: string) {
        await flow.step('show', () => streams.get('display').append(item));
        return ++state.sold;
      },
      listen: async ({ flow }) => [await flow.event('word'), await flow.event('word')],
      remind: ({ alarms }) => alarms.set('sell', { delayMs: 86_400_000, input: 'late' }),
    },
    publish: ({ sold }) => sold,
  });

const loopOf = <T>(items: AsyncIterable<T>) => items[Symbol.asyncIterator]();
const textIn = async (mesh: Mesh, name: string): Promise<string> => {
  await using doc = await mesh.documents.open(name);
  await doc.synced();
  return doc.getText().toString();
};

describe.each(rules)("with home: '%s'", (rule) => {
  const till = tillOf(rule);

  it('handles find the home at their first use, though they were made before the kind was known', async () => {
    let early!: { id: string; items: Promise<IteratorResult<{ value: unknown }>> };
    await using all = await twoHomes(rule, till, {
      before: (office) => {
        early = { id: 'till/east/1', items: loopOf(office.streams.get('till/east/1/display').items()).next() };
      },
    });
    const { office, east } = all;
    const views = loopOf(office.agents.watch(early.id));
    expect((await views.next()).value).toBe(0);
    const attached = office.agents.get(till, 'east/1').sell.attach('first');
    await expect(attached.status()).rejects.toMatchObject({ code: 'NOT_FOUND' });
    expect(await office.streams.get('till/east/1/display').info()).toBeUndefined();
    for (const live of [true, false]) {
      const aborted = office.streams.get('till/east/1/display').read({ live, signal: AbortSignal.abort() });
      expect(await Array.fromAsync(aborted)).toEqual([]);
    }
    // None of those reads has given a spread name its home.
    expect(await office.homes.of(early.id)).toBe(rule === 'byKey' ? 'east' : '');

    await east.agents.get(till, 'east/1').sell('tea', { idempotencyKey: 'first' });
    expect([await attached.result(), (await views.next()).value]).toEqual([1, 1]);
    expect((await early.items).value).toMatchObject({ value: 'tea' });
    expect(await office.homes.of(early.id)).not.toBe('');
    await views.return?.();
  });

  it('keeps the order and the values of writes that wait for the home', async () => {
    await using all = await twoHomes(rule, till);
    const { office, west } = all;
    const topic = office.streams.get<{ at: number }>('till/west/2/notes');
    const note = { at: 0 };
    const appends = [1, 2, 3].map((at) => topic.append(Object.assign(note, { at })));
    await Promise.all(appends);
    const read = west.streams.get<{ at: number }>(topic.name).items({ live: false });
    expect(await Array.fromAsync(read, ({ value }) => value.at)).toEqual([1, 2, 3]);
    expect(await office.homes.of(topic.name)).not.toBe('');

    const { id } = await west.agents.get(till, 'west/3').listen.start();
    const run = office.workflows.get(id);
    await Promise.all([run.signal('word', 'one', { signal: new AbortController().signal }), run.signal('word', 'two')]);
    expect(await run.result()).toEqual(['one', 'two']);
    expect((await Array.fromAsync(run.watch())).at(-1)?.state).toBe('done');
  });

  it('a rerun stays in the home of its run', async () => {
    await using all = await twoHomes(rule, till);
    const { office, west } = all;
    const unit = await all.unitIn('east');
    const run = await office.agents.get(till, `${unit}/1`).sell.start('tea');
    await run.result();
    const again = await office.workflows.get(run.id).rerun({ from: 'show' });
    expect(again.id.startsWith(`till/${unit}/`)).toBe(true);
    expect(await west.workflows.get(again.id).result()).toBe(2);
    await expect(run.rerun({ from: 'show', id: 'elsewhere' })).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
  });

  it('a breaker of the office counts the end of a call that it has started', async () => {
    await using all = await twoHomes(rule, till);
    const breaker = all.office.infrastructure.circuitBreaker({ agent: 'till/east/1', method: 'sell' });
    await all.office.agents.get(till, 'east/1').sell.start('tea');
    await all.sim.advance(5_000);
    expect(breaker.status().agents).toMatchObject([{ failures: 0, successes: 1 }]);
  });

  it('a stream does not wait for the run of another home that has opened it', async () => {
    await using all = await twoHomes(rule, till);
    const { sim, office } = all;
    const name = `till/${await all.unitIn('east')}/1/report`;
    const report = office.workflows.define('report', async (flow) => {
      const writer = await office.streams.get(name).open();
      await writer.write('begun');
      await flow.sleep(120_000);
      await writer.end();
    });
    const run = await report.start();
    await sim.advance(100_000);
    expect(await office.streams.get(name).info()).toMatchObject({ state: 'open' });
    await run.result();
    expect(await office.streams.get(name).info()).toMatchObject({ state: 'ended', items: 1 });
  });

  it('a schedule of the root calls an agent of a home, and the office steers its alarms', async () => {
    await using all = await twoHomes(rule, till);
    const { sim, office } = all;
    const key = `${await all.unitIn('west')}/1`;
    await office.schedules.set('daily', { everyMs: 86_400_000, agent: `till/${key}`, method: 'sell', input: 'tea' });
    await office.schedules.trigger('daily');
    await office.agents.get(till, key).remind();
    const alarm = `quorate/alarms/till/${key}#sell`;
    expect(await Array.fromAsync(office.schedules.list({ prefix: 'quorate/alarms/' }), ({ name }) => name)).toEqual([
      alarm,
    ]);
    await office.schedules.trigger(alarm);
    await sim.advance(10_000);
    expect((await office.agents.inspect(`till/${key}`))?.state).toEqual({ sold: 2 });
  });

  it('a home that is cut off keeps documents, shows views and deletes its agents', async () => {
    await using all = await twoHomes(rule, till);
    const { sim, office, east, west } = all;
    const key = `${await all.unitIn('east')}/1`;
    const [id, name] = [`till/${key}`, `till/${key}/notes`];
    await east.agents.get(till, key).sell('tea');
    await all.cutOff(east);
    {
      await using doc = await east.documents.open(name, { durable: true });
      doc.getText().insert(0, 'written offline');
      await doc.saved();
    }
    const views = loopOf(east.agents.watch(id));
    expect((await views.next()).value).toBe(1);
    await east.documents.forget(name);
    sim.heal();
    await sim.advance(30_000);
    // Only the log of the home has the text now, and this node has never asked that home.
    expect(await textIn(west, name)).toBe('written offline');

    await all.cutOff(east);
    expect(await east.agents.delete(id)).toBe(true);
    expect((await views.next()).value).toBe(0);
    await views.return?.();
    expect([await east.agents.inspect(id), await textIn(east, name)]).toEqual([undefined, '']);
    sim.heal();
    await sim.advance(60_000);
    expect([await west.documents.list(), await office.streams.get(`${id}/display`).info()]).toEqual([[], undefined]);
  });
});

it('a handle says at once that a zone is no home', async () => {
  await using all = await twoHomes('byKey', tillOf('byKey'));
  const none = { code: 'NO_VALIDATORS', data: { home: 'north' } };
  await expect(all.office.workflows.get('till/north/1/sell:a').result()).rejects.toMatchObject(none);
  await expect(all.office.streams.get('till/north/1/display').append(1)).rejects.toMatchObject(none);
  await expect(all.office.streams.get('till/north/1/display').info({ timeoutMs: -1 })).rejects.toMatchObject({
    code: 'INVALID_ARGUMENT',
  });
});
