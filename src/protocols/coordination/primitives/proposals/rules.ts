/**
 * The rules of proposals. Opening a proposal fixes who may vote, from which node, and until when. The rule is evaluated
 * after each vote, and the first decision is final.
 *
 * Invariants:
 * - Each participant votes once, and only from its node.
 * - With `byzantine: f`, no second value could have been accepted.
 * - There is always space for a vote without a value.
 */
import { decodeValue, encodeValue } from '../../../../base/encoding/codec.ts';
import type { NodeId } from '../../../../base/identity/node-id.ts';
import { type Answer, type CommandContext, done } from '../../../store/declare.ts';
import {
  type Command,
  decisionTopic,
  nodeTopic,
  type OpenCommand,
  type ParticipantRecord,
  type ProposalRecord,
  type VoteCommand,
  type VoteRecord,
  voteBytes,
} from './commands.ts';
import type { DecisionOutcome } from './proposals.ts';
import { type Reason, refused } from './refusals.ts';
import { ruleProblem, type Verdict } from './tally.ts';

export interface StoredProposal {
  /** The record without its participants, which a vote need not read. */
  readonly header: Omit<ProposalRecord, 'participants'>;
  /** The number of participants. */
  readonly size: number;
}

export interface ProposalStore<Stored extends StoredProposal> {
  find(id: string): Stored | undefined;
  participant(proposal: Stored, agent: string): ParticipantRecord | undefined;
  record(proposal: Stored): ProposalRecord;
  /** Stores an open proposal and schedules its deadline, or returns a refusal. */
  add(record: ProposalRecord): Answer | undefined;
  /** For a store with limits of its own: takes space for a vote's value or reason, or returns a refusal. */
  reserve?(proposal: Stored, bytes: number): Answer | undefined;
  addVote(proposal: Stored, voter: ParticipantRecord, vote: VoteRecord): Verdict;
  /** Called when the header has got its outcome. Returns the record. */
  close(proposal: Stored): ProposalRecord;
}

export class ProposalRules<Stored extends StoredProposal> {
  readonly #store: ProposalStore<Stored>;
  readonly #context: Pick<CommandContext, 'time' | 'emit'>;

  constructor(store: ProposalStore<Stored>, context: Pick<CommandContext, 'time' | 'emit'>) {
    this.#store = store;
    this.#context = context;
  }

  apply(command: Command, client: NodeId): Answer {
    const { id } = command;
    const proposal = this.#store.find(id);
    if (command.kind === 'proposals.open') return this.#open(proposal, command, client);
    if (proposal === undefined) return refused('NOT_FOUND', { id });
    if (command.kind === 'proposals.vote') return this.#vote(proposal, command, client);
    if (proposal.header.proposer !== client) return refused('NOT_PERMITTED', { id, reason: 'not-the-proposer' });
    if (proposal.header.state === 'open') this.#decide(proposal, 'withdrawn');
    return stateOf(proposal);
  }

  /** Ends an open proposal at its deadline. */
  expire(proposal: Stored): void {
    this.#decide(proposal, 'expired');
  }

  #open(known: Stored | undefined, command: OpenCommand, proposer: NodeId): Answer {
    if (known !== undefined) {
      const isSame = isSameProposal(this.#store.record(known), command);
      return isSame ? stateOf(known) : refused('ALREADY_EXISTS', { id: command.id });
    }
    const { kind: _, deadlineMs, ...given } = command;
    const openedAt = this.#context.time;
    const record: ProposalRecord = { ...given, proposer, openedAt, deadlineAt: openedAt + deadlineMs, state: 'open' };
    const refusal = refusalOf(command) ?? this.#store.add(record);
    if (refusal !== undefined) return refusal;
    this.#notifyNodes(record, 'opened');
    return done({ state: 'open' });
  }

