/** Streams whose validators go back to a backup, while their readers and writers live on. */
import { expect, it } from 'vitest';
import { seededRng } from '../../../src/base/runtime/clock.ts';
import { MeshStreams } from '../../../src/work/streams/mesh-streams.ts';
import { StreamsReducer } from '../../../src/work/streams/reducer.ts';
import type { Stream } from '../../../src/work/streams/streams.ts';
import { SharedOrder } from '../../protocols/store/local-store.ts';
import { outcomeOf } from '../../work/workflows/waiting.ts';
import { seeds } from '../seeds.ts';

function scene() {
  const shared = new SharedOrder([new StreamsReducer()]);
  const grant = { token: 1, held: true, signal: new AbortController().signal, assertHeld() {}, async release() {} };
  const node = () => {
    const store = shared.node();
    const coordination = { election: () => ({ campaign: async () => Object.assign(grant, { held: true }) }) } as never;
    return { id: store.self, streams: new MeshStreams({ store, coordination, defer: queueMicrotask }) };
  };
  const pass = async (ms: number) => {
    await shared.clock.advance(ms);
    shared.tick();
  };
  const backup = () => {
    const snapshot = shared.machine.snapshot();
    return async () => {
      await pass(1);
      shared.machine.restore(snapshot);
    };
  };
  return { shared, node, pass, backup, grant };
}

const valuesOf = <T>(stream: Stream<T>, options: object = {}) =>
  Array.fromAsync(stream.items({ live: false, ...options }), ({ value }) => value);

it.each(seeds(30))('each reader gets the item that follows its last, or an error: seed %i', async (seed) => {
  const { shared, node, pass, backup } = scene();
  const rng = seededRng(seed);
  const [writer, reader] = [node(), node()];
  const topic = writer.streams.get<number>('orders', { keepBytes: 30 });
  const read = reader.streams.get<number>('orders');
  /** For each item, its offset and the item before it. */
  const items: { offset: string; follows: number | undefined }[] = [];
  let history: number[] = [];
  let saved = { restore: backup(), history };
  const [faults, reasons] = [[] as string[], new Set<string>()];
  const over = new AbortController();
  const follow = async (start: number, live: boolean) => {
    let last = start;
    const end = history.at(-1);
    const wasKept = history.includes(start);
    try {
      for await (const { value } of read.items({ after: items[start]?.offset, live, signal: over.signal })) {
        if (items[value]?.follows !== last) faults.push(`${value} came after ${last}`);
        last = value;
      }
      if (live ? !over.signal.aborted : last !== end) faults.push(`a reader ended at ${last}`);
    } catch (error) {
      const { reason } = (error as { data: { reason: string } }).data;
      reasons.add(reason);
      if (!live && wasKept && reason !== 'removed') faults.push(`the offset of ${start} was refused: ${reason}`);
    }
  };
  const readers: Promise<void>[] = [];
  for (let turn = 0; turn < 300; turn++) {
    const choice = rng.below(40);
    if (choice < 20) {
      const item = { offset: '', follows: history.at(-1) };
      history = [...history, items.push(item) - 1];
      item.offset = await topic.append(items.length - 1);
    } else if (choice < 30 && items.length > 0) {
      const start = Math.max(0, items.length - 1 - rng.below(15));
      if (choice < 23) readers.push(follow(start, true));
      else await follow(start, false);
    } else if (choice < 32) saved = { restore: backup(), history };
    else if (choice < 35) {
      await saved.restore();
      history = saved.history;
    } else if (choice === 35) shared.deafen(reader.id);
    else if (choice < 39) shared.undeafen(reader.id, { gap: choice === 36 });
    else if (rng.below(3) === 0 && (await topic.delete())) history = [];
    await pass(rng.below(4) === 0 ? 2_000 : 0);
  }
  over.abort();
  await Promise.all(readers);
  expect(faults).toEqual([]);
  expect([...reasons]).toContain('restored');
});

it('an offset without a stamp, as earlier releases make them, still works', async () => {
  const topic = scene().node().streams.get('orders');
  const [offset] = [await topic.append('tea'), await topic.append('cake')];
  expect(await valuesOf(topic, { after: offset.split('.', 2).join('.') })).toEqual(['cake']);
});

it.each(['write', 'end'])('a writer whose items a restore has lost cannot %s', async (next) => {
  const { shared, node, backup } = scene();
  const answer = node().streams.get('answer');
  const writer = await answer.open({ graceMs: 0 });
  await writer.write('Do');
  const restore = backup();
  await writer.write(' not');
  await restore();
  await expect(next === 'end' ? writer.end() : writer.write(' pay')).rejects.toMatchObject({ code: 'GRANT_LOST' });
  expect(await outcomeOf(shared, valuesOf(answer, { live: true }))).toMatchObject({ data: { reason: 'abandoned' } });
});

it('a position from before a restore is not stored', async () => {
  const { node, backup } = scene();
  const topic = node().streams.get('orders');
  await topic.append('kept');
  const restore = backup();
  await topic.append('lost');
  for await (const { value } of topic.items({ as: 'billing', live: false })) {
    if (value !== 'lost') continue;
    await restore();
    await topic.append('new');
  }
  expect(await valuesOf(topic, { as: 'billing' })).toEqual(['kept', 'new']);
});

it('a loop that loses its term does not go on in another stream of that name', async () => {
  const { shared, node, grant } = scene();
  const topic = node().streams.get('orders');
  await Promise.all([topic.append('a'), topic.append('b')]);
  const loop = topic.items({ as: 'billing', live: false })[Symbol.asyncIterator]();
  await loop.next();
  await topic.delete();
  grant.assertHeld = () => {
    grant.held = false;
    throw new Error('lost');
  };
  expect(await outcomeOf(shared, loop.next())).toMatchObject({ code: 'NOT_FOUND' });
});

it('a reader that came before a stream does not skip what retention has removed', async () => {
  const { shared, node, pass } = scene();
  const [writer, reader] = [node(), node()];
  const reading = valuesOf(reader.streams.get('answer'), { live: true });
  await pass(1);
  shared.deafen(reader.id);
  const answer = await writer.streams.get('answer', { keepBytes: 1 }).open();
  for (const word of ['Do', ' not', ' pay']) await answer.write(word);
  await answer.end();
  expect(await outcomeOf(shared, reading)).toMatchObject({ data: { reason: 'removed' } });
});
