import { describe, expect, test, vi } from 'vitest';
import { decodeLarge, encodeLarge } from '../../../../src/base/encoding/codec.ts';
import { maxLargeValueBytes } from '../../../../src/base/encoding/value-reference.ts';
import { createIdentity } from '../../../../src/base/identity/identity.ts';
import { maxStored } from '../../../../src/base/value.ts';
import { MapReducer } from '../../../../src/protocols/coordination/primitives/atoms/map-reducer.ts';
import { atomsOver } from '../../../../src/protocols/coordination/primitives/atoms/ordered-atoms.ts';
import { LocalOrdering } from '../../../../src/protocols/store/client/local-ordering.ts';
import { CoordinationMachine } from '../../../../src/protocols/store/machine/machine.ts';
import { reservationMs } from '../../../../src/protocols/store/machine/values-reducer.ts';
import { maxUploads, type UploadOptions } from '../../../../src/protocols/store/values/carrier.ts';
import { ValueStore } from '../../../../src/protocols/store/values/value-store.ts';
import { MemoryChunkStore } from '../../../../src/storage/chunk-store.ts';
import { ManualClock, rethrow, settle, toolsOver } from '../local-store.ts';
import { noise, same } from './samples.ts';

function alone(quotaBytes = 1 << 30) {
  const [identity, clock] = [createIdentity(), new ManualClock()];
  const machine = new CoordinationMachine([new MapReducer()], undefined, { quotaBytes });
  const ordering = new LocalOrdering({ identity, machine, clock, onListenerError: rethrow });
  const store = toolsOver(ordering, identity, clock);
  const { values } = ordering;
  /** From now on, each reserved upload waits until the test lets it go. */
  const holdUploads = () => {
    const held: { readonly options: UploadOptions; go(): void }[] = [];
    const upload = values.upload.bind(values);
    vi.spyOn(values, 'upload').mockImplementation(async (value, options) => {
      if (await options.reserved) await new Promise<void>((go) => held.push({ options, go }));
      return upload(value, options);
    });
    return held;
  };
  /** Makes the next load wait until the returned function is called. */
  const holdLoad = () => {
    const { promise, resolve } = Promise.withResolvers<void>();
    const fetcher = values.fetcher.bind(values);
    vi.spyOn(values, 'fetcher').mockImplementationOnce((signal) => async (hashes, onChunk) => {
      await promise;
      return fetcher(signal)(hashes, onChunk);
    });
    return resolve;
  };
  const map = atomsOver(store).map<Uint8Array | string>('m');
  return { map, clock, machine, values, client: store.client, holdUploads, holdLoad };
}

const [a, b] = [noise(100_000, 1), noise(100_000, 2)];

test('a value that this node has stored is uploaded without being cut again', async () => {
  const { client, clock, values } = alone();
  const value = encodeLarge('It', a);
  const reference = await new ValueStore(new MemoryChunkStore(), clock).put(value);
  const upload = vi.spyOn(values, 'upload');
  await client.submit({ kind: 'tick', value });
  const uploaded = upload.mock.calls[0]?.[0];
  expect(uploaded?.reference).toBe(reference);
});

test('the space of a value returns when no entry has it any more, and also if its command was refused', async () => {
  const { map, clock, values, machine } = alone();
  await Promise.all([map.set('one', a), map.set('two', a)]);
  await expect(map.set('one', b, { ifVersion: 0 })).rejects.toMatchObject({ code: 'CONFLICT' });
  await map.delete('one');
  await clock.advance(2_000);
  expect(values.store.bytes).toBeLessThan(110_000);
  expect(same((await map.get('two'))?.value, a)).toBe(true);
  await map.set('two', 'small');
  await clock.advance(2_000);
  expect([values.store.bytes, machine.values.after(undefined, 1)]).toEqual([0, []]);
});

test('the quota refuses a value before it is uploaded', async () => {
  const { map, values, holdUploads } = alone(1 << 20);
  const held = holdUploads();
  await expect(map.set('k', noise(2 << 20))).rejects.toMatchObject({
    code: 'LIMIT_EXCEEDED',
    data: { what: 'storage' },
  });
  expect([held, values.store.bytes]).toEqual([[], 0]);
});

test('an upload holds up later writes of its key, and no others', async () => {
  const { map, holdUploads } = alone();
  const held = holdUploads();
  const writes = [map.set('k', a), map.set('k', b), map.delete('k'), map.set('k', 'last')];
  await map.set('other', 'small');
  await settle();
  held[1]?.go();
  await settle();
  expect([held.length, await map.get('k')]).toEqual([2, undefined]);
  held[0]?.go();
  expect(await Promise.all(writes)).toMatchObject([{ version: 2 }, { version: 3 }, true, { version: 5 }]);
  expect((await map.get('k'))?.value).toBe('last');
});

test('writes of one key keep their order although the same value comes twice, and loses its reservation', async () => {
  const { map } = alone();
  const written = await Promise.all([a, b, a, b, 'last'].map((value) => map.set('k', value)));
  expect(written.map(({ version }) => version)).toEqual([1, 2, 3, 4, 5]);
});

