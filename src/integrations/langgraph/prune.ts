/**
 * Prunes a thread by mark and sweep, while others read, write and prune it.
 *
 *   pruning   writes the fence, reads the pins, reads the rows, and deletes what none of them needs
 *   a write   writes a pin, reads the fence, writes its row, and deletes the pin (Thread.commit)
 *
 * So either pruning sees the pin or the row, or the writer sees the new generation and begins again without the older
 * values. The fence hides the pruned checkpoints at once. What a crash leaves goes with the next pruning.
 */
import { invalid } from '../../base/checks/arguments.ts';
import { QuorateError } from '../../base/errors.ts';
import type { MapEntry } from '../../index.ts';
import { digest, inBatches } from '../rows.ts';
import type { Reader } from './reader.ts';
import { deltaChannelsOf, horizonsOf, neededOf, type Outline } from './retention.ts';
import { type CheckpointRow, type Fence, idsIn, type Pin, type TaskRow, type Thread, unpruned } from './thread.ts';
import type { Threads } from './threads.ts';

/** A write takes seconds. After this time, its process has died. */
const pinMs = 24 * 3_600_000;
/** How long a rolling upgrade may take. */
const upgradeMs = 24 * 3_600_000;
/** How many of the latest answers are still recognized when they are sent again. */
const keptReceipts = 256;

interface Contents {
  readonly pins: readonly MapEntry<Pin>[];
  /** The keys of checkpoints and of their tasks, with the values that each row names. */
  readonly rows: readonly { readonly key: string; readonly values: readonly string[] }[];
  readonly namespaces: ReadonlyMap<string, readonly Outline[]>;
}

interface Garbage {
  readonly rows: readonly string[];
  readonly values: readonly { readonly key: string; readonly generation: number }[];
}

export function checkKeep(failure: string, keep: number | undefined): number | undefined {
  if (keep === undefined || (Number.isSafeInteger(keep) && keep >= 1)) return keep;
  throw invalid(failure, { keep: 'must be a whole number of checkpoints, 1 or more' });
}

/** A release without pruning heeds no fence, and may build on values that it remembers. It may be running still. */
export async function hasEarlierWriter(thread: Thread): Promise<boolean> {
  const since = Date.now() - upgradeMs;
  return (await thread.readAll()).some(({ row }) => row.depth === undefined && Date.parse(row.time) > since);
}

/** Resolves with the number of checkpoints that the thread no longer shows. */
export async function prune(threads: Threads, reader: Reader, id: string, keep: number): Promise<number> {
  for (;;) {
    const thread = await threads.find(id);
    if (thread === undefined) return 0;
    const count = await attempt(thread, reader, keep);
    if (count === undefined) continue;
    // A thread that was deleted meanwhile must not keep its fence.
    await threads.sweepIfEnded(thread);
    return count;
  }
}

/** Returns undefined if another pruning came first. */
async function attempt(thread: Thread, reader: Reader, keep: number): Promise<number | undefined> {
  const fences = thread.rows<Fence>();
  const key = `${thread.prefix}fence`;
  const { value: old = unpruned, version = 0 } = (await fences.get(key)) ?? {};
  const first = await contentsOf(thread, reader);
  const before = (namespace: string): string => old.horizons[digest(namespace)] ?? '';
  const horizons = new Map([...horizonsOf(first.namespaces, keep, before)].filter(([, horizon]) => horizon !== ''));
  const count = [...horizons].flatMap(([namespace, horizon]) =>
    (first.namespaces.get(namespace) ?? []).filter(({ id }) => id < horizon && id >= before(namespace)),
  ).length;
  const planned = await garbageOf(thread, first, horizons);
  if (count + planned.rows.length + planned.values.length === 0) return 0;

  const generation = old.generation + 1;
  const fenceOf = (entries: Iterable<[string, string]>): Fence => ({
    generation,
    horizons: Object.fromEntries(Array.from(entries, ([namespace, horizon]) => [digest(namespace), horizon])),
  });
  const swap = await fences.compareAndSet(key, version, fenceOf(horizons)).catch(async (error: unknown) => {
    if (!(error instanceof QuorateError && error.code === 'LIMIT_EXCEEDED')) throw error;
    // The storage is full. Rows can go before the fence, since no row builds on another's bytes.
    await remove(thread, planned.rows);
    return fences.compareAndSet(key, version, fenceOf(horizons));
  });
  if (!swap.ok) return undefined;

  const second = await contentsOf(thread, reader);
  const { rows, values } = await garbageOf(thread, second, horizons);
  // A later pruning may have removed rows during this scan, whose successors it did not see. That one sweeps instead.
  if ((await fences.get(key))?.version !== swap.version) return count;
  await remove(thread, rows);
  await remove(
    thread,
    values.flatMap((value) => (value.generation < generation ? [value.key] : [])),
  );

  // Every write reads the fence, so it forgets the namespaces that are gone.
  const gone = new Set(rows);
  const left = [...horizons].filter(([namespace]) =>
    second.namespaces.get(namespace)?.some(({ id }) => !gone.has(thread.key(namespace, id))),
  );
  if (left.length < horizons.size) await fences.compareAndSet(key, swap.version, fenceOf(left));
  return count;
}

