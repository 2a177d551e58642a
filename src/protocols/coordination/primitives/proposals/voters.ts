/**
 * The voters of one node. Each voter is asked once per process about every open proposal for its agent, and its vote is
 * submitted to the validators. Events report opened and closed proposals. The full list is read when a voter is added,
 * after a gap in the events, and periodically.
 */
import * as v from 'valibot';
import { checked } from '../../../../base/checks/arguments.ts';
import { isQuorateError, QuorateError } from '../../../../base/errors.ts';
import { noNode } from '../../../../base/identity/node-id.ts';
import { during, type Work } from '../../../../base/reporting/telemetry.ts';
import { OwnContext } from '../../../../base/runtime/own-context.ts';
import { untilAborted } from '../../../../base/runtime/waiting.ts';
import type { AgentId, Value } from '../../../../base/value.ts';
import { maxValueBytes } from '../../../store/declare.ts';
import type { OrderingOptions } from '../../../store/options.ts';
import type { Store } from '../../../store/store.ts';
import { encodedWithin, type Following, isExpected, type RetryOptions } from '../../../store/store.ts';
import { fetchVoice, requireHost, roams } from '../voices.ts';
import { maxReasonLength, nodeTopic, type ProposalRecord } from './commands.ts';
import { toProposal } from './decisions.ts';
import type { Ballot, Voter } from './proposals.ts';
import { errorMessages, fetchRecord, listOpen } from './queries.ts';
import { accepted } from './refusals.ts';

/** Polling interval for the list, in case events were lost. A guess, in milliseconds. */
const rereadMs = 30_000;
/** Maximum number of concurrent voter calls on this node. Further calls wait until one finishes. */
const maxAsking = 256;

const eventSchema = v.object({ kind: v.string(), id: v.string() });

export class Voters {
  readonly #store: Store;
  /** Voters run in this asynchronous context, and not in that of the call that made the proposal. */
  readonly #context = new OwnContext();
  readonly #voters = new Map<AgentId, Voter>();
  /** For each proposal, the agents that were asked, and the controller that aborts each call. */
  readonly #asked = new Map<string, Map<AgentId, AbortController>>();
  #asking = 0;
  /** Follows the open proposals for this node. Undefined while there are no voters. */
  #following: Following | undefined;

  constructor(store: Store) {
    this.#store = store;
  }

