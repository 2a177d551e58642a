/** Members merge documents that nobody has open, and carry those that they keep. */
import { afterEach, describe, expect, it } from 'vitest';
import type { Mesh } from '../../../src/index.ts';
import { type SimulatedMesh, simulateMesh } from '../../../src/testing.ts';
import { bytesOf, heldBy, problemOf, read, readAlone, recorder, type, write } from './notes.ts';

const { errors, logger } = recorder();
afterEach(() => expect(errors.splice(0)).toEqual([]));

/** A server, and devices that are no validators. */
const fleet = (devices: number) =>
  simulateMesh({
    nodes: [
      { logger },
      ...Array.from({ length: devices }, (_, at) => ({ mode: 'hybrid', zone: `z${at}`, logger }) as const),
    ],
  }) as Promise<SimulatedMesh<readonly [Mesh, Mesh, Mesh, Mesh]>>;

/** Lets only these nodes reach each other, for a while. */
async function meet(sim: SimulatedMesh, ...nodes: Mesh[]): Promise<void> {
  sim.heal();
  for (const other of sim.nodes) if (!nodes.includes(other)) sim.partition([other]);
  await sim.advance(120_000);
}

describe('holders', () => {
  it('merge insertions and deletions that were made apart, with both copies closed', async () => {
    await using sim = await fleet(2);
    const [server, laptop, other] = sim.nodes;
    await write(server, 'survey', 'abc');
    await read(laptop, 'survey');
    await meet(sim, server, other);
    await write(server, 'survey', 'd');
    {
      await using survey = await laptop.documents.open('survey');
      survey.getText().delete(0, 1);
    }
    await meet(sim, ...sim.nodes);
    for (const node of [server, laptop]) expect(await readAlone(sim, node, 'survey')).toEqual(['bcd']);
    expect(await heldBy(other)).toEqual([]);
  });

  it('get later edits when their writer closes the document, and keepers while it is open', async () => {
    await using sim = await fleet(2);
    const [server, holder, keeper] = sim.nodes;
    keeper.documents.keep({ prefix: '' });
    await write(holder, 'plan', 'a');
    const plan = await server.documents.open('plan');
    await sim.advance(10_000);
    type(plan, 'b');
    await sim.advance(5_000);
    expect(await readAlone(sim, keeper, 'plan')).toEqual(['ab']);
    await sim.advance(30_000);
    type(plan, 'c');
    await plan.close();
    await sim.advance(5_000);
    expect(await readAlone(sim, holder, 'plan')).toEqual(['abc']);
  });

  it('all get a change although each meets only a few of many', async () => {
    await using sim = await simulateMesh({ nodes: Array.from({ length: 10 }, () => ({ logger })), validators: 1 });
    for (const node of sim.nodes) node.documents.keep({ prefix: 'notes/' });
    await sim.advance(5_000);
    await write(sim.nodes[3] as Mesh, 'notes/1', 'a');
    await sim.advance(5_000);
    for (const node of sim.nodes) expect(await heldBy(node)).toEqual(['notes/1']);
  });
});

