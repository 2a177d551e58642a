/**
 * One reader's view of the changes of a map.
 *
 * Every event names the map's previous change. While that chain is intact, the reader gets each change in order.
 * The chain breaks when an event is lost, or when a slow reader overflows the buffer. The map is then read page by page
 * and compared with what the reader has seen, and the chain resumes from there.
 */
import type * as v from 'valibot';
import { ignorePromise, ignoring } from '../../../../base/catching.ts';
import { referenceIn } from '../../../../base/encoding/value-reference.ts';
import { closable, endsNormally } from '../../../../base/runtime/closable.ts';
import { untilAborted } from '../../../../base/runtime/waiting.ts';
import type { Value } from '../../../../base/value.ts';
import { integer } from '../../../store/declare.ts';
import { type CommandClient, decodeStored, type Following, isReleased, parseReply } from '../../../store/store.ts';
import type { MapChange } from './atoms.ts';
import { changeSchema, maxPageEntries, pageSchema, topicOf } from './map-reducer.ts';
import { accepted } from './refusals.ts';

/** The limits of the buffer for a slow reader. */
const maxWaiting = 10_000;
const maxWaitingBytes = 16 * 1024 * 1024;

export interface WatchTarget {
  readonly client: CommandClient;
  readonly map: string;
  readonly prefix: string;
  /** True to watch only the key that equals `prefix`. */
  readonly exact: boolean;
  readonly seen?: ReadonlyMap<string, number> | undefined;
  readonly signal: AbortSignal | undefined;
  /** How often it checks for a lost event. Default: as `client.follow`. */
  readonly everyMs?: number;
}

export function watchMap<V>(target: WatchTarget): AsyncIterable<MapChange<V>> {
  target.client.assertRunning();
  return closable(target.signal, (signal) => changesFrom<V>(new MapSource({ ...target, signal }), signal, target.seen));
}

async function* changesFrom<V>(
  source: MapSource,
  signal: AbortSignal,
  seen: WatchTarget['seen'],
): AsyncGenerator<MapChange<V>, void> {
  /** The version of each key that the reader has seen. */
  const yielded = new Map(seen);
  let skipped = seen !== undefined;
  /** The keys of which a change was left out, because its large value was already replaced. A later change follows. */
  const leftOut = new Set<string>();
  async function* written(key: string, version: number, stored: Uint8Array, isSkipping: boolean) {
    const bytes = referenceIn(stored) === undefined ? stored : await source.load(stored);
    if (bytes === undefined) leftOut.add(key);
    else {
      yielded.set(key, version);
      const value = decodeStored<V>(bytes);
      yield { key, version, skipped: leftOut.delete(key) || isSkipping, deleted: false, value } as const;
    }
  }
  try {
    for (;;) {
      const { entries, last } = await source.read();
      leftOut.clear();
      for (const [key, version] of yielded) {
        if (entries.has(key)) continue;
        yielded.delete(key);
        // A forgotten map has no version, but a deletion still comes after its entry.
        yield { key, version: last === 0 ? version + 1 : last, skipped, deleted: true, value: undefined };
      }
      for (const [key, { value, version }] of entries) {
        if (yielded.get(key) !== version) yield* written(key, version, value, skipped);
      }
      skipped = true;
      for (let change = await source.next(); change !== undefined; change = await source.next()) {
        const { key, version, value } = change;
        // Pages that were read after this change contain it already.
        if (!source.concerns(key) || (yielded.get(key) ?? 0) >= version) continue;
        if (value !== undefined) yield* written(key, version, value, false);
        else {
          const wasLeftOut = leftOut.delete(key);
          if (yielded.delete(key)) yield { key, version, skipped: wasLeftOut, deleted: true, value };
        }
      }
    }
  } catch (error) {
    if (!endsNormally(error, signal)) throw error;
  } finally {
    source.stop();
  }
}

type Change = v.InferOutput<typeof changeSchema>;

interface MapState {
  readonly entries: ReadonlyMap<string, { readonly value: Uint8Array; readonly version: number }>;
  /** The latest version when the first page was read. */
  readonly last: number;
}

/** Reads the map, and buffers its changes from then on, whether or not the reader consumes them. */
class MapSource {
  readonly #target: WatchTarget;
  readonly #stopped = new AbortController();
  readonly #following: Following;
  #reading: Promise<MapState> | undefined;
  #isRead = false;
  #waiting: Change[] = [];
  #waitingBytes = 0;
  #changed = Promise.withResolvers<void>();
  /** The change up to which the chain was followed. */
  #last = 0;
  #isBroken = false;
  #failure: { readonly error: unknown } | undefined;
  /** The latest version at the last check. If it has not arrived by the next, it was lost. Infinite after a gap. */
  #expected = 0;

