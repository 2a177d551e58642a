/** The handle of one stream: checks arguments, and passes the work on. */

import * as v from 'valibot';
import type { Viewer } from '../../base/access/access.ts';
import { checkCall, checked, custom, functionOf, oneOf, wholeFrom } from '../../base/checks/arguments.ts';
import { isQuorateError } from '../../base/errors.ts';
import { beforeEffect, heldCopyOf, isInRunOf } from '../../base/run-scope.ts';
import { closable } from '../../base/runtime/closable.ts';
import { firstOf } from '../../base/runtime/waiting.ts';
import { ifHandlerThrows } from '../../protocols/messaging/invocation.ts';
import type { OrderingOptions } from '../../protocols/store/options.ts';
import { orderingArguments, orderingOptions, parseReply, subjectOption } from '../../protocols/store/store.ts';
import { workRules } from '../rules.ts';
import {
  accepted,
  type Caller,
  foundStream,
  maxGraceMs,
  maxReaderName,
  type Part,
  readersCap,
  type Shown,
  unlimited,
} from './commands.ts';
import { type CurrentWork, currentCaller, currentSubject, currentWork, mayBeRetried } from './current-work.ts';
import { dryWriter, isDry } from './dry.ts';
import { errorIn, restarted } from './errors.ts';
import { formatOffset, offsetPattern } from './offsets.ts';
import { type NamedParts, readAs } from './positions.ts';
import { Reading } from './reading.ts';
import type {
  AppendOptions,
  OpenStreamOptions,
  ReadStreamOptions,
  Stream,
  StreamEntry,
  StreamInfo,
  StreamItem,
  StreamStatus,
  StreamWriter,
} from './streams.ts';
import type { Writer } from './writer.ts';
import type { Writing } from './writing.ts';

export const textOf = (least: number, most: number) => {
  const problem = `must be text of ${least} to ${most} characters`;
  const fits = (text: string): boolean => text.length >= least && text.length <= most && text.isWellFormed();
  return v.pipe(v.string(problem), v.check(fits, problem));
};
export const viewerOption = { shows: v.optional(functionOf<NonNullable<Viewer['shows']>>()) };
export const isShown = ({ name, caller }: Shown, shows: Viewer['shows']): boolean =>
  caller === undefined || shows?.(name, caller) !== false;

const infoArguments = v.object({ ...viewerOption, ...orderingOptions });
const notOffset = 'must be the offset of an entry';
const readArguments = v.object({
  after: v.optional(v.pipe(v.string(notOffset), v.regex(offsetPattern, notOffset))),
  from: v.optional(oneOf('start', 'oldest', 'now')),
  as: v.optional(textOf(1, maxReaderName)),
  live: v.optional(v.boolean('must be true or false')),
  ...viewerOption,
  ...orderingOptions,
});
const openArguments = v.object({
  token: v.optional(wholeFrom(0, unlimited)),
  graceMs: v.optional(wholeFrom(0, maxGraceMs), 60_000),
  signal: orderingOptions.signal,
});
const appendArguments = v.object({
  ...subjectOption,
  hasBegun: v.optional(v.boolean()),
  isForAll: v.optional(v.boolean()),
});
const noOptions: AppendOptions = {};
const readerArguments = v.object({ name: textOf(1, maxReaderName), ...orderingOptions });
const isIterable = (given: unknown): boolean =>
  Symbol.asyncIterator in Object(given) || Symbol.iterator in Object(given);
const sourceArgument = v.object({
  source: custom((given) => (isIterable(given) ? undefined : 'must be iterable; await it if it is a promise')),
});

export interface HandleParts extends Omit<NamedParts, 'info'> {
  readonly writing: Writing;
  /** What every `open` and `append` sends. */
  readonly config: Omit<Part<'append'>, 'name' | 'items'>;
  /** The agent that the handle belongs to. */
  readonly owner?:
    | { readonly id: string; readonly signal: AbortSignal; keepAwake(work: Promise<unknown>): void }
    | undefined;
}

