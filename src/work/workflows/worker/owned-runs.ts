/**
 * Keeps the executions of a node in step with the runs that the validators have assigned to it. Each assignment has a
 * higher token than all before it, and the node's runs are listed by token. So an event costs a read of one page, and
 * only a periodic check reads them all. A run may also come with the answer to its start, or to the end of the call
 * before it, and then needs no read.
 */

import { keepNewest } from '../../../base/collections/maps.ts';
import type { Value } from '../../../base/value.ts';
import { type Following, parseReply, type Store } from '../../../protocols/store/store.ts';
import { notOwner } from '../failures.ts';
import { asHost, type Entry, nodeTopic } from '../journal/commands.ts';
import { accepted } from '../journal/refusals.ts';
import {
  claimedSchema,
  newsSchema,
  type OwnedPage,
  type OwnedRow,
  ownedSchema,
  type Standing,
} from '../journal/replies.ts';
import type { AskingRound } from '../journal/rows/asked.ts';
import { unmarked } from '../journal/rows/message.ts';
import type { KeyScheme } from '../run/core/calls.ts';
import type { Execution } from '../run/execution.ts';

export interface Assignment extends KeyScheme {
  readonly workflow: string;
  readonly version: number;
  readonly token: number;
  readonly subject?: string | undefined;
  /** The run's input is a message. Its version is 0 until a host has written to it. */
  readonly isMessage?: true | undefined;
  /** Set if the run answers this round. */
  readonly round?: AskingRound | undefined;
  readonly standing?: Standing | undefined;
  /** The agent of a durable call, and the token with which this node must hold its record. */
  readonly agent?: { readonly id: string; readonly token: number } | undefined;
}

/** A run that this node has started with `claim`. */
export interface Claimed extends Pick<Assignment, 'id' | 'workflow' | 'agent' | 'subject'> {
  readonly input: Uint8Array;
  readonly trace: string | undefined;
}

export interface OwnedRunsParts {
  /** Follows the runs of this node's agents, and not those of its workflows. */
  readonly ofAgents?: true;
  /** Returns an execution that has not started, or undefined if this node does not want the run. */
  readonly execute: (assignment: Assignment) => Execution | undefined;
  /** Returns the execution that began before the run was assigned, if it may go on with these entries. */
  readonly tentativeOf?: (assignment: Assignment, entries: readonly Entry[] | undefined) => Execution | undefined;
}

/** The least time between two checks of all runs, in milliseconds. Below the interval at which `follow` polls. */
const checkMs = 1_500;
/** With many runs, the time between two checks is this long for each page. */
const checkMsPerPage = 200;
const maxUnbegun = 1_000;

export class OwnedRuns {
  readonly executions = new Map<string, Execution>();
  readonly #store: Store;
  readonly #parts: OwnedRunsParts;
  readonly #following: Following;
  /** The runs that events have named since the last read began. That read may return an outdated state of them. */
  readonly #named = new Set<string>();
  /** The runs that came with an event while their agents were still waking, until their journals may have grown. */
  readonly #unbegun = new Map<string, OwnedRow>();
  /** All assignments up to this token are known. */
  #highest = 0;
  #checkAt = Number.NEGATIVE_INFINITY;
  /** The tokens of the runs that were claimed or have ended during the current read, whose answer may be older. */
  #newer: Map<string, number> | undefined;