  #vote(proposal: Stored, command: VoteCommand, client: NodeId): Answer {
    const { id, agent, accept } = command;
    const { header } = proposal;
    const voter = this.#store.participant(proposal, agent);
    if (voter === undefined) return refused('NOT_PERMITTED', { id, agent, reason: 'not-a-participant' });
    if (voter.node !== client) {
      return refused('NOT_PERMITTED', { id, agent, reason: 'lives-elsewhere', node: voter.node });
    }
    // A vote for the proposed value is the same as a vote without a value.
    const value = equal(command.value, header.proposal) ? undefined : command.value;
    if (voter.vote !== undefined) {
      const isSame = voter.vote.accept === accept && equal(voter.vote.value, value);
      return isSame ? stateOf(proposal) : refused('NOT_PERMITTED', { id, agent, reason: 'voted-already' });
    }
    if (header.state !== 'open') {
      return refused('NOT_PERMITTED', { id, agent, reason: 'decided', outcome: header.state });
    }
    if (!accept && command.value !== undefined) return refused('INVALID_ARGUMENT', { reason: 'rejection-with-value' });
    if (value !== undefined && !decodeValue(value).ok) return refused('INVALID_ARGUMENT', { reason: 'not-encoded' });
    const full = this.#reserve(proposal, value?.length ?? 0, 0);
    if (full !== undefined) return full;
    // The reason is only informational. Without space for it, it is dropped and the vote still counts.
    const fits = this.#reserve(proposal, Buffer.byteLength(command.reason ?? ''), value?.length ?? 0) === undefined;
    const vote = voteRecord(accept, this.#context.time, value, fits ? command.reason : undefined);
    const verdict = this.#store.addVote(proposal, voter, vote);
    if (verdict !== 'open') this.#decide(proposal, verdict, verdict === 'accepted' ? value : undefined);
    return stateOf(proposal);
  }

  /** `before` is the part that this vote has taken already. */
  #reserve(proposal: Stored, bytes: number, before: number): Answer | undefined {
    if (bytes === 0) return undefined;
    const limit = voteBytes(proposal.size);
    if (before + bytes <= limit) return this.#store.reserve?.(proposal, bytes);
    return refused('PAYLOAD_TOO_LARGE', { id: proposal.header.id, bytes: before + bytes, limit });
  }

  #decide(proposal: Stored, state: DecisionOutcome, value?: Uint8Array): void {
    Object.assign(proposal.header, { state, decidedAt: this.#context.time }, value && { value });
    const record = this.#store.close(proposal);
    this.#context.emit(decisionTopic(record.id), record);
    this.#notifyNodes(record, 'closed');
  }

  #notifyNodes({ id, participants }: ProposalRecord, kind: 'opened' | 'closed'): void {
    for (const one of new Set(participants.map(({ node }) => node))) this.#context.emit(nodeTopic(one), { kind, id });
  }
}

const stateOf = ({ header: { state } }: StoredProposal): Answer => done({ state });

export const voteRecord = (accept: boolean, at: number, value?: Uint8Array, reason?: string): VoteRecord => ({
  accept,
  at,
  ...(value !== undefined && { value }),
  ...(reason !== undefined && { reason }),
});

function refusalOf({ participants, zones, rule, proposal }: OpenCommand): Answer | undefined {
  const wrong = (reason: Reason): Answer => refused('INVALID_ARGUMENT', { reason });
  if (new Set(participants.map(({ agent }) => agent)).size !== participants.length) {
    return wrong('duplicate-participant');
  }
  if (new Set(zones).size !== zones.length) return wrong('duplicate-zone');
  const empty = zones.find((zone) => participants.every((participant) => participant.zone !== zone));
  if (empty !== undefined) return refused('INVALID_ARGUMENT', { reason: 'empty-zone', zone: empty });
  if (!decodeValue(proposal).ok) return wrong('not-encoded');
  const problem = ruleProblem(rule, participants);
  if (problem === 'too-heavy') return wrong('too-little-weight');
  return problem === undefined ? undefined : refused('TOO_FEW_PARTICIPANTS', { ...problem });
}

/** Returns whether the command opens what the record holds. The proposing node may differ. */
function isSameProposal(record: ProposalRecord, command: OpenCommand): boolean {
  const { proposal, rule, zones, openedAt, deadlineAt } = record;
  const participants = record.participants.map(({ vote: _, ...participant }) => participant);
  const known = encodeValue({ proposal, rule, zones, participants, deadlineMs: deadlineAt - openedAt });
  const { kind: _, id: __, trace: ___, ...asked } = command;
  return equal(known, encodeValue(asked));
}

const equal = (a: Uint8Array | undefined, b: Uint8Array | undefined): boolean =>
  a === undefined || b === undefined ? a === b : Buffer.compare(a, b) === 0;
