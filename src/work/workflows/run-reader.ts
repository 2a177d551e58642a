/** Reads what the validators know of runs, and turns it into statuses: with the ids of questions, and with reasons. */

import type * as v from 'valibot';
import { didYouMean } from '../../base/checks/known-names.ts';
import { maxLargeValueBytes } from '../../base/encoding/value-reference.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import type { OrderingOptions } from '../../protocols/store/options.ts';
import { type CommandClient, type ErrorMessages, parseReply, type Store } from '../../protocols/store/store.ts';
import { decoded, stuckError } from './failures.ts';
import {
  definedSchema,
  foundSchema,
  type Head,
  listSchema,
  questionSchema,
  versionsSchema,
} from './journal/commands.ts';
import { accepted } from './journal/refusals.ts';
import { loadIfKept } from './journal-pages.ts';
import type { ListRunsOptions, WorkflowStatus, WorkflowWait } from './workflows.ts';

export type Found = v.InferOutput<typeof foundSchema>;
export const noSuchRun = (id: unknown): string =>
  `There is no run '${id}'. Check the id. An ended run is kept for the 'keepMs' of its workflow: by default a week, or less when storage is short.`;
const messages: ErrorMessages = { NOT_FOUND: ({ id }) => noSuchRun(id) };

export const isQueued = ({ head, outcome }: Found): boolean =>
  head.state === 'waiting' && outcome !== undefined && decoded(outcome) !== head.id;

/** The same warning is not repeated until this many others were logged. */
const maxWarnings = 100;

export class RunReader {
  readonly #client: CommandClient;
  readonly #warn: (message: string) => void;
  readonly #warned = new Set<string>();

  constructor({ client }: Store, warn: (message: string) => void) {
    this.#client = client;
    this.#warn = warn;
  }

  async find(id: string, options: OrderingOptions | undefined): Promise<Found> {
    const answer = await this.#client.query({ kind: 'journal.get', id, details: true }, options);
    return parseReply(foundSchema, accepted(answer, messages));
  }

