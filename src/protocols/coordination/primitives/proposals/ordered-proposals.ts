/** Implements `Proposals` on top of any ordering, in a single process or with validators. */

import * as v from 'valibot';
import { ignoring } from '../../../../base/catching.ts';
import { checkCall, checked, refuseUnknown, wholeFrom } from '../../../../base/checks/arguments.ts';
import { isQuorateError, QuorateError } from '../../../../base/errors.ts';
import { during, type Work } from '../../../../base/reporting/telemetry.ts';
import { untilAborted, within } from '../../../../base/runtime/waiting.ts';
import type { AgentId, Value } from '../../../../base/value.ts';
import {
  checkNames,
  givenName,
  newId,
  orderingArguments,
  orderingOptions,
  type Store,
  waitingOptions,
} from '../../../store/store.ts';
import { invite, isAway, learnKinds, refuseLinked } from '../voices.ts';
import { decisionTopic, type OpenCommand, type ProposalRecord, readRecord } from './commands.ts';
import { type Decided, toDecided, toProposal } from './decisions.ts';
import type { Decision, Proposal, Proposals, ProposeOptions, Voter } from './proposals.ts';
import { errorMessages, fetchRecord, listOpen, requireRecord } from './queries.ts';
import { accepted } from './refusals.ts';
import { checkTerms, invitedBy, openingOf, proposeNames, refuseIgnoredTerms } from './terms.ts';
import { castBallot, checkBallot, requireElector, Voters } from './voters.ts';

const voteNames = { as: true, accept: true, value: true, reason: true, timeoutMs: true, signal: true } as const;

export class OrderedProposals implements Proposals {
  readonly #store: Store;
  readonly #voters: Voters;

  constructor(store: Store) {
    this.#store = store;
    this.#voters = new Voters(store);
  }