export class StreamHandle<T> implements Stream<T> {
  readonly name: string;
  readonly #parts: HandleParts;

  constructor(parts: HandleParts) {
    this.name = parts.name;
    this.#parts = parts;
  }

  async open(options?: OpenStreamOptions): Promise<StreamWriter<T>> {
    const { owner, store, config } = this.#parts;
    if (isDry(config.agentToken, options?.token)) return dryWriter();
    const [writer, work] = await this.#open(options);
    work?.watch?.(writer);
    const threw = 'The handler that opened the stream threw, and did not end it.';
    if (owner !== undefined) ifHandlerThrows(owner.id, () => writer.closeUnlessUsed(store.clock, new Error(threw)));
    return writer;
  }

  async #open(options: OpenStreamOptions | undefined): Promise<[Writer<T>, CurrentWork | undefined]> {
    const { token, graceMs, signal } = checkCall('open', openArguments, options);
    const storing = beforeEffect();
    if (storing !== undefined) await storing;
    const { store, writing, name, config, owner } = this.#parts;
    const work = options?.graceMs === undefined ? currentWork(store, token) : undefined;
    // A workflow may share a writer that has no token with the runs of other subjects.
    const caller = (owner ?? token) !== undefined && /\/.*\//s.test(name) ? currentCaller(name) : undefined;
    const { client } = store;
    const hasCaller =
      caller !== undefined &&
      (client.isKnownToSupport(workRules.streamCallers) ||
        (await client.supports(workRules.streamCallers, { signal })));
    const part = {
      name,
      graceMs,
      ...config,
      ...(token !== undefined && { token }),
      ...(work?.id && { work: work.id }),
      ...(hasCaller && { caller }),
    };
    const opening = writing.open<T>(part, firstOf(signal, owner?.signal));
    owner?.keepAwake(Promise.allSettled([opening.then(({ left }) => left)]));
    return [await opening, work];
  }

  async pipeFrom(source: AsyncIterable<T> | Iterable<T>, options?: OpenStreamOptions): Promise<void> {
    checked(sourceArgument, { source });
    if (isDry(this.#parts.config.agentToken, options?.token)) return void (await Array.fromAsync(source, () => 0));
    const [writer, work] = await this.#open(options);
    work?.watch?.(writer);
    const isRetried = options?.token === undefined ? work?.isRetried : mayBeRetried;
    await writer.pipe(source, (error) => isRetried?.(error) === true);
  }

  async append(value: T, options?: AppendOptions): Promise<string> {
    // `map` and `forEach` pass an index here.
    const {
      subject,
      hasBegun = isInRunOf(subject),
      isForAll,
    } = typeof options === 'object' ? checkCall('append', appendArguments, options) : noOptions;
    const { store, writing, name, config, owner } = this.#parts;
    if (isDry(config.agentToken)) return formatOffset({ id: '0-0', position: 0, stamp: undefined });
    const held = heldCopyOf(value);
    if (held !== undefined) return this.append(await held, options);
    owner?.signal.throwIfAborted();
    const current = owner && !isForAll ? currentCaller(name) : undefined;
    const isNamed = current !== undefined && store.client.isKnownToSupport(workRules.streamCallers);
    // An erasure finds the item by its subject, so the item names no other.
    const caller: Caller | undefined = isNamed ? [subject ?? current[0], current[1]] : undefined;
    if (subject !== undefined && !hasBegun)
      return writing.append({ name, ...config, subject }, value, undefined, caller);
    return writing.append({ name, ...config }, value, subject ?? (owner && currentSubject()), caller);
  }

  read(options?: ReadStreamOptions): AsyncIterable<StreamEntry<T>> {
    const given = checkCall('read', readArguments, options);
    return closable(given.signal, (over) => this.#entries(given, over));
  }

  items(options?: ReadStreamOptions): AsyncIterable<StreamItem<T>> {
    const given = checkCall('items', readArguments, options);
    return closable(given.signal, (over) => this.#items(given, over));
  }

  async info(given?: OrderingOptions & Viewer): Promise<StreamInfo | undefined> {
    const { shows, ...options } = checkCall('info', infoArguments, given);
    const { client, fillNotes } = this.#parts.store;
    const answer = await client.query({ kind: 'streams.info', name: this.name }, options);
    const found = parseReply(foundStream, accepted(answer));
    fillNotes?.note({ ...readersCap, of: this.name, used: found?.readers.length ?? 0 });
    if (found === undefined || !isShown(found, shows)) return undefined;
    const readers = found.readers.map(({ name, position, stamp, at }) => ({
      name,
      offset: formatOffset({ id: found.id, position, stamp }),
      lag: found.last - position,
      missed: Math.max(0, found.removed - position),
      at,
    }));
    return { ...statusOf(found), readers };
  }

  async deleteReader(name: string, options?: OrderingOptions): Promise<boolean> {
    checkCall('deleteReader', readerArguments, options, { name });
    return this.#delete({ kind: 'streams.deleteReader', reader: name }, options);
  }

  async delete(options?: OrderingOptions): Promise<boolean> {
    checkCall('delete', orderingArguments, options);
    return this.#delete({ kind: 'streams.delete' }, options);
  }

  async #delete(command: { kind: string; reader?: string }, options: OrderingOptions | undefined): Promise<boolean> {
    const { client, fillNotes } = this.#parts.store;
    if (isDry(this.#parts.config.agentToken)) return false;
    const existed = parseReply(v.boolean(), accepted(await client.repeat({ ...command, name: this.name }, options)));
    // The next named reader counts them again.
    if (existed) fillNotes?.note({ ...readersCap, of: this.name, used: 0 });
    return existed;
  }

  async *#entries(options: ReadStreamOptions, over: AbortSignal): AsyncGenerator<StreamEntry<T>, void> {
    let isEndless = options.as !== undefined;
    try {
      if (options.as !== undefined) {
        yield* readAs<T>({ ...this.#parts, info: (within) => this.info(within) }, options.as, options, over);
        return;
      }
      using reading = new Reading<T>(this.#parts, options, over);
      if ((await reading.begin()) === undefined) return;
      isEndless = reading.cursor.found?.isTopic === true;
      for (let entry = await reading.next(); entry !== undefined; entry = await reading.next()) yield entry;
    } catch (error) {
      // A worker's loop ends with its mesh. Any other must not look as if it had seen the whole stream.
      const isOver = isEndless && options.live !== false && isQuorateError(error, 'STOPPED');
      if (!over.aborted && !isOver) throw error;
    }
  }

  async *#items(options: ReadStreamOptions, over: AbortSignal): AsyncGenerator<StreamItem<T>, void> {
    let hasItems = options.after !== undefined || options.as !== undefined;
    for await (const entry of this.#entries(options, over)) {
      if (entry.type === 'restart' && hasItems) throw restarted(this.name, entry.offset);
      if (entry.type !== 'item') continue;
      hasItems = true;
      yield entry;
    }
  }
}

const limitIn = (stored: number | undefined): number | undefined =>
  stored === unlimited ? Number.POSITIVE_INFINITY : stored;

export function statusOf(shown: Shown): StreamStatus {
  const { name, id, state, items, bytes, restarts, createdAt, changedAt } = shown;
  return {
    name,
    state,
    items,
    bytes,
    restarts,
    firstOffset: formatOffset({ id, position: shown.removed, stamp: shown.removedStamp }),
    lastOffset: formatOffset({ id, position: shown.last, stamp: shown.lastStamp }),
    createdAt,
    changedAt,
    keepMs: limitIn(shown.keepMs),
    keepBytes: limitIn(shown.keepBytes),
    error: errorIn(shown.error),
  };
}
