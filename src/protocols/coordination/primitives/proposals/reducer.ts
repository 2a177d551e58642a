/**
 * The proposals reducer. Opening a proposal fixes who may vote, from which node, and until when. The rule is evaluated
 * after each vote, and the first decision is final.
 *
 * Invariants:
 * - Each participant votes once, and only from its node.
 * - With `byzantine: f`, no second value could have been accepted.
 * - Open proposals are bounded by refusing new ones, and decisions by evicting the oldest.
 * - There is always space for a vote without a value.
 */
import * as v from 'valibot';
import { decodeValue, encodeValue } from '../../../../base/encoding/codec.ts';
import type { NodeId } from '../../../../base/identity/node-id.ts';
import type { Value } from '../../../../base/value.ts';
import { type Answer, type CommandContext, type Context, done } from '../../machine/context.ts';
import type { Reducer } from '../../machine/reducer.ts';
import {
  type Command,
  commands,
  decisionTopic,
  keepDecidedMs,
  maxBytesPerNode,
  maxDecided,
  maxOpen,
  maxOpenPerNode,
  nodeTopic,
  type OpenCommand,
  type ProposalRecord,
  pageSize,
  type Query,
  queries,
  recordSchema,
  type SeatRecord,
  type VoteCommand,
  type VoteRecord,
  voteBytes,
} from './commands.ts';
import type { DecisionOutcome } from './proposals.ts';
import { type Reason, refused, tooMany } from './refusals.ts';
import { judge, ruleProblem } from './tally.ts';

/** One proposal: the record that is stored and returned, and the data derived from it. */
interface Entry {
  /** Increases in opening order. */
  readonly number: number;
  readonly record: ProposalRecord;
  /** By agent. */
  readonly seats: ReadonlyMap<string, SeatRecord>;
  /** The bytes charged for the proposal. It can be recomputed from the record. */
  size: number;
}

/** The form of an entry in a snapshot. */
const entrySchema = v.strictTuple([v.number(), recordSchema]);

function makeEntry([number, record]: v.InferOutput<typeof entrySchema>): Entry {
  const seats = new Map(record.participants.map((seat) => [seat.agent, seat]));
  return { number, record, seats, size: sizeOf(record) };
}

const forgetKey = 'forget';
const deadlineKey = (id: string): string => `deadline/${id}`;

export class ProposalsReducer implements Reducer<Command, Query> {
  readonly name = 'proposals';
  readonly maxStateBytes = 20 << 20;
  readonly commands = commands;
  readonly queries = queries;
  readonly countsBytes = true;
  /** In opening order. */
  readonly #open = new Map<string, Entry>();
  /** In decision order. */
  readonly #decided = new Map<string, Entry>();
  /** The total size of open and decided proposals. */
  #bytes = 0;
  #opened = 0;

  apply(command: Command, context: CommandContext): Answer {
    switch (command.kind) {
      case 'proposals.open':
        return this.#onOpen(command, context);
      case 'proposals.vote':
        return this.#onVote(command, context);
      case 'proposals.withdraw':
        return this.#onWithdraw(command.id, context);
    }
  }

  query(query: Query): Answer {
    if (query.kind === 'proposals.list') return this.#list(query);
    const entry = this.#find(query.id);
    return entry === undefined ? refused('NOT_FOUND', { id: query.id }) : done(entry.record);
  }

  settled(query: Query): Value | undefined {
    if (query.kind !== 'proposals.decision') return undefined;
    return this.#decided.get(query.id)?.record;
  }

  expire(key: string, context: Context): void {
    if (key === forgetKey) {
      this.#forget(context);
      return;
    }
    const entry = this.#open.get(key.slice(deadlineKey('').length));
    if (entry !== undefined) this.#decide(entry, 'expired', undefined, context);
  }

  snapshot(): Value {
    const listed = (entries: ReadonlyMap<string, Entry>): Value =>
      [...entries.values()].map(({ number, record }) => [number, record]);
    return { opened: this.#opened, open: listed(this.#open), decided: listed(this.#decided) };
  }

  restore(snapshot: Value): void {
    const state = v.parse(snapshotSchema, snapshot);
    this.#open.clear();
    this.#decided.clear();
    this.#bytes = 0;
    this.#opened = state.opened;
    for (const stored of state.open) this.#add(this.#open, makeEntry(stored));
    for (const stored of state.decided) this.#add(this.#decided, makeEntry(stored));
  }

  #add(entries: Map<string, Entry>, entry: Entry): void {
    entries.set(entry.record.id, entry);
    this.#bytes += entry.size;
  }