describe('a keeper', () => {
  it('carries documents between two that never meet, through a restart, and only those with its prefix', async () => {
    await using sim = await fleet(3);
    const [, farm, van, office] = sim.nodes;
    for (const node of [van, office]) node.documents.keep({ prefix: 'surveys/' });
    await meet(sim, ...sim.nodes);
    await meet(sim, farm);
    await write(farm, 'surveys/1', 'Pump 2 leaks.');
    await write(farm, 'diary', 'secret');
    await meet(sim, farm, van);
    expect(await heldBy(van)).toEqual(['surveys/1']);
    sim.crash(van);
    sim.crash(farm);
    const back = await sim.restart(van);
    back.documents.keep({ prefix: 'surveys/' });
    await meet(sim, back, office);
    expect(await readAlone(sim, office, 'surveys/1', 'diary')).toEqual(['Pump 2 leaks.', '']);
  });

  it('gives a closed document to a node that opens it', async () => {
    await using sim = await fleet(2);
    const [, keeper, reader] = sim.nodes;
    keeper.documents.keep({ prefix: 'notes/' });
    await write(keeper, 'notes/1', 'a');
    await sim.advance(1_000);
    expect(await read(reader, 'notes/1')).toBe('a');
    expect(await reader.documents.list()).toEqual([
      { name: 'notes/1', here: 'stored', holders: [keeper.id, reader.id].sort() },
    ]);
  });

  it('fetches durable documents that only the validators have, and hands in what it has carried', async () => {
    await using sim = await fleet(2);
    const [server, van, laptop] = sim.nodes;
    {
      await using plan = await laptop.documents.open('notes/1', { durable: true });
      type(plan, 'a');
    }
    await meet(sim, server, van);
    await van.documents.keep({ prefix: 'notes/' }).synced();
    expect(await heldBy(van)).toEqual(['notes/1']);
    await write(laptop, 'notes/1', 'b');
    await meet(sim, laptop, van);
    await meet(sim, van, server);
    sim.crash(van);
    await sim.advance(30_000);
    expect(await read(server, 'notes/1')).toBe('ab');
  });

  it('drops what was deleted while it was off, and tells holders that cannot ask the validators', async () => {
    await using sim = await fleet(2);
    const [server, van, laptop] = sim.nodes;
    van.documents.keep({ prefix: 'notes/' });
    await meet(sim, ...sim.nodes);
    for (const name of ['notes/1', 'notes/2']) await write(laptop, name, 'a');
    await meet(sim, ...sim.nodes);
    await meet(sim, server);
    await van.stop();
    await server.documents.delete('notes/1');
    const back = await sim.restart(van);
    back.documents.keep({ prefix: 'notes/' });
    await meet(sim, server, back);
    expect(await heldBy(back)).toEqual(['notes/2']);
    await meet(sim, laptop, back);
    for (const node of [laptop, back]) expect(await heldBy(node)).toEqual(['notes/2']);
  });

  it.each(['van', 'server'])('remembers a deletion by the %s through a restart that finds it apart', async (who) => {
    await using sim = await fleet(2);
    const [server, van, laptop] = sim.nodes;
    van.documents.keep({ prefix: 'notes/' });
    await write(laptop, 'notes/1', 'old');
    await meet(sim, ...sim.nodes);
    await meet(sim, server, van);
    await (who === 'van' ? van : server).documents.delete('notes/1');
    if (who === 'server') await sim.advance(1_000);
    sim.partition([van]);
    sim.crash(van);
    const back = await sim.restart(van);
    back.documents.keep({ prefix: 'notes/' });
    await write(back, 'notes/1', 'new');
    await meet(sim, laptop, back);
    expect(await readAlone(sim, back, 'notes/1')).toEqual(['new']);
    await meet(sim, ...sim.nodes);
    expect(await read(server, 'notes/1')).toBe('new');
  });

  it('is synced with another at once, without waiting for validators that are away', async () => {
    await using sim = await fleet(2);
    const [, van, laptop] = sim.nodes;
    await meet(sim, van, laptop);
    await write(laptop, 'notes/1', 'a');
    const began = sim.now;
    await van.documents.keep({ prefix: 'notes/' }).synced();
    expect(sim.now - began).toBeLessThan(1_000);
    expect(await readAlone(sim, van, 'notes/1')).toEqual(['a']);
  });

  it('pays nothing for equal documents when it meets another after a restart', async () => {
    async function costOf(count: number): Promise<number> {
      await using sim = await fleet(1);
      const [server, van] = sim.nodes;
      server.documents.keep({ prefix: 'notes/' });
      const names = Array.from({ length: count }, (_, at) => `notes/${at}`);
      await Promise.all(names.map((name) => write(server, name, name)));
      await van.documents.keep({ prefix: 'notes/' }).synced();
      await sim.advance(30_000);
      for (const node of [van, server]) await node.stop();
      for (const node of [server, van]) (await sim.restart(node)).documents.keep({ prefix: 'notes/' });
      await sim.advance(300_000);
      expect(await heldBy(sim.nodes[1])).toHaveLength(count);
      return bytesOf(sim.nodes[1]);
    }
    expect((await costOf(300)) - (await costOf(3))).toBeLessThan(1_500);
  });

  it('lists its copies again, and fetches no more, if its program no longer keeps them', async () => {
    await using sim = await fleet(1);
    const [server, van] = sim.nodes;
    van.documents.keep({ prefix: 'notes/' });
    await write(van, 'notes/1', 'a');
    await sim.advance(1_000);
    expect(await server.documents.list()).toEqual([]);
    const back = await sim.restart(van);
    await sim.advance(90_000);
    expect(await server.documents.list()).toMatchObject([{ name: 'notes/1', holders: [back.id] }]);
    await write(server, 'notes/2', 'b');
    await sim.advance(10_000);
    expect([await heldBy(back), problemOf(back)]).toEqual([['notes/1'], undefined]);
  });

  it('carries a document that is larger than a frame', async () => {
    await using sim = await fleet(1);
    const [server, van] = sim.nodes;
    await write(server, 'film', 'x'.repeat(3_000_000));
    await van.documents.keep({ prefix: 'film' }).synced();
    expect((await readAlone(sim, van, 'film'))[0]).toHaveLength(3_000_000);
  });

  it('is refused a bad prefix, and too many', async () => {
    await using sim = await fleet(0);
    const { documents } = sim.nodes[0];
    for (const options of [undefined, {}, { prefix: 7 }, { prefix: 'x'.repeat(257) }, { prefix: '', name: 'a' }])
      expect(() => documents.keep(options as never)).toThrow(expect.objectContaining({ code: 'INVALID_ARGUMENT' }));
    const all = Array.from({ length: 100 }, (_, at) => documents.keep({ prefix: `${at}/` }));
    expect(() => documents.keep({ prefix: 'more/' })).toThrow(expect.objectContaining({ code: 'LIMIT_EXCEEDED' }));
    all[0]?.stop();
    expect(documents.keep({ prefix: 'more/' }).prefix).toBe('more/');
  });
});

it('saved({ durable: true }) has the validators keep a document that was opened without it', async () => {
  await using sim = await fleet(1);
  const [server, laptop] = sim.nodes;
  const plan = await laptop.documents.open('plan');
  type(plan, 'a');
  await plan.saved({ durable: true });
  sim.partition([laptop]);
  type(plan, 'b');
  await expect(plan.saved({ durable: true, timeoutMs: 1_000 })).rejects.toMatchObject({ code: 'TIMED_OUT' });
  await sim.advance(30_000);
  expect(await read(server, 'plan')).toBe('a');
});