test('a failed upload lets the next write of its key go on, and ends its reservation', async () => {
  const { map, holdUploads, machine } = alone();
  holdUploads();
  const controller = new AbortController();
  const writes = Promise.allSettled([map.set('k', a, { signal: controller.signal }), map.set('k', 'last')]);
  await settle();
  controller.abort(new Error('enough'));
  expect(await writes).toMatchObject([{ reason: { message: 'enough' } }, { value: { version: 1 } }]);
  expect(machine.values.after(undefined, 1)).toEqual([]);
});

test('uploads that wait for their turn do not time out while others progress, and all do when none does', async () => {
  const { map, clock, holdUploads, machine } = alone();
  const held = holdUploads();
  const outcomes: unknown[] = [];
  for (let index = 0; index < 3 * maxUploads; index++) {
    map.set(`k${index}`, noise(33_000, index)).then(
      () => outcomes.push('ok'),
      ({ code }) => outcomes.push(code),
    );
  }
  for (let ms = 0; ms < 2 * reservationMs; ms += 4_000) {
    await clock.advance(4_000);
    for (const { options } of held) options.onProgress();
  }
  expect([held.length, outcomes, machine.values.after(undefined, 100).length]).toEqual([maxUploads, [], maxUploads]);
  for (const { go } of held) go();
  await clock.advance(10_100);
  expect(outcomes).toEqual([...Array(maxUploads).fill('ok'), ...Array(2 * maxUploads).fill('NO_QUORUM')]);
});

test('transfers end when the client stops', async () => {
  const { map, client, holdUploads, holdLoad } = alone();
  await map.set('k', a);
  holdUploads();
  holdLoad();
  const calls = Promise.allSettled([map.set('k', b), map.get('k')]);
  await settle();
  client.stop();
  expect(await calls).toMatchObject([{ reason: { code: 'STOPPED' } }, { reason: { code: 'STOPPED' } }]);
});

describe('a value that is replaced while it is loaded', () => {
  type Map = ReturnType<typeof alone>['map'];
  const readers: Record<string, (map: Map) => Promise<unknown>> = {
    get: (map) => map.get('k'),
    entries: async (map) => (await Array.fromAsync(map.entries()))[0],
    compareAndSet: (map) => map.compareAndSet('k', 0, ''),
    watch: async (map) => {
      for await (const change of map.watch()) return change.skipped && change;
      return undefined;
    },
  };

  test.each(Object.entries(readers))('gives way to the new one in %s', async (_, read) => {
    const { map, clock, holdLoad } = alone();
    await map.set('k', a);
    const go = holdLoad();
    const reading = read(map);
    await settle();
    await map.set('k', 'new');
    await clock.advance(2_000);
    go();
    expect(await reading).toMatchObject({ value: 'new', version: 2 });
  });
});

test('a load that gets no chunks ends with a clear error', async () => {
  const { map, clock, values } = alone();
  await map.set('k', a);
  vi.spyOn(values, 'fetcher').mockReturnValue(async () => undefined);
  const reading = expect(map.get('k')).rejects.toMatchObject({
    code: 'NO_QUORUM',
    data: { reason: 'value-unavailable' },
  });
  await clock.advance(5_000);
  await reading;
});

describe('the limits of a value', () => {
  test('one that is too large is refused before it is copied', () => {
    const value = { before: 1, bytes: new Uint8Array(maxLargeValueBytes + 1) };
    const allocations = vi.spyOn(Buffer, 'allocUnsafeSlow');
    expect(() => encodeLarge('It', value)).toThrow('It can have at most 64 MiB');
    expect(allocations).not.toHaveBeenCalled();
    allocations.mockRestore();
  });

  test('more values than a message may have are accepted, and read', () => {
    const decoded = decodeLarge(encodeLarge('It', Array(600_000).fill(0.25)));
    expect(decoded.ok && (decoded.value as number[]).length).toBe(600_000);
  });

  test('64 MiB of embeddings are accepted, and read', { tags: ['large'] }, () => {
    const embedding = Array.from({ length: 1_536 }, (_, index) => Math.fround(1 / (index + 0.7)));
    const encoded = encodeLarge('It', Array(8_700).fill(embedding));
    const decoded = decodeLarge(encoded);
    expect(encoded.length).toBeGreaterThan(63 << 20);
    expect(decoded.ok && (decoded.value as number[][]).at(-1)).toEqual(embedding);
  });

  test('the writer and the reader draw the line for objects at the same place', { tags: ['large'] }, () => {
    const kinds = [[], {}, new Date(0), 1n, new Map(), new Uint8Array(0)];
    const most = [...kinds, ...Array(maxStored.objects - 1 - kinds.length).fill([])];
    const encoded = encodeLarge('It', most);
    expect(decodeLarge(encoded).ok).toBe(true);
    expect(() => encodeLarge('It', [most])).toThrow('at most 4194304 arrays and objects');
    expect(decodeLarge(Buffer.concat([Uint8Array.of(0x81), encoded])).ok).toBe(false);
  });
});