  #find(id: string): Entry | undefined {
    return this.#open.get(id) ?? this.#decided.get(id);
  }

  #onOpen(command: OpenCommand, context: CommandContext): Answer {
    const known = this.#find(command.id);
    if (known !== undefined) {
      const { record } = known;
      return sameTerms(record, command) ? done({ state: record.state }) : refused('ALREADY_EXISTS', { id: command.id });
    }
    const wrong = unsound(command);
    if (wrong !== undefined) return wrong;
    const { kind: _, deadlineMs, ...terms } = command;
    const { client: proposer, time: openedAt } = context;
    const deadlineAt = openedAt + deadlineMs;
    const entry = makeEntry([this.#opened + 1, { ...terms, proposer, openedAt, deadlineAt, state: 'open' }]);
    const full = this.#noRoomFor(entry, context);
    if (full !== undefined) return full;
    this.#opened = entry.number;
    this.#add(this.#open, entry);
    context.schedule(deadlineKey(command.id), deadlineAt);
    this.#notifyNodes(entry, 'opened', context);
    return done({ state: 'open' });
  }

  #noRoomFor({ record: { proposer }, size }: Entry, context: Context): Answer | undefined {
    if (this.#open.size >= maxOpen) return tooMany('proposals', maxOpen);
    if (this.#openOf(proposer).length >= maxOpenPerNode) {
      return tooMany('proposals-per-node', maxOpenPerNode);
    }
    return this.#makeRoom(proposer, size, context);
  }

  #openOf(proposer: NodeId): Entry[] {
    return [...this.#open.values()].filter(({ record }) => record.proposer === proposer);
  }

  /** Evicts decisions until `bytes` more fit. Returns a refusal if that is not enough. */
  #makeRoom(proposer: NodeId, bytes: number, { maxBytes }: Context): Answer | undefined {
    if (sizeOfAll(this.#openOf(proposer)) + bytes > maxBytesPerNode) {
      return tooMany('proposal-bytes-per-node', maxBytesPerNode);
    }
    if (this.#bytes + bytes <= maxBytes) return undefined;
    if (sizeOfAll(this.#open.values()) + bytes > maxBytes) {
      return tooMany('proposal-bytes', maxBytes);
    }
    for (const entry of this.#decided.values()) {
      if (this.#bytes + bytes <= maxBytes) break;
      this.#drop(entry);
    }
    return undefined;
  }

  #onVote(command: VoteCommand, context: CommandContext): Answer {
    const { id, agent } = command;
    const entry = this.#find(id);
    if (entry === undefined) return refused('NOT_FOUND', { id });
    const { record } = entry;
    const seat = entry.seats.get(agent);
    if (seat === undefined) return refused('NOT_PERMITTED', { id, agent, reason: 'not-a-participant' });
    if (seat.node !== context.client) {
      return refused('NOT_PERMITTED', { id, agent, reason: 'lives-elsewhere', node: seat.node });
    }
    // A vote for the proposed value is the same as a vote without a value.
    const asItIs = command.value === undefined || equal(command.value, record.proposal);
    const value = asItIs ? undefined : command.value;
    if (seat.vote !== undefined) {
      const same = seat.vote.accept === command.accept && equal(seat.vote.value, value);
      return same ? done({ state: record.state }) : refused('NOT_PERMITTED', { id, agent, reason: 'voted-already' });
    }
    if (record.state !== 'open') {
      return refused('NOT_PERMITTED', { id, agent, reason: 'decided', outcome: record.state });
    }
    if (!command.accept && command.value !== undefined) {
      return refused('INVALID_ARGUMENT', { reason: 'rejection-with-value' });
    }
    if (value !== undefined && !decodeValue(value).ok) return refused('INVALID_ARGUMENT', { reason: 'not-encoded' });
    const full = this.#admitExtra(entry, value?.length ?? 0, 0, context);
    if (full !== undefined) return full;
    // The reason is only informational. Without space for it, it is dropped and the vote still counts.
    const reasonBytes = Buffer.byteLength(command.reason ?? '');
    const hasRoom = this.#admitExtra(entry, reasonBytes, value?.length ?? 0, context) === undefined;
    const reason = hasRoom ? command.reason : undefined;
    seat.vote = {
      accept: command.accept,
      at: context.time,
      ...(value === undefined ? {} : { value }),
      ...(reason === undefined ? {} : { reason }),
    };
    const verdict = judge(record);
    if (verdict.kind === 'accepted') this.#decide(entry, 'accepted', verdict.value, context);
    else if (verdict.kind === 'rejected') this.#decide(entry, 'rejected', undefined, context);
    return done({ state: record.state });
  }

  /** Charges the extra bytes of a vote, or returns a refusal. `before` is the part already charged for this vote. */
  #admitExtra(entry: Entry, bytes: number, before: number, context: Context): Answer | undefined {
    if (bytes === 0) return undefined;
    const { id, proposer, participants } = entry.record;
    const limit = voteBytes(participants.length);
    if (before + bytes > limit) return refused('PAYLOAD_TOO_LARGE', { id, bytes: before + bytes, limit });
    const full = this.#makeRoom(proposer, bytes, context);
    if (full === undefined) this.#charge(entry, bytes);
    return full;
  }

  #charge(entry: Entry, bytes: number): void {
    entry.size += bytes;
    this.#bytes += bytes;
  }

  #onWithdraw(id: string, context: CommandContext): Answer {
    const entry = this.#find(id);
    if (entry === undefined) return refused('NOT_FOUND', { id });
    const { record } = entry;
    if (record.proposer !== context.client) return refused('NOT_PERMITTED', { id, reason: 'not-the-proposer' });
    if (record.state === 'open') this.#decide(entry, 'withdrawn', undefined, context);
    return done({ state: record.state });
  }

  #decide(entry: Entry, outcome: DecisionOutcome, value: Uint8Array | undefined, context: Context): void {
    const { record } = entry;
    record.state = outcome;
    record.decidedAt = context.time;
    if (value !== undefined) record.value = value;
    this.#charge(entry, value?.length ?? 0);
    this.#open.delete(record.id);
    this.#decided.set(record.id, entry);
    context.schedule(deadlineKey(record.id), undefined);
    context.emit(decisionTopic(record.id), record);
    this.#notifyNodes(entry, 'closed', context);
    this.#forget(context);
  }

  /** Removes the decisions that are past their retention or over the limits. */
  #forget(context: Context): void {
    let next: number | undefined;
    for (const entry of this.#decided.values()) {
      const until = (entry.record.decidedAt ?? 0) + keepDecidedMs;
      const hasRoom = this.#bytes <= context.maxBytes || this.#decided.size === 1;
      if (until > context.time && this.#decided.size <= maxDecided && hasRoom) {
        next = until;
        break;
      }
      this.#drop(entry);
    }
    context.schedule(forgetKey, next);
  }

  #drop(entry: Entry): void {
    this.#decided.delete(entry.record.id);
    this.#bytes -= entry.size;
  }

  #notifyNodes({ record: { id, participants } }: Entry, kind: 'opened' | 'closed', context: Context): void {
    for (const node of new Set(participants.map((seat) => seat.node))) context.emit(nodeTopic(node), { kind, id });
  }

  #list({ agent, node, after }: Extract<Query, { kind: 'proposals.list' }>): Answer {
    const isWanted = (seat: SeatRecord): boolean =>
      (agent === undefined || seat.agent === agent) && (node === undefined || seat.node === node);
    const proposals: { id: string; number: number }[] = [];
    for (const { number, record } of this.#open.values()) {
      if (number <= after || !record.participants.some(isWanted)) continue;
      if (proposals.length === pageSize) return done({ proposals, more: true });
      proposals.push({ id: record.id, number });
    }
    return done({ proposals, more: false });
  }
}