  add(agent: AgentId, voter: Voter): () => void {
    if (this.#voters.has(agent)) {
      const message = `Agent '${agent}' already has a voter on this node. Remove that one first.`;
      throw new QuorateError('ALREADY_EXISTS', message, { id: agent });
    }
    this.#voters.set(agent, voter);
    if (this.#following === undefined) this.#listen();
    else this.#following.read();
    return () => {
      if (this.#voters.get(agent) === voter) this.#remove(agent);
    };
  }

  stop(): void {
    for (const agent of [...this.#voters.keys()]) this.#remove(agent);
  }

  #remove(agent: AgentId): void {
    this.#voters.delete(agent);
    for (const asked of this.#asked.values()) {
      asked.get(agent)?.abort(new QuorateError('STOPPED', `The voter of '${agent}' was removed.`));
      asked.delete(agent);
    }
    if (this.#voters.size > 0) return;
    this.#following?.stop();
    this.#following = undefined;
    this.#asked.clear();
  }

  #listen(): void {
    this.#following = this.#store.client.follow({
      topics: [nodeTopic(this.#store.self), nodeTopic(noNode)],
      everyMs: rereadMs,
      read: () => this.#readAll(),
      onEvent: (payload) => this.#onEvent(payload),
      onError: (error) => this.#report(error, 'reading open proposals'),
    });
  }

  #onEvent(payload: Value): void {
    if (!v.is(eventSchema, payload)) return;
    if (payload.kind === 'closed') this.#close(payload.id);
    else void this.#consider(payload.id);
  }

  #close(id: string): void {
    const reason = new QuorateError('NOT_PERMITTED', `Proposal '${id}' is decided.`, { id, reason: 'decided' });
    for (const question of this.#asked.get(id)?.values() ?? []) question.abort(reason);
    this.#asked.delete(id);
  }

  async #readAll(): Promise<void> {
    const before = [...this.#asked.keys()];
    const open = new Set(await listOpen(this.#store, { node: this.#store.self }));
    if (this.#voters.keys().some((agent) => roams(this.#store, agent)))
      for (const id of await listOpen(this.#store, { node: noNode })) open.add(id);
    for (const id of before) if (!open.has(id)) this.#close(id);
    for (const id of open) await this.#askVoters(id);
  }

  async #consider(id: string): Promise<void> {
    try {
      await this.#askVoters(id);
    } catch (error) {
      if (!isExpected(error)) this.#report(error, `reading proposal '${id}'`);
      this.#following?.read(); // The full read tries again.
    }
  }

  async #askVoters(id: string): Promise<void> {
    const known = this.#asked.get(id);
    if (known !== undefined && [...this.#voters.keys()].every((agent) => known.has(agent))) return;
    const record = await fetchRecord(this.#store, id);
    if (record?.state !== 'open') return;
    // A voter that is added during these reads causes another.
    const voters = [...this.#voters];
    const ours = await this.#awaitedHere(record);
    const asked = this.#asked.get(id) ?? new Map<AgentId, AbortController>();
    this.#asked.set(id, asked);
    for (const [agent, voter] of voters) {
      if (asked.has(agent) || this.#voters.get(agent) !== voter) continue;
      const mine = ours.has(agent);
      if (mine && this.#asking >= maxAsking) continue; // `#ask` reads again when it ends.
      const question = new AbortController();
      asked.set(agent, question);
      if (mine) void this.#context.run(this.#ask, this, record, agent, voter, question.signal);
    }
  }

  /** Returns the participants that have not voted, and for which this node speaks. */
  async #awaitedHere({ participants }: ProposalRecord): Promise<ReadonlySet<AgentId>> {
    const { self } = this.#store;
    const found = new Set<AgentId>();
    for (const { agent, node, vote } of participants) {
      if (vote !== undefined || !this.#voters.has(agent)) continue;
      if (node === self || (await fetchVoice(this.#store, agent))?.holder === self) found.add(agent);
    }
    return found;
  }

  async #ask(record: ProposalRecord, agent: AgentId, voter: Voter, signal: AbortSignal): Promise<void> {
    this.#asking += 1;
    try {
      // The voter may ignore the signal.
      const { telemetry } = this.#store;
      const asked = during(
        telemetry,
        () => votingOn(record, agent),
        async () => voter(toProposal(record), { signal }),
      );
      const ballot = await untilAborted(asked, signal);
      await castBallot(this.#store, record.id, agent, checkBallot(ballot), {
        // The proposal will have expired by then, because it was opened before it was read.
        withinMs: record.deadlineAt - record.openedAt,
        signal,
        retryUnsent: true,
      });
    } catch (error) {
      const late = isQuorateError(error, 'NOT_PERMITTED') && error.data['reason'] === 'decided';
      if (!signal.aborted && !late) this.#report(error, `voter of '${agent}' on proposal '${record.id}'`);
    } finally {
      this.#asking -= 1;
      if (this.#asking === maxAsking - 1) this.#following?.read();
    }
  }

  #report(error: unknown, where: string): void {
    if (this.#voters.size > 0) this.#store.onError(error, where);
  }
}

const votingOn = ({ id, trace }: ProposalRecord, agent: AgentId): Work => ({
  name: 'vote',
  kind: 'consumer',
  parent: trace === undefined ? undefined : { traceparent: trace },
  agent: { id: agent, kind: undefined },
  details: { 'quorate.proposal': id },
});

/** The validators check an elector that names a node. The elector also tells a node that has not heard of the agent's kind. */
export async function requireElector(
  store: Store,
  id: string,
  agent: AgentId,
  options: OrderingOptions,
): Promise<void> {
  const elector = (await fetchRecord(store, id, options))?.participants.find((one) => one.agent === agent);
  if (elector?.node === noNode) await requireHost(store, id, agent, options);
}

/** Submits a ballot to the validators. Rejects like `Proposals.vote`. */
export async function castBallot(
  store: Store,
  id: string,
  agent: AgentId,
  ballot: Ballot,
  options: RetryOptions,
): Promise<void> {
  warnOfBallot(store, ballot);
  const { accept } = ballot;
  const value =
    accept && ballot.value !== undefined
      ? encodedWithin(maxValueBytes, 'The value of a vote', ballot.value)
      : undefined;
  const reason = ballot.reason?.slice(0, maxReasonLength).toWellFormed();
  const command = {
    kind: 'proposals.vote',
    id,
    agent,
    accept,
    ...(value === undefined ? {} : { value }),
    ...(reason === undefined ? {} : { reason }),
  };
  accepted(await store.client.repeat(command, options), errorMessages);
}

function warnOfBallot({ warn }: Store, { accept, value, reason = '', ...others }: Ballot): void {
  const advice = 'To keep whole answers, use flow.ask.';
  for (const field of Object.keys(others)) warn?.(`A vote ignores the field '${field}' of a ballot. ${advice}`);
  if (!accept && value !== undefined) warn?.(`A vote ignores the value of a ballot that rejects. ${advice}`);
  if (reason.length > maxReasonLength) warn?.(`A vote keeps only ${maxReasonLength} characters of a reason. ${advice}`);
}

/** Returns the ballot, or throws `INVALID_ARGUMENT` if it is invalid. It may come from plain JavaScript. */
export function checkBallot(ballot: Ballot | boolean): Ballot {
  const given = typeof ballot === 'boolean' ? { accept: ballot } : ballot;
  checked(ballotSchema, given, 'A vote is true, false, or { accept, value?, reason? }');
  return given;
}

const ballotSchema = v.object({ accept: v.boolean(), reason: v.optional(v.string()) });
