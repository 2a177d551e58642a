/** Commands, queries, records and limits of proposals. */
import * as v from 'valibot';
import { isNodeId, type NodeId } from '../../../../base/identity/node-id.ts';
import type { Value } from '../../../../base/value.ts';
import { bytes, maxValueBytes, name, since, trace, whole } from '../../../store/declare.ts';

/**
 * Participants in a vote. More are refused with `INVALID_ARGUMENT`.
 * @limit Coordination
 */
export const maxParticipants = 256;
export const maxZones = 64;
export const maxWeight = 1_000_000;
/** Seven days: longer than a caller should wait for agents. */
export const maxDeadlineMs = 604_800_000;
export const maxReasonLength = 128;
/**
 * Bytes that votes may add to one proposal, split equally among the participants. With this limit, the decision on the
 * largest proposal still fits into one reply.
 */
const votesBytes = 32 * 1024;
export const voteBytes = (participants: number): number => Math.floor(votesBytes / participants);
/**
 * How long the decision of a vote is kept, unless storage is short.
 * @limit Coordination
 */
export const keepDecidedMs = 600_000;
/** Runs that wait for one decision. */
export const maxKeepers = 256;
/** Number of ids in one reply to `list`. */
export const pageSize = 100;

const node = v.pipe(
  v.string(),
  v.maxLength(64),
  v.check((text) => isNodeId(text), 'no node id'),
  v.transform((text) => text as NodeId),
);
const valueBytes = bytes(maxValueBytes);

const participant = v.strictObject({ agent: name, node, zone: name, weight: whole(1, maxWeight) });
/** With `follows`, the vote also counts from the node that holds the agent by then. Records do not show that. */
const elector = v.strictObject({ ...participant.entries, follows: since(8, v.exactOptional(v.literal(true))) });
export const ruleSchema = v.union([
  v.picklist(['majority', 'unanimous']),
  v.strictObject({ quorum: whole(1, maxParticipants) }),
  v.strictObject({ weighted: whole(1, maxParticipants * maxWeight) }),
  v.strictObject({ byzantine: whole(0, maxParticipants) }),
]);

export const commands = v.variant('kind', [
  v.strictObject({
    kind: v.literal('proposals.open'),
    id: name,
    participants: v.pipe(v.array(elector), v.minLength(1), v.maxLength(maxParticipants)),
    proposal: valueBytes,
    rule: ruleSchema,
    zones: v.pipe(v.array(name), v.maxLength(maxZones)),
    deadlineMs: whole(1, maxDeadlineMs),
    trace: v.optional(trace),
  }),
  v.strictObject({
    kind: v.literal('proposals.vote'),
    id: name,
    agent: name,
    accept: v.boolean(),
    value: v.optional(valueBytes),
    reason: v.optional(v.pipe(v.string(), v.maxLength(maxReasonLength))),
  }),
  v.strictObject({ kind: v.literal('proposals.withdraw'), id: name }),
  // From the journal: a run answers the invitation of this agent; a run no longer waits for the decision.
  v.strictObject({ kind: since(8, v.literal('proposals.attend')), id: name, agent: name }),
  v.strictObject({ kind: since(8, v.literal('proposals.free')), id: name }),
  /** The participant is gone, so the proposal no longer waits for its vote. */
  v.strictObject({ kind: since(9, v.literal('proposals.lose')), id: name, agent: name }),
]);
export type AnyCommand = v.InferOutput<typeof commands>;
export type Command = Exclude<AnyCommand, { kind: 'proposals.attend' | 'proposals.free' | 'proposals.lose' }>;
export type OpenCommand = Extract<Command, { kind: 'proposals.open' }>;
export type VoteCommand = Extract<Command, { kind: 'proposals.vote' }>;

export const queries = v.variant('kind', [
  /** Returns the record of an open or decided proposal. */
  v.strictObject({ kind: v.literal('proposals.get'), id: name }),
  /** Returns the same record. This is the query that a certificate of the decision refers to. */
  v.strictObject({ kind: v.literal('proposals.decision'), id: name }),
  /** Lists the open proposals for one agent, or for the agents of one node. `after` is the last number already seen. */
  v.strictObject({
    kind: v.literal('proposals.list'),
    agent: v.optional(name),
    node: v.optional(node),
    after: whole(),
  }),
]);
export type Query = v.InferOutput<typeof queries>;
export type ListQuery = Extract<Query, { kind: 'proposals.list' }>;

const vote = v.strictObject({
  accept: v.boolean(),
  at: v.number(),
  value: v.optional(bytes()),
  reason: v.optional(v.string()),
  /**
   * The nodes that could host the agent when it voted, if its kind names them. A number is the position of an earlier
   * participant with the same list, so that the largest vote still fits into one reply.
   */
  hosts: v.optional(v.union([v.array(node), whole()])),
});
/**
 * A proposal as it appears in replies, events and certificates. Values are encoded. An absent `value` stands for the
 * unchanged proposal.
 */
export const recordSchema = v.strictObject({
  id: v.string(),
  proposer: node,
  proposal: bytes(),
  rule: ruleSchema,
  zones: v.array(v.string()),
  participants: v.array(v.strictObject({ ...participant.entries, vote: v.optional(vote) })),
  openedAt: v.number(),
  deadlineAt: v.number(),
  state: v.picklist(['open', 'accepted', 'rejected', 'expired', 'withdrawn']),
  decidedAt: v.optional(v.number()),
  value: v.optional(bytes()),
  trace: v.optional(trace),
});
export type ProposalRecord = v.InferOutput<typeof recordSchema>;
export type ParticipantRecord = ProposalRecord['participants'][number];
export type Elector = ParticipantRecord & { readonly follows?: true };
export type VoteRecord = NonNullable<ParticipantRecord['vote']>;

export const pageSchema = v.strictObject({
  proposals: v.array(v.strictObject({ id: v.string(), number: v.number() })),
  more: v.boolean(),
});

/** Parses the record in a reply, event or certificate. Returns undefined for any other value. */
export function readRecord(value: Value): ProposalRecord | undefined {
  const parsed = v.safeParse(recordSchema, value);
  return parsed.success ? parsed.output : undefined;
}

export const decisionTopic = (id: string): string => `proposals/decision/${id}`;
/**
 * Returns the topic that notifies a node of proposals for its agents: `{ kind: 'opened' | 'closed', id }`. That of
 * `noNode` has those whose participants may move.
 */
export const nodeTopic = (id: NodeId): string => `proposals/node/${id}`;
