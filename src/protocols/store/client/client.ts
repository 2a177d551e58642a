/**
 * The client of the ordered state: deadlines, retries, cancellation, and rereading after missed events.
 *
 * A client speaks no format before `clientFormat`, so calls wait until the group has reached it. A group does so just
 * after it is founded, or restarted with the data of an earlier release. Formats never go back, so one read is enough.
 */

import type * as v from 'valibot';
import { ignorePromise } from '../../../base/catching.ts';
import { decodePayload, encodePayload } from '../../../base/encoding/codec.ts';
import { referenceIn } from '../../../base/encoding/value-reference.ts';
import { isQuorateError, QuorateError, stopped } from '../../../base/errors.ts';
import type { Fill } from '../../../base/reporting/caps.ts';
import { beforeEffect, runScope } from '../../../base/run-scope.ts';
import { Backoff, backoffDelay } from '../../../base/runtime/backoff.ts';
import { type Clock, pause, type Rng } from '../../../base/runtime/clock.ts';
import { untilAborted } from '../../../base/runtime/waiting.ts';
import type { Value } from '../../../base/value.ts';
import { type Certificate, requireComplete } from '../certificates/certificate.ts';
import type { GroupTrust, LocalTrust } from '../certificates/verify.ts';
import type { Answer } from '../machine/context.ts';
import { clientFormat, newestFormat, type Rule } from '../machine/formats.ts';
import { maxCommandBytes, maxQueryBytes } from '../machine/limits.ts';
import type { OrderingOptions, ReadOptions } from '../options.ts';
import { answerIn, decodeStored, parseReply, unwrap } from './answers.ts';
import type { TopicListener } from './keyed-waits.ts';
import type { CommandOptions, Ordering, Reads, RetryOptions, Sent, SubmitOptions } from './ordering.ts';
import { ValueLoader } from './value-loader.ts';
import { ValueSender } from './value-sender.ts';
import { type Follow, type Following, type Wait, type Watch, Watcher } from './watcher.ts';

export type { Following, RetryOptions, Sent };

const retryable: ReadonlySet<string> = new Set([
  'NO_QUORUM',
  'NO_VALIDATORS',
  'UNKNOWN_OUTCOME',
  'REJECTED',
  'ARCHIVE_UNAVAILABLE',
]);

/** Returns true for an ordering error that a retry may overcome. */
export const isRetryable = (error: unknown): boolean => error instanceof QuorateError && retryable.has(error.code);

/** Returns true for an error that background work need not report: validators are unavailable, or the mesh stops. */
export const isExpected = (error: unknown): boolean => isRetryable(error) || isQuorateError(error, 'STOPPED');

const firstPauseMs = 50;
const longestPauseMs = 1_000;
/** Calls whose timeouts end within the same span of this length share one read of the format. */
const shareMs = 50;
const firstFormatPauseMs = 5;
const longestFormatPauseMs = 500;

export interface ClientParts {
  readonly ordering: Ordering;
  /** Default: `ordering`. */
  readonly reads?: Reads;
  readonly clock: Clock;
  readonly rng: Rng;
  /** The default timeout of one attempt, in milliseconds. */
  readonly timeoutMs: number;
  /** Throws if it is certain that no validator would answer now. Called only for calls without a timeout. */
  readonly checkReach?: (() => void) | undefined;
  /** Without a group, the state is that of this process, and no call waits. */
  readonly group?: CalledGroup | undefined;
}

interface CalledGroup {
  /** Stands for the group which calls reach now. It is undefined while they would wait for one. */
  readonly currentClient: object | undefined;
  /** Rejects if the group takes no command, whatever its format. */
  requireWritable(options?: OrderingOptions): Promise<void>;
}

export class CommandClient {
  /** The number of commands that have been answered. */
  answered = 0;
  readonly #parts: ClientParts;
  readonly #reads: Reads;
  readonly #sender: ValueSender;
  readonly #loader: ValueLoader;
  readonly #watcher: Watcher;
  readonly #latencyListeners = new Set<(ms: number) => void>();
  /** The newest format that each group is known to have reached. */
  readonly #formats = new WeakMap<object, number>();
  /** The reads of the format that are in progress, by the span in which they time out. */
  readonly #formatReads = new Map<number, Promise<void>>();
  /** The calls that wait for `clientFormat`, oldest first. */
  readonly #heldCalls = new Set<() => void>();
  /** When `isKnownToSupport` last asked the group. */
  #askedAt = Number.NEGATIVE_INFINITY;
  #replica: CommandClient | undefined;
  #hasStopped = false;

