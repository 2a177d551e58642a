/** Reads what the validators know of runs, and turns it into statuses: with the ids of questions, and with reasons. */

import type * as v from 'valibot';
import { maxLargeValueBytes } from '../../../base/encoding/value-reference.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import type { Thrown } from '../../../base/thrown.ts';
import type { OrderingOptions, ReadOptions } from '../../../protocols/store/options.ts';
import { type ErrorMessages, parseReply } from '../../../protocols/store/store.ts';
import { decoded, failureIn } from '../failures.ts';
import { accepted } from '../journal/refusals.ts';
import {
  definedSchema,
  type FailedMessages,
  failedMessagesSchema,
  foundSchema,
  type Head,
  listSchema,
  questionSchema,
} from '../journal/replies.ts';
import { parseLabel } from '../journal/rows/waits.ts';
import type { Delay, WaitKind } from '../wait-kind.ts';
import type { ListRunsOptions, WorkflowStatus, WorkflowWait } from '../workflows.ts';
import { DelayReader, type ReaderStore } from './delay-reader.ts';
import { queuedBehind } from './delays.ts';
import { loadIfKept } from './journal-pages.ts';

export type Found = v.InferOutput<typeof foundSchema>;

export const noSuchRun = (id: unknown): string =>
  `There is no run '${id}'. Check the id. An ended run is kept for the 'keepMs' of its workflow: by default a week, or less when storage is short.`;
const messages: ErrorMessages = { NOT_FOUND: ({ id }) => noSuchRun(id) };

export const isQueued = ({ head, outcome }: Found): boolean =>
  head.state === 'waiting' && outcome !== undefined && decoded(outcome) !== head.id;

/** The same warning is not repeated until this many others were logged. */
const maxWarnings = 100;

/** A page passes over up to 500 runs, so these reach beyond the answers of the largest round. */
const maxSkippingPages = 25;

/** The optional parts of a run's head, which every status needs. */
const details = { details: true, links: true, uses: true } as const;

export class RunReader {
  readonly kinds: readonly WaitKind[];
  readonly #store: ReaderStore;
  readonly #warn: (message: string) => void;
  readonly #warned = new Set<string>();

  constructor(store: ReaderStore, kinds: readonly WaitKind[], warn: (message: string) => void) {
    this.#store = store;
    this.kinds = kinds;
    this.#warn = warn;
  }

  async find(id: string, options: OrderingOptions | undefined): Promise<Found> {
    const query = { kind: 'journal.get', id, ...details };
    const answer = await this.#store.client.query(query, options);
    return parseReply(foundSchema, accepted(answer, messages));
  }