  async statusOf(
    { head, outcome }: Found,
    largeValues: boolean,
    options: OrderingOptions | undefined,
  ): Promise<WorkflowStatus> {
    const reason = await this.reasonFor({ head, outcome }, options);
    return statusOf(largeValues ? await this.#withQuestions(head, options) : head, reason);
  }

  async list({
    workflow,
    agent,
    subject,
    open,
    state,
    limit,
    ...options
  }: ListRunsOptions & { limit: number }): Promise<WorkflowStatus[]> {
    const client = this.#client;
    const query = {
      kind: 'journal.list',
      ...(workflow !== undefined && { workflow }),
      ...(agent !== undefined && { agent }),
      ...(subject !== undefined && { subject }),
      ...(open !== undefined && { open }),
      details: true,
      state,
    };
    const found: WorkflowStatus[] = [];
    const unserved = new Map<string, string>();
    for await (const { runs } of client.pages(query, listSchema, ({ next }) => next, options)) {
      for (const head of runs) {
        const reason = await this.#reasonInList(head, unserved, options);
        if (found.push(statusOf(head, reason)) === limit) return found;
      }
    }
    return found;
  }

  async #reasonInList(
    head: Head,
    unserved: Map<string, string>,
    options: OrderingOptions | undefined,
  ): Promise<string | undefined> {
    // Only the run itself says whether a name like KIND.METHOD is that of a durable method.
    if (head.state === 'stuck' || (head.state === 'waiting' && head.workflow.includes('.'))) {
      const answer = await this.#client.query({ kind: 'journal.get', id: head.id }, options);
      const now = answer.ok ? parseReply(foundSchema, answer.value) : undefined;
      if (now?.head.state !== head.state) return undefined;
      if (now.outcome !== undefined) return this.reasonFor(now, options);
    }
    if (head.state !== 'waiting') return undefined;
    const key = `${head.version} ${head.workflow}`;
    if (!unserved.has(key)) unserved.set(key, await this.#whyUnserved(head, options));
    return unserved.get(key);
  }

  async defined(options: OrderingOptions | undefined): Promise<readonly string[]> {
    return parseReply(definedSchema, accepted(await this.#client.query({ kind: 'journal.defined' }, options)));
  }

  /** Returns why a run is waiting or stuck. */
  async reasonFor({ head, outcome }: Found, options: OrderingOptions | undefined): Promise<string | undefined> {
    if (isQueued({ head, outcome })) return `It is queued behind run '${decoded(outcome)}' of the same agent.`;
    if (head.state === 'waiting' && outcome !== undefined)
      return 'Its agent has not woken yet. If this lasts, start a process that defines its kind.';
    if (head.state === 'waiting') return this.#whyUnserved(head, options);
    if (head.state !== 'stuck') return undefined;
    return stuckError(head, decoded(outcome && (await loadIfKept(this.#client, outcome, options)))).message;
  }

  /** Logs why a run is waiting, once for all runs with this reason. */
  warn(id: string, reason: string): void {
    if (this.#warned.has(reason)) return;
    if (this.#warned.size >= maxWarnings) this.#warned.clear();
    this.#warned.add(reason);
    this.#warn(`Run '${id}' is waiting. ${reason}`);
  }

  async #whyUnserved({ workflow, version }: Head, options: OrderingOptions | undefined): Promise<string> {
    const client = this.#client;
    const answer = await client.query({ kind: 'journal.versions', workflow }, options);
    const ranges = parseReply(versionsSchema, accepted(answer));
    const names = ranges.length ? [workflow] : await this.defined(options);
    if (!names.includes(workflow)) {
      return `No live node defines workflow '${workflow}'${didYouMean(workflow, names)}. Start a process that defines it, or cancel the run.`;
    }
    if (version !== undefined && !ranges.some(([since, latest]) => since <= version && version <= latest)) {
      const others = ranges.map(([since, latest]) => (since === latest ? since : `${since} to ${latest}`)).join(', ');
      return `No live node defines version ${version} of workflow '${workflow}'${others ? `, only ${others}` : ''}. Define that version, or let a later one continue its runs with 'since'.`;
    }
    return `No node that defines workflow '${workflow}' has taken the run yet.`;
  }

  /** Returns a copy of a head with the questions that did not fit into it, up to the size of one value in all. */
  async #withQuestions(head: Head, options: OrderingOptions | undefined): Promise<Head> {
    const waits = [...head.waits];
    let room = maxLargeValueBytes;
    for (const [index, [name, since, question]] of head.waits.entries()) {
      const [wait, bytes = 0] = head.asks?.[index] ?? [];
      if (question !== undefined || bytes === 0 || bytes > room) continue;
      room -= bytes;
      const answer = await this.#client.query({ kind: 'journal.question', id: head.id, wait }, options);
      const stored = parseReply(questionSchema, accepted(answer, messages));
      waits[index] = [name, since, stored && (await loadIfKept(this.#client, stored, options))];
    }
    return { ...head, waits };
  }
}

export function waitsIn({ waits, asks }: Head): readonly WorkflowWait[] {
  return waits.map(([label, since, question], index) => {
    const [id = '', bytes = 0] = asks?.[index] ?? [];
    const [kind, name] = [label.split(' ', 1)[0] as WorkflowWait['kind'], label.slice(label.indexOf(' ') + 1)];
    const omitted = question === undefined && bytes > 0 && { omittedBytes: bytes };
    return { id, kind, name, since, question: decoded(question), ...omitted };
  });
}

function statusOf(head: Head, reason: string | undefined): WorkflowStatus {
  const { id, workflow, version, state, startedAt, endedAt, parent, continued = 0, rerunOf, rerunAs } = head;
  const [node, steps, waitsFor] = [head.node as NodeId | undefined, head.done, waitsIn(head)];
  return {
    id,
    workflow,
    version,
    state,
    reason,
    node,
    startedAt,
    endedAt,
    steps,
    waitsFor,
    parent,
    continued,
    rerunOf,
    rerunAs,
  };
}
