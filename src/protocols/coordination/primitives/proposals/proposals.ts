/** The public interface of decisions by vote. */
import type { NodeId } from '../../../../base/identity/node-id.ts';
import type { AgentId, Value } from '../../../../base/value.ts';
import type { Certificate } from '../../../store/certificates/certificate.ts';
import type { InScope, OrderingOptions } from '../../../store/options.ts';
import type { Invitee } from '../invitee.ts';

/**
 * The rule for accepting a proposal. Votes are counted per value, and the first value to meet the rule wins.
 *
 * | rule | accepted with |
 * | --- | --- |
 * | `'majority'` | more than half of the total weight |
 * | `'unanimous'` | all participants |
 * | `{ quorum: n }` | n participants, of any weight |
 * | `{ weighted: w }` | weight w or more |
 * | `{ byzantine: f }` | ⌊(n + f) / 2⌋ + 1 of the n participants, where n ≥ 3f + 1 |
 *
 * With `byzantine`, two values can never both meet the rule, even if f participants are malicious. This f is
 * unrelated to the `f` of the validators. Votes are final, and a missing vote counts neither for nor against.
 */
export type DecisionRule =
  | 'majority'
  | 'unanimous'
  | { readonly quorum: number }
  | { readonly weighted: number }
  | { readonly byzantine: number };

/** An agent that may vote, with its node and weight. */
export interface ParticipantSpec {
  readonly agent: AgentId;
  /** A whole number from 1 to 1,000,000. Default 1. */
  readonly weight?: number | undefined;
  /** The only node from which its vote counts. Default: as for an id in `participants`. */
  readonly node?: NodeId | undefined;
  /** Default: the agent's zone in the registry, or `default` if the agent is not registered. */
  readonly zone?: string | undefined;
}

export interface ProposeOptions {
  /** Identifies the proposal. Proposing again with the same id and terms is idempotent. Default: random. */
  readonly id?: string | undefined;
  /**
   * 1 to 256. An agent that can sleep is woken, and votes from wherever it runs. For any other agent, only a vote from
   * its present node counts, even if it moves.
   */
  readonly participants: readonly (
    | Invitee
    | (Exclude<Invitee, AgentId> & Pick<ParticipantSpec, 'weight' | 'zone'>)
    | ParticipantSpec
  )[];
  /** The proposed value. At most 32 KiB, encoded. */
  readonly proposal: Value;
  /** Default `'majority'`. */
  readonly rule?: DecisionRule | undefined;
  /** In addition to the rule, the value needs more than half of the participants' weight in each of these zones. */
  readonly zones?: readonly string[] | undefined;
  /** How long the vote may last, milliseconds, up to seven days. Default `coordination.timeoutMs`. */
  readonly deadlineMs?: number | undefined;
  /**
   * Aborting withdraws the proposal. Unless it is already decided, it ends immediately with the outcome `withdrawn`.
   */
  readonly signal?: AbortSignal | undefined;
}

/** How a proposal ended. `rejected`: no value could meet the rule any more. `expired`: the deadline passed. */
export type DecisionOutcome = 'accepted' | 'rejected' | 'expired' | 'withdrawn';

export interface Participant {
  readonly agent: AgentId;
  /** The node that has voted for it, or else its node at the opening. One that was asleep has an id of no member. */
  readonly node: NodeId;
  readonly zone: string;
  readonly weight: number;
}

/** A proposal that voters are asked about. Times are agreed time, milliseconds since 1970. */
export interface Proposal<Proposed = Value> {
  readonly id: string;
  /** The node that proposed it. */
  readonly proposer: NodeId;
  readonly proposal: Proposed;
  readonly participants: readonly Participant[];
  readonly rule: DecisionRule;
  readonly zones: readonly string[];
  readonly openedAt: number;
  readonly deadlineAt: number;
  readonly votes: readonly Vote<Proposed>[];
}

export interface Vote<Chosen = Value> {
  readonly agent: AgentId;
  readonly node: NodeId;
  readonly accept: boolean;
  /** The value voted for: the voter's own, or the unchanged proposal. Undefined for a rejection. */
  readonly value: Chosen | undefined;
  readonly reason: string | undefined;
  /** The nodes that could host the agent when it voted, if its kind names them. `node` is one of them. */
  readonly hosts?: readonly NodeId[];
  /** Agreed time, milliseconds since 1970. */
  readonly at: number;
}

/** The vote counts of a proposal. */
export interface Tally<Chosen = Value> {
  /** The unit of the numbers below: weight for `majority`, `unanimous` and `weighted`, otherwise participants. */
  readonly counts: 'weight' | 'participants';
  readonly needed: number;
  readonly total: number;
  /** Each value that received votes, highest count first. */
  readonly choices: readonly { readonly value: Chosen; readonly count: number; readonly agents: readonly AgentId[] }[];
  readonly rejected: number;
  readonly missing: number;
}

