/**
 * Sends commands that have large values: reserves and uploads each value, and then orders the command with references.
 *
 * Other commands overtake an upload, except those of the same lane. Uploads of one lane run side by side, and only
 * their commands wait for each other.
 */

import { ignorePromise } from '../../../base/catching.ts';
import { digests, encodeReference, storedApart, type ValueReference } from '../../../base/encoding/value-reference.ts';
import { isQuorateError, QuorateError, stopped } from '../../../base/errors.ts';
import type { Clock } from '../../../base/runtime/clock.ts';
import { inSlices, type Sliced } from '../../../base/runtime/slices.ts';
import { firstOf } from '../../../base/runtime/waiting.ts';
import { attributionOfUpload } from '../machine/attribution.ts';
import type { Answer } from '../machine/context.ts';
import { maxCommandBytes, maxValueBytes } from '../machine/limits.ts';
import { reservationMs } from '../machine/values-reducer.ts';
import { keyOf, maxUploads } from '../values/carrier.ts';
import { type CutValue, cut, storedCuts } from '../values/chunk-tree.ts';
import type { Ordering, RetryOptions, Sent, SubmitOptions } from './ordering.ts';
import { type Transfer, type TransferOptions, Transfers } from './transfers.ts';

/** A slow upload renews its reservation this often, in milliseconds. */
const renewMs = reservationMs / 10;
/** A reservation ends early only if another command of this node has the same value. */
const maxAttempts = 10;
/** Upper bounds of an encoded reference, and of the head of any other item. */
const referenceBytes = 80;
const headBytes = 9;

export interface SenderParts {
  readonly ordering: Pick<Ordering, 'values'>;
  readonly clock: Clock;
  /** Sends a command without large values until it is answered. */
  readonly repeat: (command: Sent, options: RetryOptions) => Promise<Answer>;
}

/** One call of `send`. */
interface Sending {
  readonly command: Sent;
  readonly options: RetryOptions;
  readonly limits: TransferOptions;
  readonly cuts: Map<Uint8Array, CutValue>;
  /** True if a reservation may have ended: another command has had one of these values. */
  isShared: boolean;
}

export class ValueSender {
  readonly #parts: SenderParts;
  readonly #transfers: Transfers;
  /** Each lane with an upload has a promise, which resolves when a further command may be sent. */
  readonly #lanes = new Map<string, Promise<unknown>>();
  /** The calls in progress, by the value that they upload. Calls with the same value share one reservation. */
  readonly #users = new Map<string, Set<Sending>>();

  constructor(parts: SenderParts) {
    this.#parts = parts;
    this.#transfers = new Transfers(parts.clock, maxUploads);
  }

