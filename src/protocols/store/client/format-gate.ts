/**
 * What a client knows of the format of its group's state. Clients speak no format before `clientFormat`. So calls wait
 * until the group has it, which it does a moment after it was founded, or restarted with the data of an earlier release.
 *
 * That costs one read for each group that the node follows, since a group's format never goes back.
 */
import { isQuorateError, QuorateError } from '../../../base/errors.ts';
import { type Clock, pause } from '../../../base/runtime/clock.ts';
import { untilAborted } from '../../../base/runtime/waiting.ts';
import type { Answer } from '../machine/context.ts';
import { clientFormat, newestFormat } from '../machine/formats.ts';
import type { OrderingOptions, ReadOptions } from '../options.ts';
import type { Sent } from './ordering.ts';

/** Calls whose time ends within one such span share their reads, in milliseconds. */
const shareMs = 50;
const longestPauseMs = 500;

export interface FormatGateParts {
  readonly clock: Clock;
  /** The default timeout, in milliseconds. */
  readonly timeoutMs: number;
  /**
   * Returns an object that stands for the group which calls reach now, or undefined while they would wait for one.
   * Without it, the state is that of this process, and no call waits.
   */
  readonly group?: (() => object | undefined) | undefined;
  /** Rejects if the group takes no command, whatever its format. */
  readonly requireWritable?: ((options?: OrderingOptions) => Promise<void>) | undefined;
  readonly ask: (query: Sent, options: ReadOptions) => Promise<Answer>;
}

/** Validators move their group to a later format with these, and every format answers them alike. */
const suitsAnyFormat = ({ kind }: Sent): boolean => kind === 'tick' || kind === 'lost' || kind.startsWith('machines.');

export class FormatGate {
  readonly #parts: FormatGateParts;
  /** The newest format that each group is known to have reached. */
  readonly #reached = new WeakMap<object, number>();
  /** The reads in progress, by the end of their time. */
  readonly #reads = new Map<number, Promise<void>>();
  /** The calls that wait, oldest first. */
  readonly #waiting = new Set<() => void>();

  constructor(parts: FormatGateParts) {
    this.#parts = parts;
  }

  /** Returns true if this request must `wait` before it is sent. */
  holds(request: Sent): boolean {
    return this.#parts.group !== undefined && this.#known < clientFormat && !suitsAnyFormat(request);
  }

  /** Resolves with what is left of the time. Calls go on in the order in which they came. Rejects like a read. */
  async wait<Options extends OrderingOptions>(
    sort: 'command' | 'query',
    options?: Options,
  ): Promise<Options & OrderingOptions> {
    const { clock } = this.#parts;
    options?.signal?.throwIfAborted();
    const until = clock.now() + (options?.timeoutMs ?? this.#parts.timeoutMs);
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    this.#waiting.add(resolve);
    // A group that gives way may have no validator left to answer the read, whose timeout would hide the reason.
    if (sort === 'command') this.#parts.requireWritable?.(options).catch(reject);
    this.#sharedRead(until).catch(reject);
    try {
      await untilAborted(promise, options?.signal);
    } finally {
      this.#waiting.delete(resolve);
    }
    return { ...(options as Options), timeoutMs: Math.max(1, until - clock.now()) };
  }

  async hasFormat(format: number, options: ReadOptions = {}): Promise<boolean> {
    if (this.#known >= format) return true;
    const { ok } = await this.#parts.ask({ kind: 'storage.ready', format }, options);
    const group = this.#group;
    if (ok && group !== undefined) this.#reached.set(group, Math.max(this.#known, format));
    return ok;
  }

  /** Returns true for the refusal of a request that only a later format may know. It has changed nothing. */
  mayBeTooNew(answer: Answer): boolean {
    return !answer.ok && answer.data['reason'] === 'malformed' && this.#known < newestFormat;
  }

  /** Throws `WRONG_VERSION` for a request that `mayBeTooNew`, unless the group has the newest format by now. */
  async requireNewest({ kind }: Sent, options?: OrderingOptions): Promise<void> {
    if (await this.hasFormat(newestFormat, options)) return;
    throw new QuorateError(
      'WRONG_VERSION',
      `The validators cannot do this yet (${kind}): what is new in this release needs every validator to run it. Nothing was changed. Upgrade and start the remaining validators; 'quorate doctor' names them.`,
      { kind, reason: 'not-upgraded' },
    );
  }

  get #group(): object | undefined {
    return this.#parts.group === undefined ? this : this.#parts.group();
  }

  get #known(): number {
    const group = this.#group;
    return (group && this.#reached.get(group)) ?? 0;
  }

  #sharedRead(until: number): Promise<void> {
    const key = Math.floor(until / shareMs);
    const read = this.#reads.get(key) ?? this.#read(until).finally(() => this.#reads.delete(key));
    this.#reads.set(key, read);
    return read;
  }

  /** The first read is local: it needs no quorum, so it fails only where every call would. */
  async #read(until: number): Promise<void> {
    const { clock } = this.#parts;
    const leftMs = (): number => Math.max(1, Math.round(until - clock.now()));
    let consistency: ReadOptions['consistency'] = 'local';
    for (let pauseMs = 5; !(await this.hasFormat(clientFormat, { consistency, timeoutMs: leftMs() })); ) {
      if (this.#waiting.size === 0) return;
      if (leftMs() <= 2 * pauseMs) throw notConverted();
      await pause(clock, pauseMs);
      [consistency, pauseMs] = ['linearizable', Math.min(2 * pauseMs, longestPauseMs)];
    }
    for (const resolve of this.#waiting) resolve();
  }
}

/** It has the code of any other lack of validators, so background work goes on trying. */
const notConverted = (): QuorateError =>
  new QuorateError(
    'NO_QUORUM',
    "The validators have not converted their state to the format of this release yet: each must run it once. Nothing was changed. Upgrade and start the remaining validators, or remove those that are gone; 'quorate doctor' names them.",
    { reason: 'not-converted' },
  );

export const isNotConverted = (error: unknown): boolean =>
  isQuorateError(error) && error.data['reason'] === 'not-converted';