async function contentsOf(thread: Thread, reader: Reader): Promise<Contents> {
  // The pins first: one that is gone by now has left its row.
  const pins = await Array.fromAsync(thread.rows<Pin>().entries({ prefix: `${thread.prefix}p/` }));
  const rows: Contents['rows'][number][] = [];
  const namespaces = new Map<string, Outline[]>();
  let open: { readonly key: string; readonly written: Set<string> } | undefined;
  for await (const { key, value } of thread.rows<CheckpointRow | TaskRow>().entries({ prefix: `${thread.prefix}c/` })) {
    const stored = 'task' in value ? value.writes.map(([, , one]) => one) : value.channels.map(([, , one]) => one);
    rows.push({ key, values: idsIn(stored) });
    if ('task' in value) {
      if (open !== undefined && key.startsWith(open.key)) for (const [, name] of value.writes) open.written.add(name);
      continue;
    }
    const [checkpoint, metadata] = await reader.outline(thread, value);
    open = { key, written: new Set() };
    const outlines = namespaces.get(value.namespace) ?? [];
    namespaces.set(value.namespace, outlines);
    outlines.push({
      id: value.id,
      parent: value.parent,
      callers: metadata.parents ?? {},
      deltaChannels: deltaChannelsOf(metadata),
      held: new Set(value.channels.map(([name]) => name)),
      written: open.written,
      needsParent: checkpoint.v < 4,
    });
  }
  return { pins, rows, namespaces };
}

async function garbageOf(thread: Thread, contents: Contents, horizons: ReadonlyMap<string, string>): Promise<Garbage> {
  const since = Date.now() - pinMs;
  const pins = contents.pins.map(({ value }) => value).filter(({ time }) => time > since);
  const pinned = new Set(pins.map(({ parent }) => parent));
  const needed = new Set<string>();
  /** By the prefix of a namespace: greater keys are those of pruned checkpoints and their tasks. */
  const bounds = new Map<string, string>();
  for (const [namespace, horizon] of horizons) {
    const checkpoints = contents.namespaces.get(namespace) ?? [];
    const shown = checkpoints.filter(({ id }) => id >= horizon || pinned.has(thread.key(namespace, id)));
    for (const id of neededOf(checkpoints, shown)) needed.add(thread.key(namespace, id));
    const newestPruned = checkpoints.find(({ id }) => id < horizon)?.id;
    if (newestPruned !== undefined) bounds.set(thread.prefixOf(namespace), thread.key(namespace, newestPruned));
  }
  const isGarbage = ({ key }: { readonly key: string }): boolean => {
    const bound = bounds.get(key.slice(0, thread.prefixOf('').length));
    return bound !== undefined && key >= bound && !needed.has(key.slice(0, key.lastIndexOf('.') + 1));
  };
  const used = [...pins, ...contents.rows.filter((row) => !isGarbage(row))].flatMap(({ values }) => values);
  const receipts = await Array.fromAsync(thread.rows().entries({ prefix: `${thread.prefix}a/` }));
  const rows = [
    // Oldest first, so that a pruning that is cut short leaves no task without its checkpoint.
    ...contents.rows.filter(isGarbage).reverse(),
    ...contents.pins.filter(({ value }) => value.time <= since),
    ...receipts.sort((one, other) => other.version - one.version).slice(keptReceipts),
  ];
  return { rows: rows.map(({ key }) => key), values: await Array.fromAsync(thread.values.unused(used)) };
}

async function remove(thread: Thread, keys: readonly string[]): Promise<void> {
  for await (const batch of inBatches(keys)) await Promise.all(batch.map((key) => thread.rows().delete(key)));
}