/** The final result of a proposal. It is the same on every node, and never changes. */
export interface Decision<Chosen = Value> {
  readonly id: string;
  readonly accepted: boolean;
  readonly outcome: DecisionOutcome;
  /** The value that was accepted; undefined when none was. */
  readonly value: Chosen | undefined;
  readonly votes: readonly Vote<Chosen>[];
  /** Participants that had not voted when it was decided. */
  readonly missing: readonly AgentId[];
  readonly tally: Tally<Chosen>;
  /** Agreed time, milliseconds since 1970. */
  readonly decidedAt: number;
  /**
   * Returns a certificate that a third party can verify offline with `verifyDecision` of `quorate/certificates`.
   * Rejects with `NO_QUORUM`, or with `NOT_FOUND` once the decision is no longer stored.
   */
  certificate(): Promise<Certificate>;
}

/**
 * A vote. With `value`, it accepts that value instead of the proposed one. The encoded value is limited to 32 KiB
 * divided by the number of participants.
 */
export interface Ballot {
  readonly accept: boolean;
  readonly value?: Value;
  /** An explanation for people. It is truncated to 128 characters, and omitted if the value leaves no space. */
  readonly reason?: string | undefined;
}

/** Votes on behalf of an agent. Returns a ballot, or a boolean for accept or reject. */
export type Voter<Proposed = Value> = (
  proposal: Proposal<Proposed>,
  context: { /** Aborts when the answer is no longer needed. */ readonly signal: AbortSignal },
) => Ballot | boolean | Promise<Ballot | boolean>;

export interface Proposals {
  /**
   * Opens a vote and resolves with the decision. The proposal is accepted as soon as the rule is met, and rejected as
   * soon as the rule can no longer be met. Otherwise it expires at the deadline. Participants that do not vote are not
   * an error; the decision lists them.
   *
   * Throws the reason of `signal`, `INVALID_ARGUMENT`, `LIMIT_EXCEEDED`, `PAYLOAD_TOO_LARGE`, or:
   * - `NOT_FOUND`: an agent is not registered.
   * - `TOO_FEW_PARTICIPANTS`: the rule needs `data.minimum` participants.
   * - `ALREADY_EXISTS`: the id exists with other terms.
   * - `NO_VALIDATORS`, `NO_QUORUM`: nothing was proposed.
   * - `UNKNOWN_OUTCOME`: the validators stopped responding. Call `decision(data.id)` later.
   *
   * @example
   * const { accepted, value, missing } = await mesh.coordination.propose({
   *   participants: ['planner', 'coder', 'reviewer'],
   *   proposal: { task: 'parser', owner: 'coder' },
   *   rule: 'majority',
   *   deadlineMs: 10_000,
   * });
   */
  propose<Chosen = Value>(options: ProposeOptions & InScope): Promise<Decision<Chosen>>;
  /**
   * Calls `vote` for every proposal that this agent may vote on from this node, including those already open. Returns a
   * function that removes the voter. If `vote` throws, the error is logged and no vote is cast. Throws `ALREADY_EXISTS`
   * if the agent already has a voter on this node.
   *
   * @example
   * mesh.coordination.voter<Task>('reviewer', ({ proposal }) => ({
   *   accept: proposal.owner !== 'reviewer',
   *   reason: 'I am busy',
   * }));
   */
  voter<Proposed = Value>(agent: AgentId, vote: Voter<Proposed>): () => void;
  /**
   * Casts one vote. Call it on the node that hosts the agent. Repeating the same vote has no effect.
   *
   * Throws `NOT_FOUND`, `PAYLOAD_TOO_LARGE`, `NO_QUORUM`, `UNKNOWN_OUTCOME` (safe to repeat), or `NOT_PERMITTED` with
   * the `data.reason` `not-a-participant`, `lives-elsewhere`, `voted-already` or `decided`.
   */
  vote(id: string, ballot: Ballot & OrderingOptions & InScope & { readonly as: AgentId }): Promise<void>;
  /**
   * Lists up to `limit` (default 100) open proposals, oldest first. With `agent`, only those that it may vote on. In
   * place of `scope`, `zone` names any zone or home.
   */
  openProposals(
    options?: OrderingOptions &
      InScope & {
        readonly zone?: string | undefined;
        readonly agent?: AgentId | undefined;
        readonly limit?: number | undefined;
      },
  ): Promise<readonly Proposal[]>;
  /**
   * Waits for the decision on a proposal from any node. With `wait: false` it returns or throws immediately. Decisions
   * are kept for ten minutes, or for one minute above 75 % of the storage quota.
   *
   * Throws `NOT_FOUND` (unknown or no longer stored), `NOT_SETTLED` (still open after `timeoutMs`; with `wait: false`,
   * `data.participants` has their ids), or `NO_QUORUM`.
   */
  decision<Chosen = Value>(
    id: string,
    options?: OrderingOptions & InScope & { readonly wait?: boolean | undefined },
  ): Promise<Decision<Chosen>>;
}