const snapshotSchema = v.strictObject({
  opened: v.number(),
  open: v.array(entrySchema),
  decided: v.array(entrySchema),
});

function unsound({ participants, zones, rule, proposal }: OpenCommand): Answer | undefined {
  const wrong = (reason: Reason): Answer => refused('INVALID_ARGUMENT', { reason });
  if (new Set(participants.map(({ agent }) => agent)).size !== participants.length) {
    return wrong('duplicate-participant');
  }
  if (new Set(zones).size !== zones.length) return wrong('duplicate-zone');
  const empty = zones.find((zone) => participants.every((seat) => seat.zone !== zone));
  if (empty !== undefined) return refused('INVALID_ARGUMENT', { reason: 'empty-zone', zone: empty });
  if (!decodeValue(proposal).ok) return wrong('not-encoded');
  const problem = ruleProblem(rule, participants);
  if (problem === 'too-heavy') return wrong('too-little-weight');
  return problem === undefined ? undefined : refused('TOO_FEW_PARTICIPANTS', { ...problem });
}

/** Returns whether the command has the same terms as the record. The proposing node may differ. */
function sameTerms(record: ProposalRecord, command: OpenCommand): boolean {
  const { proposal, rule, zones, openedAt, deadlineAt } = record;
  const participants = record.participants.map(({ vote: _, ...seat }) => seat);
  const known = encodeValue({ proposal, rule, zones, participants, deadlineMs: deadlineAt - openedAt });
  const { kind: _, id: __, trace: ___, ...asked } = command;
  return equal(known, encodeValue(asked));
}

const equal = (a: Uint8Array | undefined, b: Uint8Array | undefined): boolean =>
  a === undefined || b === undefined ? a === b : Buffer.compare(a, b) === 0;

const sizeOfAll = (entries: Iterable<Entry>): number => {
  let sum = 0;
  for (const { size } of entries) sum += size;
  return sum;
};

/**
 * The space for a vote without a value is charged at opening, so that such a vote is never refused for lack of space.
 */
const seatBytes = 160;
const entryBytes = 512;

function sizeOf({ id, proposal, zones, participants, value, trace }: ProposalRecord): number {
  // The id counts twice: it is also in the deadline key.
  let size = entryBytes + 2 * Buffer.byteLength(id) + proposal.length + (value?.length ?? 0) + (trace?.length ?? 0);
  for (const zone of zones) size += Buffer.byteLength(zone);
  for (const { agent, zone, vote } of participants) {
    size += seatBytes + Buffer.byteLength(agent) + Buffer.byteLength(zone) + extraBytes(vote);
  }
  return size;
}

/** Returns the size of a vote beyond `seatBytes`. */
function extraBytes(vote: Pick<VoteRecord, 'value' | 'reason'> | undefined): number {
  return (vote?.value?.length ?? 0) + Buffer.byteLength(vote?.reason ?? '');
}