  async statusOf(found: Found, largeValues: boolean, options: OrderingOptions | undefined): Promise<WorkflowStatus> {
    const { head } = found;
    const delay = await this.#delayOf(found, options);
    return statusOf(this.kinds, largeValues ? await this.#withQuestions(head, options) : head, delay);
  }

  /** Yields the heads of the matching runs, newest first. */
  async *pages(wanted: ListRunsOptions, options: ReadOptions): AsyncGenerator<readonly Head[], void> {
    const { workflow, agent, subject, seenBy, skipsAnswers, open, owed, state } = wanted;
    const query = {
      kind: 'journal.list',
      ...(wanted.withFailures && { errors: true }),
      ...(workflow !== undefined && { workflow }),
      ...(agent !== undefined && { agent }),
      ...(subject !== undefined && { subject }),
      ...(seenBy !== undefined && { seenBy }),
      ...(skipsAnswers && { skipsAnswers }),
      ...(open !== undefined && { open }),
      ...(owed !== undefined && { owed }),
      ...details,
      state,
    };
    for await (const { runs } of this.#store.client.pages(query, listSchema, ({ next }) => next, options)) yield runs;
  }

  async list(wanted: ListRunsOptions & ReadOptions & { limit: number }): Promise<WorkflowStatus[]> {
    const { workflow, agent, subject, seenBy, skipsAnswers, open, owed, state, limit, withFailures, ...options } =
      wanted;
    const found: WorkflowStatus[] = [];
    let pagesLeft = skipsAnswers ? maxSkippingPages : Number.POSITIVE_INFINITY;
    for await (const runs of this.pages(wanted, options)) {
      found.push(...(await this.statusesOf(runs.slice(0, limit - found.length), options)));
      pagesLeft -= 1;
      if (found.length === limit || pagesLeft === 0) break;
    }
    return found;
  }

  statusesOf(heads: readonly Head[], options: ReadOptions): Promise<WorkflowStatus[]> {
    const delays = new DelayReader(this.#store, this.kinds, heads, options);
    const statuses = heads.map(async (head) => ({
      ...statusOf(this.kinds, head, await delays.of(head)),
      ...(head.error && { failure: await this.loadFailure(head.error, options) }),
    }));
    return Promise.all(statuses);
  }

  async loadFailure(stored: Uint8Array, options: ReadOptions): Promise<Thrown> {
    return failureIn(await loadIfKept(this.#store.client, stored, options));
  }

  async owedMessages(state: 'failed' | 'cancelled', options: ReadOptions): Promise<FailedMessages> {
    const { client } = this.#store;
    const query = { kind: 'journal.failedMessages', ...(state === 'cancelled' && { cancelled: true }) };
    return parseReply(failedMessagesSchema, accepted(await client.query(query, options)));
  }

  async *defined(options: OrderingOptions): AsyncGenerator<string, void> {
    const { client } = this.#store;
    let after: string | undefined;
    do {
      const query = { kind: 'journal.defined', ...(after !== undefined && { after }) };
      const page = parseReply(definedSchema, accepted(await client.query(query, options)));
      yield* page;
      after = page.at(-1);
    } while (after !== undefined);
  }

  /** Returns why a run is waiting or stuck. */
  async reasonFor(found: Found, options: OrderingOptions | undefined): Promise<string | undefined> {
    return reasonOf(found.head, await this.#delayOf(found, options));
  }

  #delayOf(found: Found, options: OrderingOptions | undefined): Promise<Delay | undefined> {
    return new DelayReader(this.#store, this.kinds, [found.head], options).knowing(found).of(found.head);
  }

  /** Logs why a run is waiting, once for all runs with this reason. */
  warn(id: string, reason: string): void {
    if (this.#warned.has(reason)) return;
    if (this.#warned.size >= maxWarnings) this.#warned.clear();
    this.#warned.add(reason);
    this.#warn(`Run '${id}' is waiting. ${reason}`);
  }

  /** Returns a copy of a head with the questions that did not fit into it, up to the size of one value in all. */
  async #withQuestions(head: Head, options: OrderingOptions | undefined): Promise<Head> {
    const waits = [...head.waits];
    let room = maxLargeValueBytes;
    for (const [index, [name, since, question]] of head.waits.entries()) {
      const [wait, bytes = 0] = head.asks?.[index] ?? [];
      if (question !== undefined || bytes === 0 || bytes > room) continue;
      room -= bytes;
      const answer = await this.#store.client.query({ kind: 'journal.question', id: head.id, wait }, options);
      const stored = parseReply(questionSchema, accepted(answer, messages));
      waits[index] = [name, since, stored && (await loadIfKept(this.#store.client, stored, options))];
    }
    return { ...head, waits };
  }
}

export function waitsIn(kinds: readonly WaitKind[], { waits, asks }: Head): readonly WorkflowWait[] {
  return waits.flatMap(([label, since, question], index) => {
    const { kind: declared, name } = parseLabel(kinds, label);
    const kind = declared?.status.listedAs;
    if (kind === undefined) return [];
    const [id = '', bytes = 0] = asks?.[index] ?? [];
    const omitted = question === undefined && bytes > 0 && { omittedBytes: bytes };
    return { id, kind, name, since, question: decoded(question), ...omitted };
  });
}

/** `delay` quotes the error, which clients must not see. */
const heldByLimit = 'A rate limit, a budget or a breaker holds one of its steps back.';

function reasonOf({ state }: Head, delay: Delay | undefined): string | undefined {
  if (state !== 'waiting' && state !== 'stuck') return undefined;
  // Clients see this text, and must not learn who has paused the agent, or why.
  if (delay?.kind === 'paused') return 'Its agent is paused.';
  // The message of such a delay also says what holds up the run ahead.
  return delay?.kind === 'queued' ? queuedBehind(`${delay.run}`) : delay?.message;
}

function statusOf(kinds: readonly WaitKind[], head: Head, delay: Delay | undefined): WorkflowStatus {
  const { id, workflow, version, state, startedAt, endedAt, parent, continued = 0, rerunOf, rerunAs } = head;
  const [node, steps, waitsFor] = [head.node as NodeId | undefined, head.done, waitsIn(kinds, head)];
  return {
    id,
    workflow,
    version,
    state,
    reason: delay?.kind === 'limit' ? heldByLimit : reasonOf(head, delay),
    delay,
    node,
    startedAt,
    endedAt,
    steps,
    waitsFor,
    parent,
    continued,
    rerunOf,
    rerunAs,
    ...(head.keptFor === 'debt' && { isOwed: true }),
    ...(head.caller && { caller: head.caller }),
    ...(head.origin && { origin: head.origin, depth: head.depth ?? 0 }),
    ...(head.askedBy && { askedBy: head.askedBy }),
    ...(head.topic && { topic: head.topic }),
    ...(head.sent && { sent: head.sent }),
  };
}