  /** Returns false if the command can be ordered at once, as it is. */
  isNeededFor(command: Sent, options: SubmitOptions | undefined): boolean {
    const lane = options?.lane;
    return (lane !== undefined && this.#lanes.has(lane)) || hasLarge(command, inlineBytesOf(command, options));
  }

  /** `stallMs` is the longest time without progress. A refused reservation is returned as the command's answer. */
  async send(
    command: Sent,
    options: RetryOptions,
    stallMs: number,
    order: (command: Sent) => Promise<Answer>,
  ): Promise<Answer> {
    const failed = new AbortController();
    const limits = { stallMs, signal: firstOf(failed.signal, options.signal), stalled: () => notStored(stallMs) };
    const sending: Sending = { command, options, limits, cuts: new Map(), isShared: false };
    const { before, pass } = this.#enterLane(options.lane);
    const values = new Set<Uint8Array>();
    const inlineBytes = inlineBytesOf(command, options);
    replaced(command, inlineBytes, (value) => values.add(value));
    let answer: Answer | undefined;
    try {
      for (let attempt = 1; ; attempt++) {
        const [began, { epoch }] = [this.#parts.clock.now(), this.#parts.ordering.values];
        answer = await this.#storeAll(values, sending);
        if (answer !== undefined) return answer;
        if (before !== undefined) await this.#transfers.behind(before, limits);
        const ordered = order(replaced(command, inlineBytes, (value) => referenceOf(value, sending)) as Sent);
        // A command that may have to be sent again must not be overtaken.
        if (!sending.isShared && this.#parts.clock.now() < began + reservationMs / 2) pass();
        answer = await ordered;
        this.#transfers.onProgress();
        if (answer.ok && epoch !== this.#parts.ordering.values.epoch) await this.#storeAgain(values, sending);
        if (answer.ok || answer.data['reason'] !== 'value-expired' || attempt === maxAttempts) return answer;
      }
    } finally {
      failed.abort();
      pass();
      this.#leave(sending, answer?.ok === true);
    }
  }

  stop(): void {
    this.#transfers.stop(stopped());
  }

  #enterLane(lane: string | undefined): { readonly before?: Promise<unknown> | undefined; pass(): void } {
    if (lane === undefined) return { pass: () => {} };
    const before = this.#lanes.get(lane);
    const { promise, resolve } = Promise.withResolvers<void>();
    const last = Promise.all([before, promise]).then(() => {
      if (this.#lanes.get(lane) === last) this.#lanes.delete(lane);
    });
    this.#lanes.set(lane, last);
    return { before, pass: resolve };
  }

  /** Reserves and uploads the values. Returns the first refusal, if any. */
  #storeAll(values: ReadonlySet<Uint8Array>, sending: Sending): Promise<Answer | undefined> {
    return new Promise((resolve, reject) => {
      const all = [...values].map(async (value) => {
        const refusal = await this.#transfers.run(1, sending.limits, (run) => this.#store(value, sending, run));
        if (refusal !== undefined) resolve(refusal);
      });
      Promise.all(all).then(() => resolve(undefined), reject);
    });
  }

  /** Validators that took over between the upload and the command copied only the values that were in use then. */
  async #storeAgain(values: ReadonlySet<Uint8Array>, sending: Sending): Promise<void> {
    try {
      await this.#storeAll(values, sending);
    } catch (cause) {
      if (!isQuorateError(cause, 'NO_QUORUM')) throw cause;
      const message =
        'The command has run, but the validators changed meanwhile, and the new ones have not confirmed that they have its value.';
      throw new QuorateError('UNKNOWN_OUTCOME', message, {}, { cause });
    } finally {
      for (const { reference } of sending.cuts.values()) this.#release(reference, sending);
    }
  }

  async #store(bytes: Uint8Array, sending: Sending, { signal, onProgress }: Transfer): Promise<Answer | undefined> {
    const { ordering, clock } = this.#parts;
    const value =
      sending.cuts.get(bytes) ??
      storedCuts.get(bytes) ??
      (await inSlices(this.#parts.clock, reporting(cut(bytes), onProgress), signal));
    signal.throwIfAborted();
    sending.cuts.set(bytes, value);
    this.#join(value.reference, sending);
    const reserving = this.#reserve(value.reference, sending, signal);
    const reserved = reserving.then(({ ok }) => {
      onProgress();
      return ok;
    });
    let reservedAt = clock.now();
    const renewAfter = (ms: number): void => {
      if (clock.now() < reservedAt + ms) return;
      reservedAt = clock.now();
      // If the renewal fails and the reservation has ended, the upload stalls and reports that.
      ignorePromise(this.#reserve(value.reference, sending, signal));
    };
    const uploading = ordering.values.upload(value, {
      signal,
      reserved,
      onProgress: () => {
        onProgress();
        renewAfter(renewMs);
      },
      onUnknown: () => renewAfter(sending.isShared ? 0 : 5_000),
    });
    const [answer] = await Promise.all([reserving, reserved, uploading]);
    onProgress();
    return answer.ok ? undefined : answer;
  }

  async #reserve(value: ValueReference, { command, options }: Sending, signal: AbortSignal): Promise<Answer> {
    const { need = 'new', lane: _, ...retry } = options;
    const reserve = { kind: 'values.reserve', ...value, need, ...(need === 'new' && attributionOfUpload(command)) };
    try {
      return await this.#parts.repeat(reserve, { ...retry, signal });
    } catch (cause) {
      if (!isQuorateError(cause, 'UNKNOWN_OUTCOME')) throw cause;
      const message =
        'The validators did not answer the request to store a large value. Nothing was changed. Try again when a quorum is running.';
      throw new QuorateError('NO_QUORUM', message, cause.data, { cause });
    }
  }

  #join(value: ValueReference, sending: Sending): void {
    const users = this.#users.get(keyOf(value)) ?? new Set();
    this.#users.set(keyOf(value), users.add(sending));
    // Every earlier call except the first was marked as shared when it joined.
    if (users.size > 1) for (const user of [sending, ...users.values().take(1)]) user.isShared = true;
  }

  #leave(sending: Sending, isUsed: boolean): void {
    for (const { reference } of sending.cuts.values()) {
      if (!isUsed) this.#release(reference, sending);
      const users = this.#users.get(keyOf(reference));
      if (users?.delete(sending) === true && users.size === 0) this.#users.delete(keyOf(reference));
    }
  }

  /** Ends a reservation that no other command needs. If this fails, it expires. */
  #release(value: ValueReference, sending: Sending): void {
    const users = this.#users.get(keyOf(value));
    if (users?.size === 1 && users.has(sending))
      ignorePromise(this.#parts.repeat({ kind: 'values.release', ...value }, {}));
  }
}

const referenceOf = (value: Uint8Array, { cuts }: Sending): Uint8Array =>
  encodeReference((cuts.get(value) as CutValue).reference, digests.get(value));

function* reporting<T>(work: Sliced<T>, onStep: () => void): Sliced<T> {
  for (let step = work.next(); ; step = work.next()) {
    if (step.done === true) return step.value;
    onStep();
    yield;
  }
}

/** Returns the size of the largest value that may stay in the command. */
function inlineBytesOf(command: Sent, options: SubmitOptions | undefined): number {
  let inlineBytes = maxValueBytes;
  if (options?.hasManyValues !== true) return inlineBytes;
  while (inlineBytes > referenceBytes && mostBytesOf(command, inlineBytes) > maxCommandBytes) inlineBytes /= 2;
  return inlineBytes;
}

/** Returns an upper bound of the encoded size. */
function mostBytesOf(part: unknown, inlineBytes: number): number {
  if (part instanceof Uint8Array) return part.length > inlineBytes ? referenceBytes : part.length + headBytes;
  if (typeof part === 'string') return 3 * part.length + headBytes;
  if (typeof part !== 'object') return headBytes;
  let bytes = headBytes;
  if (Array.isArray(part)) for (const item of part) bytes += mostBytesOf(item, inlineBytes);
  else for (const key in part as Sent) bytes += key.length + 1 + mostBytesOf((part as Sent)[key], inlineBytes);
  return bytes;
}

function hasLarge(part: unknown, inlineBytes: number): boolean {
  if (typeof part !== 'object' || part === null) return false;
  if (part instanceof Uint8Array) return part.length > inlineBytes || storedApart.has(part);
  if (Array.isArray(part)) return part.some((item) => hasLarge(item, inlineBytes));
  for (const key in part) if (hasLarge((part as Sent)[key], inlineBytes)) return true;
  return false;
}

/** Returns a command, or a part of one, with each large value replaced. */
function replaced(part: unknown, inlineBytes: number, replace: (value: Uint8Array) => unknown): unknown {
  if (!hasLarge(part, inlineBytes)) return part;
  if (part instanceof Uint8Array) return replace(part);
  if (Array.isArray(part)) return part.map((item) => replaced(item, inlineBytes, replace));
  return Object.fromEntries(
    Object.entries(part as object).map(([key, item]) => [key, replaced(item, inlineBytes, replace)]),
  );
}

const notStored = (ms: number): QuorateError =>
  new QuorateError(
    'NO_QUORUM',
    `The upload of a large value has made no progress for ${ms} ms: too few validators are reachable, or can write to their disks. This command was not sent. Try again; 'quorate doctor' says which are down.`,
    { reason: 'value-not-stored' },
  );