  constructor(target: WatchTarget) {
    this.#target = target;
    const { client, map, signal, everyMs } = target;
    this.#following = client.follow({
      topics: [topicOf(map)],
      ...(everyMs !== undefined && { everyMs }),
      read: (over) => this.#check(over),
      onEvent: (payload) => this.#onEvent(payload),
      onGap: () => {
        this.#expected = Number.POSITIVE_INFINITY;
        this.#following.read();
      },
      onError: (error) => {
        this.#failure = { error };
        this.#break();
      },
    });
    if (signal?.aborted) this.stop();
    signal?.addEventListener('abort', () => this.stop(), { once: true, signal: this.#stopped.signal });
    this.#reading = this.#readMap();
    ignorePromise(this.#reading);
  }

  stop(): void {
    this.#following.stop();
    this.#stopped.abort();
  }

  concerns(key: string): boolean {
    const { exact, prefix } = this.#target;
    return exact ? key === prefix : key.startsWith(prefix);
  }

  read(): Promise<MapState> {
    const reading = this.#reading ?? this.#readMap();
    this.#reading = undefined;
    return reading;
  }

  /** Loads a large value, and outlasts a lost quorum as the watch does. Returns undefined if it was released. */
  async load(stored: Uint8Array): Promise<Uint8Array | undefined> {
    const { client } = this.#target;
    const retrying = { signal: this.#stopped.signal, retryUnsent: true, withinMs: Number.POSITIVE_INFINITY };
    return await client.retry((options) => client.load(stored, options), retrying).catch(ignoring(isReleased));
  }

  /** Returns the next change of any key, or undefined if the chain is broken. */
  async next(): Promise<Change | undefined> {
    for (;;) {
      this.#stopped.signal.throwIfAborted();
      if (this.#failure !== undefined) throw this.#failure.error;
      if (this.#isBroken) return undefined;
      const change = this.#waiting.shift();
      if (change === undefined) await untilAborted(this.#changed.promise, this.#stopped.signal);
      else {
        this.#waitingBytes -= change.value?.length ?? 0;
        if (change.version <= this.#last) continue;
        if (change.previous !== this.#last) return undefined;
        this.#last = change.version;
        return change;
      }
    }
  }

  #onEvent(payload: Value): void {
    const change = parseReply(changeSchema, payload);
    this.#waiting.push(change);
    this.#waitingBytes += change.value?.length ?? 0;
    if (this.#waiting.length > maxWaiting || this.#waitingBytes > maxWaitingBytes) {
      this.#clearBuffer();
      this.#isBroken = true;
    }
    this.#wakeReaders();
  }

  #clearBuffer(): void {
    this.#waiting = [];
    this.#waitingBytes = 0;
  }

  #break(): void {
    this.#isBroken = true;
    this.#wakeReaders();
  }

  #wakeReaders(): void {
    this.#changed.resolve();
    this.#changed = Promise.withResolvers();
  }

  /** Checks whether the latest change was lost. No event would reveal that until the next change. */
  async #check(signal: AbortSignal): Promise<void> {
    if (!this.#isRead) return;
    const { client, map } = this.#target;
    const [expected, known] = [this.#expected, this.#last];
    const latest = parseReply(integer, accepted(await client.query({ kind: 'map.last', name: map }, { signal })));
    // If a gap arrived meanwhile, keep its mark for the next check.
    if (this.#expected === expected) this.#expected = latest;
    const heard = Math.max(this.#last, this.#waiting.at(-1)?.version ?? 0);
    // A version below a known one shows that the mesh was restored from a backup, or has forgotten the empty map.
    if (this.#isRead && (heard < Math.min(expected, latest) || latest < known)) this.#break();
  }

  async #readMap(): Promise<MapState> {
    this.#isRead = false;
    this.#isBroken = false;
    this.#expected = 0;
    this.#clearBuffer();
    const state = await this.#target.client.until<MapState>({
      topic: topicOf(this.#target.map),
      signal: this.#stopped.signal,
      fromEvent: () => undefined,
      read: (signal) => this.#pages(signal),
    });
    this.#last = state.last;
    this.#isRead = true;
    return state;
  }

  async #pages(signal: AbortSignal): Promise<MapState> {
    const { client, map, prefix, exact } = this.#target;
    const entries = new Map<string, { readonly value: Uint8Array; readonly version: number }>();
    let last: number | undefined;
    const query = { kind: 'map.page', name: map, prefix, limit: exact ? 1 : maxPageEntries };
    for await (const page of client.pages(query, pageSchema, ({ next }) => (exact ? undefined : next), { signal })) {
      last ??= page.last;
      for (const [key, value, version] of page.entries) if (this.concerns(key)) entries.set(key, { value, version });
    }
    return { entries, last: last ?? 0 };
  }
}