  async propose<Chosen = Value>(options: ProposeOptions): Promise<Decision<Chosen>> {
    refuseUnknown('propose', options, proposeNames);
    const { signal } = options;
    signal?.throwIfAborted();
    const deadlineMs = this.#store.client.timeoutOf(options.deadlineMs);
    const id = options.id ?? newId(this.#store);
    const terms = checkTerms({ ...options, id, deadlineMs });
    refuseIgnoredTerms(options, terms);
    const unplaced = terms.participants.flatMap(({ agent, node }) => (node === undefined ? agent : []));
    refuseLinked(this.#store, unplaced);
    const learning = learnKinds(this.#store, unplaced);
    const patienceMs = Math.min(deadlineMs, this.#store.timeoutMs);
    if (learning !== undefined) await untilAborted(within(this.#store.clock, patienceMs, learning), signal);
    const command = openingOf(this.#store, terms);
    const work = (): Work => ({ name: 'propose', kind: 'producer', details: { 'quorate.proposal': id } });
    return during(this.#store.telemetry, work, (trace) =>
      this.#propose(trace === undefined ? command : { ...command, trace: trace.traceparent }, signal),
    );
  }

  async #propose<Chosen>(command: OpenCommand, signal: AbortSignal | undefined): Promise<Decision<Chosen>> {
    const { id, deadlineMs } = command;
    const { client, clock, timeoutMs } = this.#store;
    const until = clock.now() + deadlineMs + timeoutMs;
    const inviting = new AbortController();
    try {
      const answer = await client.repeat(command, { withinMs: deadlineMs, signal });
      accepted(answer, errorMessages);
      void invite(this.#store, invitedBy(command), 'vote', id, inviting.signal).catch(ignoring('STOPPED'));
      return await this.#decided<Chosen>(id, until - clock.now(), signal, () => outcomeUnknown(id));
    } catch (error) {
      if (signal?.aborted === true) this.#withdraw(id);
      throw isQuorateError(error, 'UNKNOWN_OUTCOME') ? outcomeUnknown(id, error) : error;
    } finally {
      inviting.abort();
    }
  }

  voter<Proposed = Value>(agent: AgentId, vote: Voter<Proposed>): () => void {
    checkNames({ agent });
    checked(v.object({ vote: v.function('must be a function') }), { vote });
    // The application must validate the type of the values, as with any message.
    return this.#voters.add(agent, vote as Voter);
  }

  async vote(id: string, given: Parameters<Proposals['vote']>[1]): Promise<void> {
    refuseUnknown('vote', given, voteNames);
    const { as, timeoutMs, signal, ...ballot } = given;
    checkCall('vote', orderingArguments, { timeoutMs, signal });
    checkNames({ id, as });
    checkBallot(ballot);
    if (isAway(this.#store, as)) await requireElector(this.#store, id, as, { timeoutMs, signal });
    await castBallot(this.#store, id, as, ballot, { timeoutMs, signal });
  }

  async openProposals(
    options: Omit<NonNullable<Parameters<Proposals['openProposals']>[0]>, 'scope' | 'zone'> = {},
    prefix = '',
  ): Promise<readonly Proposal[]> {
    const { agent, limit, ...how } = checkCall('openProposals', openArguments, options);
    const proposals: Proposal[] = [];
    for (const id of await listOpen(this.#store, { agent, prefix }, limit, how)) {
      const record = await fetchRecord(this.#store, id, how);
      if (record?.state === 'open') proposals.push(toProposal(record)); // It may have been decided since the listing.
    }
    return proposals;
  }

  async decision<Chosen = Value>(
    id: string,
    options: Omit<NonNullable<Parameters<Proposals['decision']>[1]>, 'scope'> = {},
  ): Promise<Decision<Chosen>> {
    const { wait = true, signal } = options;
    checkCall('decision', decisionArguments, options, { id });
    const timeoutMs = this.#store.client.timeoutOf(options.timeoutMs);
    if (wait) return this.#decided<Chosen>(id, timeoutMs, signal, () => stillOpen(id));
    const record = await requireRecord(this.#store, id, { signal, timeoutMs });
    const decision = this.#decision<Chosen>(record);
    if (decision === undefined) throw stillOpen(id, { participants: record.participants.map(({ agent }) => agent) });
    return decision;
  }

  /** Stops all voters. Open proposals stay open. */
  stop(): void {
    this.#voters.stop();
  }

  #decided<Chosen>(
    id: string,
    timeoutMs: number,
    signal: AbortSignal | undefined,
    timedOut: () => Error,
  ): Promise<Decision<Chosen>> {
    return this.#store.client.until<Decision<Chosen>>({
      topic: decisionTopic(id),
      fromEvent: (payload) => {
        const record = readRecord(payload);
        return record?.id === id ? this.#decision<Chosen>(record) : undefined;
      },
      read: async (over) => this.#decision<Chosen>(await requireRecord(this.#store, id, { signal: over })),
      signal,
      deadline: { afterMs: timeoutMs, error: timedOut },
    });
  }

  #decision<Chosen>(record: ProposalRecord): Decision<Chosen> | undefined {
    const decided = toDecided(record);
    if (decided === undefined) return undefined;
    const { id } = record;
    const certificate = () => this.#store.client.certify({ kind: 'proposals.decision', id });
    return { ...(decided as Decided<Chosen>), certificate };
  }

  /** Withdraws a proposal whose caller has aborted. If that fails, the proposal expires at its deadline. */
  #withdraw(id: string): void {
    this.#store.client.submit({ kind: 'proposals.withdraw', id }).catch((error: unknown) => {
      this.#store.onError(error, `withdrawing proposal '${id}'`);
    });
  }
}

const openArguments = v.object({
  agent: v.optional(givenName),
  limit: v.optional(wholeFrom(1, Number.MAX_SAFE_INTEGER), 100),
  ...orderingOptions,
});
const decisionArguments = v.object({ id: givenName, ...waitingOptions });

function outcomeUnknown(id: string, cause?: unknown): QuorateError {
  return new QuorateError(
    'UNKNOWN_OUTCOME',
    `The validators stopped responding before the decision on proposal '${id}' was known. Call decision('${id}') later, or propose it again with the same id and terms.`,
    { id },
    { cause },
  );
}

function stillOpen(id: string, more: { readonly participants?: AgentId[] } = {}): QuorateError {
  const text = `Proposal '${id}' is not decided yet. Wait for it, or ask again.`;
  return new QuorateError('NOT_SETTLED', text, { id, ...more });
}
