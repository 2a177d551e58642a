/**
 * The rules of proposals. Opening a proposal fixes who may vote, from which node, and until when. The rule is evaluated
 * after each vote, and the first decision is final.
 *
 * Invariants:
 * - Each participant votes once, and only from a node that speaks for it (`voices.ts`).
 * - With `byzantine: f`, no second value could have been accepted.
 * - There is always space for a vote without a value.
 */
import { decodeValue, encodeValue } from '../../../../base/encoding/codec.ts';
import { type NodeId, noNode } from '../../../../base/identity/node-id.ts';
import { type Answer, type CommandContext, done } from '../../../store/declare.ts';
import { speaksFor } from '../voices.ts';
import {
  type Command,
  decisionTopic,
  type Elector,
  nodeTopic,
  type OpenCommand,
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
  participant(proposal: Stored, agent: string): Elector | undefined;
  record(proposal: Stored): ProposalRecord;
  /** For a store with electors that follow: the participants as they were named. */
  electors?(proposal: Stored): readonly Elector[];
  /** Stores an open proposal and schedules its deadline, or returns a refusal. */
  add(record: ProposalRecord & { readonly participants: readonly Elector[] }): Answer | undefined;
  /** For a store with limits of its own: takes space for a vote's value or reason, or returns a refusal. */
  reserve?(proposal: Stored, bytes: number): Answer | undefined;
  /** `via` is the node that has sent the vote. */
  addVote(proposal: Stored, voter: Elector, vote: VoteRecord, via: NodeId): Verdict;
  /** Called when the header has got its outcome. Returns the record. */
  close(proposal: Stored): ProposalRecord;
}

type CoreContext = Pick<CommandContext, 'time' | 'emit'> & Partial<Pick<CommandContext, 'voiceOf'>>;

export class ProposalCore<Stored extends StoredProposal> {
  readonly #store: ProposalStore<Stored>;
  readonly #context: CoreContext;

  constructor(store: ProposalStore<Stored>, context: CoreContext) {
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
    this.withdraw(proposal);
    return stateOf(proposal);
  }

  withdraw(proposal: Stored): void {
    if (proposal.header.state === 'open') this.#decide(proposal, 'withdrawn');
  }

  /** Returns why this node may not vote for this agent, or the agent's elector. */
  electorOf(proposal: Stored, agent: string, client: NodeId): Elector | Answer {
    const { id } = proposal.header;
    const { voiceOf = () => undefined } = this.#context;
    const elector = this.#store.participant(proposal, agent);
    if (elector === undefined) return refused('NOT_PERMITTED', { id, agent, reason: 'not-a-participant' });
    if ((elector.follows || elector.node === client) && speaksFor({ client, voiceOf }, agent, elector.node))
      return elector;
    return refused('NOT_PERMITTED', { id, agent, reason: 'lives-elsewhere', node: elector.node });
  }

  reject(proposal: Stored): void {
    this.#decide(proposal, 'rejected');
  }

  /** Ends an open proposal at its deadline. */
  expire(proposal: Stored): void {
    this.#decide(proposal, 'expired');
  }

  #open(known: Stored | undefined, command: OpenCommand, proposer: NodeId): Answer {
    if (known !== undefined) {
      const isSame = isSameProposal(this.#store.record(known), command, (agent) =>
        this.#store.participant(known, agent),
      );
      return isSame ? stateOf(known) : refused('ALREADY_EXISTS', { id: command.id });
    }
    const { kind: _, deadlineMs, ...given } = command;
    const openedAt = this.#context.time;
    // The validators know better than the proposer's registry where a stored agent is.
    const participants = given.participants.map((elector) => {
      const voice = elector.follows && this.#context.voiceOf?.(elector.agent);
      return voice ? { ...elector, node: voice.holder ?? noNode } : elector;
    });
    const record = {
      ...given,
      participants,
      proposer,
      openedAt,
      deadlineAt: openedAt + deadlineMs,
      state: 'open' as const,
    };
    const refusal = refusalOf(command) ?? this.#store.add(record);
    if (refusal !== undefined) return refusal;
    this.#notifyNodes(record.id, participants, 'opened');
    return done({ state: 'open' });
  }

  #vote(proposal: Stored, command: VoteCommand, client: NodeId): Answer {
    const { id, agent, accept } = command;
    const { header } = proposal;
    const voter = this.electorOf(proposal, agent, client);
    if ('ok' in voter) return voter;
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
    const hosts = this.#context.voiceOf?.(agent)?.hosts;
    const vote = voteRecord(accept, this.#context.time, value, fits ? command.reason : undefined, hosts && [...hosts]);
    const verdict = this.#store.addVote(proposal, voter, vote, client);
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
    this.#notifyNodes(record.id, this.#store.electors?.(proposal) ?? record.participants, 'closed');
  }

  #notifyNodes(id: string, electors: readonly Elector[], kind: 'opened' | 'closed'): void {
    for (const one of nodesOf(electors)) this.#context.emit(nodeTopic(one), { kind, id });
  }
}

export const nodesOf = (electors: readonly Elector[]): ReadonlySet<NodeId> =>
  new Set(electors.flatMap(({ node, follows }) => (follows ? [node, noNode] : [node])));

const stateOf = ({ header: { state } }: StoredProposal): Answer => done({ state });

export const voteRecord = (
  accept: boolean,
  at: number,
  value?: Uint8Array,
  reason?: string,
  hosts?: VoteRecord['hosts'],
): VoteRecord => ({
  accept,
  at,
  ...(value !== undefined && { value }),
  ...(reason !== undefined && { reason }),
  ...(hosts !== undefined && { hosts }),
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

/** Returns whether the command opens what the record holds. The proposing node may differ, and agents may have moved. */
function isSameProposal(
  record: ProposalRecord,
  command: OpenCommand,
  electorOf: (agent: string) => Elector | undefined,
): boolean {
  const { proposal, rule, zones, openedAt, deadlineAt } = record;
  const participants = record.participants.map(({ vote: _, ...participant }) => participant);
  const known = encodeValue({ proposal, rule, zones, participants, deadlineMs: deadlineAt - openedAt });
  const { kind: _, id: __, trace: ___, ...asked } = command;
  const named = asked.participants.map(({ follows, ...one }, at) => {
    const { node, zone } = (follows && electorOf(one.agent)?.follows && participants[at]) || one;
    return { ...one, node, zone };
  });
  return equal(known, encodeValue({ ...asked, participants: named }));
}

const equal = (a: Uint8Array | undefined, b: Uint8Array | undefined): boolean =>
  a === undefined || b === undefined ? a === b : Buffer.compare(a, b) === 0;