  constructor(store: Store, parts: OwnedRunsParts) {
    this.#store = store;
    this.#parts = parts;
    this.#following = store.client.follow({
      topics: [nodeTopic(parts.ofAgents ? asHost(store.self) : store.self)],
      read: (signal) => this.#read(signal),
      onEvent: (news) => this.#onEvent(news),
      onGap: () => {
        this.#unbegun.clear();
        this.#checkAt = Number.NEGATIVE_INFINITY;
        // A gap may be reported while `follow` is still subscribing, and then it reads anyway.
        this.#following?.read();
      },
      onError: (error) => store.onError(error, 'reading the runs of this node'),
    });
  }

  stop(): void {
    this.#following.stop();
    const reason = notOwner();
    for (const execution of this.executions.values()) execution.stop(reason);
    this.executions.clear();
  }

  /** Begins a run if it came with the answer to its start. */
  adopt({ id, workflow, agent, input, trace, subject }: Claimed, answer: Value): void {
    const claimed = parseReply(claimedSchema, answer);
    if (claimed === undefined) return;
    const [version, token, previous, at, mark, named, standing] = claimed;
    const { self: node } = this.#store;
    const entries: Entry[] = [
      { kind: 'started', at, node, name: trace, value: input },
      { kind: 'taken', at, node },
    ];
    this.take([
      id,
      workflow,
      version,
      token,
      entries.length,
      entries,
      mark,
      agent,
      subject,
      named,
      undefined,
      undefined,
      standing,
    ]);
    if (previous <= this.#highest) this.#highest = Math.max(this.#highest, token);
  }

  /** Begins a run that came with an event or the answer to a command, unless a read was faster. */
  take(row: OwnedRow): void {
    const [id, , , token] = row;
    if (token <= this.#highest || token <= (this.executions.get(id)?.token ?? 0)) return;
    this.#newer?.set(id, token);
    this.#beginRow(row);
    if (!this.executions.has(id)) keepNewest(this.#unbegun, id, row, maxUnbegun);
  }

  /** Begins a run that this node could not execute when it was assigned. */
  beginLate(assignment: Assignment): void {
    const [, , , token, , entries] = this.#unbegun.get(assignment.id) ?? [];
    this.#unbegun.delete(assignment.id);
    this.#begin(assignment, token === assignment.token ? entries : undefined);
  }

  /** Looks for runs that this node has got without being told. */
  look(): void {
    this.#following.read();
  }

  /** Forgets an execution whose run has ended or is parked. */
  forget(execution: Execution): void {
    const { id, token } = execution;
    if (this.executions.get(id) !== execution) return;
    this.executions.delete(id);
    this.#newer?.set(id, token);
  }

  #onEvent(payload: Value): void {
    const news = parseReply(newsSchema, payload);
    if (typeof news === 'string') this.#lookAt(news);
    else if (Array.isArray(news)) this.take(news);
    else {
      const execution = this.executions.get(news.id);
      if (execution?.token === news.token) execution.learn(news.index, news.entry);
      else this.#lookAt(news.id);
    }
  }

  #lookAt(id: string): void {
    this.#unbegun.delete(id);
    this.#named.add(id);
    this.#following.read();
  }

  async #read(signal: AbortSignal): Promise<void> {
    const began = this.#store.clock.now();
    const isCheck = began >= this.#checkAt;
    const named = [...this.#named].flatMap((id) => this.executions.get(id) ?? []);
    const doubted = new Set(isCheck ? this.executions.values() : named);
    this.#named.clear();
    // A gap during the read makes the next check due at once.
    if (isCheck) this.#checkAt = Number.POSITIVE_INFINITY;
    this.#newer = new Map();
    try {
      const tokens = isCheck ? undefined : [...doubted].map(({ token }) => token).sort((a, b) => b - a);
      const pages = await this.#readPages(tokens, doubted, signal);
      if (isCheck) this.#checkAt = Math.min(this.#checkAt, began + Math.max(checkMs, pages * checkMsPerPage));
    } catch (error) {
      this.#checkAt = Number.NEGATIVE_INFINITY;
      throw error;
    } finally {
      this.#newer = undefined;
    }
    let reason: Error | undefined;
    for (const execution of doubted) {
      if (this.executions.get(execution.id) !== execution) continue;
      reason ??= notOwner();
      execution.stop(reason);
      this.executions.delete(execution.id);
    }
  }

  /**
   * Reads the new assignments, and those with these tokens (highest first), or else all. Removes the executions that it
   * finds from `doubted`, and returns the number of pages.
   */
  async #readPages(tokens: number[] | undefined, doubted: Set<Execution>, signal: AbortSignal): Promise<number> {
    const { client, self: node } = this.#store;
    const highest = this.#highest;
    let pages = 0;
    for (let after: number | undefined = 0; after !== undefined; pages++) {
      if (tokens !== undefined) {
        while ((tokens.at(-1) ?? Number.POSITIVE_INFINITY) <= after) tokens.pop();
        after = Math.max(after, Math.min((tokens.at(-1) ?? Number.POSITIVE_INFINITY) - 1, highest));
      }
      const query = {
        kind: 'journal.owned',
        node,
        after,
        known: highest,
        ...(this.#parts.ofAgents && { agent: true }),
      };
      const answer = await client.query(query, { signal });
      signal.throwIfAborted();
      const page: OwnedPage = parseReply(ownedSchema, accepted(answer));
      for (const row of page.runs) {
        const [id, , , token, length] = row;
        this.#highest = Math.max(this.#highest, token);
        const known = this.executions.get(id);
        if (known?.token === token) {
          doubted.delete(known);
          void known.readUpTo(length);
        } else if (token > (this.#newer?.get(id) ?? 0)) this.#beginRow(row);
      }
      after = page.next;
    }
    return pages;
  }

  #beginRow(row: OwnedRow): void {
    const [id, name, version, token, , entries, mark, agent, subject, named, isMessage, round, standing] = row;
    const workflow = isMessage ? unmarked(name) : name;
    this.#begin(
      { id, workflow, version, token, mark, hasNamedKeys: named === true, agent, subject, isMessage, round, standing },
      entries,
    );
  }

  #begin(assignment: Assignment, entries: readonly Entry[] | undefined): void {
    this.executions.get(assignment.id)?.stop(notOwner());
    const tentative = this.#parts.tentativeOf?.(assignment, entries);
    const execution = tentative ?? this.#parts.execute(assignment);
    if (execution === undefined) return;
    this.executions.set(assignment.id, execution);
    if (tentative === undefined) void execution.start(entries);
    else tentative.confirm(assignment);
  }
}