  constructor(parts: ClientParts) {
    this.#parts = parts;
    this.#reads = parts.reads ?? parts.ordering;
    this.#sender = new ValueSender({
      ...parts,
      repeat: (command, options) => this.#repeat(command, options),
    });
    this.#loader = new ValueLoader({ ...parts, query: (query, options) => this.query(query, options) });
    this.#watcher = new Watcher({
      clock: parts.clock,
      isExpected,
      subscribe: (topic, listener) => this.subscribe(topic, listener),
    });
  }

  /**
   * A client whose queries, watches and large values need no quorum, because they come from this node's own replica.
   * They may be behind the group, but never go back. Only `consistency: 'linearizable'` asks a quorum.
   */
  get replica(): CommandClient {
    const reads = this.#parts.ordering.replica;
    if (reads === undefined || reads === this.#reads || this.#hasStopped) return this;
    this.#replica ??= new CommandClient({ ...this.#parts, reads, checkReach: undefined });
    return this.#replica;
  }

  /** Like `hasQuorum` of the status, at a small part of its cost. */
  hasQuorum(): boolean {
    return this.#parts.ordering.hasQuorum?.() ?? true;
  }

  /** Ends all waits and watches with `STOPPED`. They would otherwise notice only at their next read. */
  stop(): void {
    this.#hasStopped = true;
    this.#sender.stop();
    this.#loader.stop();
    this.#watcher.stop();
    this.#replica?.stop();
  }

  /** Throws `STOPPED` after `stop`. */
  assertRunning(): void {
    if (this.#hasStopped) throw stopped();
  }

  /** Reports each answered command's latency in milliseconds, until unsubscribed. The listener must not throw. */
  onLatency(listener: (ms: number) => void): () => void {
    this.#latencyListeners.add(listener);
    return () => void this.#latencyListeners.delete(listener);
  }

  /** As in `Ordering`. */
  fills(): readonly Fill[] {
    return this.#parts.ordering.fills?.() ?? [];
  }

  /** Throws if this node knows that it cannot reach the validators. */
  requireReach(): void {
    this.#parts.checkReach?.();
  }

  /** Returns a call's timeout in milliseconds. For a call without one, throws if no validator is reachable. */
  timeoutOf(timeoutMs: number | undefined): number {
    if (timeoutMs === undefined) this.requireReach();
    return timeoutMs ?? this.#parts.timeoutMs;
  }

  /**
   * Sends a command once, and returns the machine's answer, refusals included. Rejects as `Ordering.submit` does. Each
   * `Uint8Array` above `maxValueBytes` is uploaded first; the timeout then counts from the last progress.
   */
  submit(command: Sent, options?: SubmitOptions): Promise<Answer> {
    const storing = beforeEffect();
    if (storing !== undefined) return storing.then(() => this.submit(command, options));
    if (!this.#sender.isNeededFor(command, options)) return this.#order(command, options);
    return this.#send(command, options ?? {}, (small) => this.#order(small, options));
  }

  async #send(command: Sent, options: RetryOptions, order: (command: Sent) => Promise<Answer>): Promise<Answer> {
    return this.#sender.send(command, options, options.withinMs ?? this.timeoutOf(options.timeoutMs), order);
  }

  async #order(command: Sent, options: CommandOptions | undefined): Promise<Answer> {
    this.timeoutOf(options?.timeoutMs);
    const { leaps } = this.#parts.clock;
    if (!options?.isRenewal) leaps?.noteWork();
    const aheadMs = options?.isRenewal ? leaps?.aheadMs : undefined;
    const began = this.#parts.clock.now();
    const bytes = encodePayload(aheadMs === undefined ? command : { ...command, aheadMs }, maxCommandBytes);
    const { ordering } = this.#parts;
    const within = this.#mustWait(command) ? await this.#waitForFormat('command', options) : options;
    let answer = decodeAnswer(await ordering.submit(bytes, within));
    if (this.#mayBeTooNew(answer)) {
      await this.#requireNewest(command, within);
      answer = decodeAnswer(await ordering.submit(bytes, within));
    }
    this.answered += 1;
    const ms = this.#parts.clock.now() - began;
    for (const listener of this.#latencyListeners) listener(ms);
    return answer;
  }

  /** Like `submit`, but for an idempotent command: resends it until it is answered or the time is up. */
  repeat(command: Sent, options?: RetryOptions): Promise<Answer> {
    const storing = beforeEffect();
    if (storing !== undefined) return storing.then(() => this.repeat(command, options));
    if (!this.#sender.isNeededFor(command, options)) return this.#repeat(command, options);
    return this.#send(command, options ?? {}, (small) => this.#repeat(small, options));
  }

  #repeat(command: Sent, options: RetryOptions | undefined): Promise<Answer> {
    return this.retry((within) => this.#order(command, within), options);
  }

  /**
   * Runs `attempt` until it succeeds, fails with an error that is not retryable, or runs out of time. When the time is
   * up, rejects with the last error, or with `UNKNOWN_OUTCOME` if any attempt ended that way and so may have run.
   */
  async retry<T>(attempt: (options: OrderingOptions) => Promise<T>, options: RetryOptions = {}): Promise<T> {
    const { signal, retryUnsent = false } = options;
    const isBounded = options.withinMs !== undefined;
    const timeoutMs = isBounded ? (options.timeoutMs ?? this.#parts.timeoutMs) : this.timeoutOf(options.timeoutMs);
    const { withinMs = timeoutMs } = options;
    const { clock, rng } = this.#parts;
    const until = clock.now() + withinMs;
    let backoff: Backoff | undefined;
    let unknown: unknown;
    for (let leftMs = withinMs; ; leftMs = until - clock.now()) {
      signal?.throwIfAborted();
      try {
        return await attempt({ signal, timeoutMs: Math.min(timeoutMs, Math.max(1, leftMs)) });
      } catch (error) {
        if (!isRetryable(error) || (options.needsArchive && isQuorateError(error, 'ARCHIVE_UNAVAILABLE'))) throw error;
        signal?.throwIfAborted();
        if (isQuorateError(error, 'UNKNOWN_OUTCOME')) unknown = error;
        backoff ??= new Backoff(rng, firstPauseMs, longestPauseMs);
        const pauseMs = backoff.next();
        const goesOn = retryUnsent || unknown !== undefined;
        if (!goesOn || clock.now() + pauseMs >= until) throw unknown ?? error;
        await pause(clock, pauseMs, signal);
      }
    }
  }

  /** Returns the answer to a query, refusals included. Rejects as `Ordering.query` does. */
  async query(query: Sent, options?: ReadOptions): Promise<Answer> {
    const storing = runScope.getStore()?.tenure.beforeRead();
    if (storing !== undefined) await storing;
    this.timeoutOf(options?.timeoutMs);
    const within = this.#mustWait(query) ? await this.#waitForFormat('query', options) : options;
    const answer = await this.#ask(query, within);
    // A replica that is catching up may not have reached the format of its group.
    if (isMalformed(answer) && within?.consistency === 'local')
      return this.query(query, { ...within, consistency: 'linearizable' });
    if (!this.#mayBeTooNew(answer)) return answer;
    await this.#requireNewest(query, within);
    return this.#ask(query, within);
  }

  /** Returns true if the group is in this format or a later one. Only a true answer is remembered. Rejects like `query`. */
  async hasFormat(format: number, options: ReadOptions = {}): Promise<boolean> {
    if (this.#knownFormat >= format) return true;
    const answer = await this.#ask({ kind: 'storage.ready', format }, options);
    if (!answer.ok) return false;
    const reached = typeof answer.value === 'number' ? answer.value : format;
    const group = this.#group;
    if (group !== undefined) this.#formats.set(group, Math.max(this.#knownFormat, reached));
    return true;
  }

  /** Resolves once the group has answered in `clientFormat`, at once if it has done so before. Rejects like `query`. */
  async ready(options?: ReadOptions): Promise<void> {
    if (this.#mustWait({ kind: 'storage.ready' })) await this.#waitForFormat('query', options);
  }

  /**
   * Returns true if all validators have the rule. Until they do, each call costs a read. Rejects like `query`. A running
   * group has all rules up to `clientFormat`, so only a reader of stored states asks for those.
   */
  async supports(rule: Rule, options?: ReadOptions): Promise<boolean> {
    const within = this.#mustWait({ kind: 'storage.ready' }) ? await this.#waitForFormat('query', options) : options;
    return this.hasFormat(rule, within);
  }

  /** Like `supports`, from memory. It is false before this client's first request, and for a moment after an upgrade. */
  isKnownToSupport(rule: Rule): boolean {
    if (this.#parts.group === undefined || this.#knownFormat >= rule) return true;
    const now = this.#parts.clock.now();
    if (now - this.#askedAt >= longestFormatPauseMs) {
      this.#askedAt = now;
      ignorePromise(this.supports(rule, { consistency: 'local' }));
    }
    return false;
  }

  async #ask(query: Sent, options?: ReadOptions): Promise<Answer> {
    return decodeAnswer(await this.#reads.query(encodePayload(query, maxQueryBytes), options));
  }

  /**
   * Returns the encoded value that `stored` holds or refers to. Rejects with `NOT_FOUND` if the value was released
   * meanwhile: read its row again. The timeout counts from the last progress.
   */
  async load(stored: Uint8Array, options?: OrderingOptions): Promise<Uint8Array> {
    const reference = referenceIn(stored);
    if (reference === undefined) return stored;
    return this.#loader.load(reference, options?.timeoutMs ?? this.#parts.timeoutMs, options?.signal);
  }

  /** Loads and decodes a stored value. The type `V` is not checked. */
  async loadValue<V>(stored: Uint8Array, options?: OrderingOptions): Promise<V> {
    return decodeStored<V>(await this.load(stored, options));
  }

  /** Reads a list page by page, and throws refusals. `next` returns the next cursor, or undefined at the end. */
  async *pages<S extends v.GenericSchema>(
    query: Sent,
    schema: S,
    next: (page: v.InferOutput<S>) => Value,
    options?: ReadOptions,
  ): AsyncGenerator<v.InferOutput<S>, void> {
    let after: Value;
    do {
      const where = after === undefined ? query : { ...query, after };
      const page = parseReply(schema, unwrap(await this.query(where, options)));
      yield page;
      after = next(page);
    } while (after !== undefined);
  }

  /**
   * Reads those pages of a list, sorted by name, that may hold names starting with `prefix`. The first and the last may
   * also hold others. Each page names its last entry in `next`, unless the list ends there.
   */
  pagesWithin<S extends v.GenericSchema<unknown, { readonly next?: string | undefined }>>(
    prefix: string,
    query: Sent,
    schema: S,
    options?: ReadOptions,
  ): AsyncGenerator<v.InferOutput<S>, void> {
    // A page starts after its cursor, and the prefix itself may be a name.
    const after = prefix.slice(0, -1);
    const isBeyond = (name: string): boolean => name > prefix && !name.startsWith(prefix);
    const cursor = ({ next }: v.InferOutput<S>): Value => (next === undefined || isBeyond(next) ? undefined : next);
    return this.pages(after === '' ? query : { ...query, after }, schema, cursor, options);
  }

  trust(): GroupTrust | LocalTrust {
    return this.#parts.ordering.trust();
  }

  /** Returns a certificate that verifies from the founders. Its size grows with each change of validators. */
  async certify(query: Sent, options?: OrderingOptions): Promise<Certificate> {
    return requireComplete(await this.complete(await this.certifyForMembers(query, options), options));
  }

  /** Adds the succession to a certificate of `certifyForMembers`, as far as the validators have it. */
  async complete(certificate: Certificate, options?: OrderingOptions): Promise<Certificate> {
    return this.#parts.ordering.complete?.(certificate, options) ?? certificate;
  }

  /** Returns a certificate that may lack its succession, because members know the validators. */
  certifyForMembers(query: Sent, options?: OrderingOptions): Promise<Certificate> {
    return this.#parts.ordering.certify(encodePayload(query, maxCommandBytes), options);
  }

  subscribe(topic: string, subscriber: TopicListener): () => void {
    return this.#reads.subscribe(topic, (bytes) => {
      const decoded = bytes && decodePayload(bytes);
      if (decoded?.ok) subscriber.onEvent(decoded.value);
      else subscriber.onGap();
    });
  }

  /** Follows the state: reads it now, after each event or gap, and periodically. Reads never overlap. */
  follow(follow: Follow): Following {
    return this.#watcher.follow(follow);
  }

  /** Waits until a read or an event yields the awaited value. */
  until<T>(wait: Wait<T>): Promise<T> {
    return this.#watcher.until(wait);
  }

  /** Yields the current state, then each new one. A slow reader skips to the newest. */
  watch<T>(watch: Watch<T>): AsyncGenerator<T, void> {
    return this.#watcher.watch(watch);
  }

  /** Returns true if this request must wait until the group has reached `clientFormat`. */
  #mustWait(request: Sent): boolean {
    return this.#parts.group !== undefined && this.#knownFormat < clientFormat && !suitsAnyFormat(request);
  }

  /** Waits for `clientFormat`, and returns the options with the remaining timeout. Calls resume in their order. */
  async #waitForFormat<Options extends OrderingOptions>(
    sort: 'command' | 'query',
    options?: Options,
  ): Promise<Options & OrderingOptions> {
    const { clock } = this.#parts;
    options?.signal?.throwIfAborted();
    const until = clock.now() + (options?.timeoutMs ?? this.#parts.timeoutMs);
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    this.#heldCalls.add(resolve);
    // A group that gives way may have no validator left to answer the read, whose timeout would hide the reason.
    if (sort === 'command') this.#parts.group?.requireWritable(options).catch(reject);
    this.#sharedFormatRead(until).catch(reject);
    try {
      await untilAborted(promise, options?.signal);
    } finally {
      this.#heldCalls.delete(resolve);
    }
    return { ...(options as Options), timeoutMs: Math.max(1, until - clock.now()) };
  }

  /** Returns true if the request may have been refused only because the group's format is too old for it. */
  #mayBeTooNew(answer: Answer): boolean {
    return isMalformed(answer) && this.#knownFormat < newestFormat;
  }

  /** Throws `WRONG_VERSION` unless the group has the newest format by now. */
  async #requireNewest({ kind }: Sent, options?: OrderingOptions): Promise<void> {
    if (await this.hasFormat(newestFormat, options)) return;
    throw new QuorateError(
      'WRONG_VERSION',
      `The validators cannot do this yet (${kind}): what is new in this release needs every validator to run it. Nothing was changed. Upgrade and start the remaining validators; 'quorate doctor' names them.`,
      { kind, reason: 'not-upgraded' },
    );
  }

  get #group(): object | undefined {
    return this.#parts.group === undefined ? this : this.#parts.group.currentClient;
  }

  get #knownFormat(): number {
    const group = this.#group;
    return (group && this.#formats.get(group)) ?? 0;
  }

  #sharedFormatRead(until: number): Promise<void> {
    const key = Math.floor(until / shareMs);
    const read = this.#formatReads.get(key) ?? this.#readFormat(until).finally(() => this.#formatReads.delete(key));
    this.#formatReads.set(key, read);
    return read;
  }

  /** Polls the format. The first read is local and needs no quorum, so it fails only where every call would. */
  async #readFormat(until: number): Promise<void> {
    const { clock } = this.#parts;
    const leftMs = (): number => Math.max(1, Math.round(until - clock.now()));
    let consistency: ReadOptions['consistency'] = 'local';
    for (let retries = 0; !(await this.hasFormat(clientFormat, { consistency, timeoutMs: leftMs() })); retries++) {
      const pauseMs = backoffDelay(retries, firstFormatPauseMs, longestFormatPauseMs);
      if (this.#heldCalls.size === 0) return;
      if (leftMs() <= 2 * pauseMs) throw notConverted();
      await pause(clock, pauseMs);
      consistency = 'linearizable';
    }
    for (const resolve of this.#heldCalls) resolve();
  }
}

function decodeAnswer(bytes: Uint8Array): Answer {
  const decoded = decodePayload(bytes);
  return answerIn(decoded.ok ? decoded.value : undefined);
}

const isMalformed = (answer: Answer): boolean => !answer.ok && answer.data['reason'] === 'malformed';

/** Returns true for the requests that move a group to a later format. Every format answers them alike. */
const suitsAnyFormat = ({ kind }: Sent): boolean => kind === 'tick' || kind === 'lost' || kind.startsWith('machines.');

/** This error has the code of any other lack of validators, so background work goes on trying. */
const notConverted = (): QuorateError =>
  new QuorateError(
    'NO_QUORUM',
    "The validators have not converted their state to the format of this release yet: each must run it once. Nothing was changed. Upgrade and start the remaining validators, or remove those that are gone; 'quorate doctor' names them.",
    { reason: 'not-converted' },
  );

export const isNotConverted = (error: unknown): boolean =>
  isQuorateError(error) && error.data['reason'] === 'not-converted';
