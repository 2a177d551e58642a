/**
 * Proposals up to format 6: in memory, with limits of their own. Open proposals are bounded by refusing new ones, and
 * decisions by evicting the oldest.
 */
import * as v from 'valibot';
import type { NodeId } from '../../base/identity/node-id.ts';
import type { Value } from '../../base/value.ts';
import {
  type Command,
  commands,
  keepDecidedMs,
  type ListQuery,
  type ParticipantRecord,
  type ProposalRecord,
  pageSize,
  type Query,
  queries,
  recordSchema,
} from '../../protocols/coordination/primitives/proposals/commands.ts';
import { ProposalCore, type ProposalStore } from '../../protocols/coordination/primitives/proposals/core.ts';
import { ProposalRows } from '../../protocols/coordination/primitives/proposals/reducer.ts';
import { refused, tooMany } from '../../protocols/coordination/primitives/proposals/refusals.ts';
import { countVote, type RunningTally, runningTally } from '../../protocols/coordination/primitives/proposals/tally.ts';
import { type Answer, type CommandContext, type Context, done } from '../../protocols/store/machine/context.ts';
import type { Reducer } from '../../protocols/store/machine/reducer.ts';
import type { Converter } from '../../protocols/store/machine/row-reducer.ts';

const maxOpen = 10_000;
const maxOpenPerNode = 1_000;
const maxDecided = 10_000;
const maxBytesPerNode = 8 << 20;

interface Entry {
  readonly number: number;
  readonly header: ProposalRecord;
  readonly size: number;
  readonly byAgent: ReadonlyMap<string, ParticipantRecord>;
  /** Counted at the first vote that needs it. */
  tally?: RunningTally;
  /** What is charged for the proposal. It can be recomputed from the record. */
  bytes: number;
}

const entries = v.array(v.strictTuple([v.number(), recordSchema]));
const snapshotSchema = v.strictObject({ opened: v.number(), open: entries, decided: entries });

function makeEntry(number: number, record: ProposalRecord): Entry {
  const byAgent = new Map(record.participants.map((one) => [one.agent, one]));
  return { number, header: record, size: byAgent.size, byAgent, bytes: bytesOf(record) };
}

const forgetKey = 'forget';
const deadlineKey = (id: string): string => `deadline/${id}`;

export class MemoryProposals implements Reducer<Command, Query> {
  readonly name = 'proposals';
  readonly maxStateBytes = 20 << 20;
  /** The machine refuses the commands of later formats. */
  readonly commands = commands as Reducer<Command>['commands'];
  readonly queries = queries;
  readonly countsBytes = true;
  /** In opening order. */
  readonly #open = new Map<string, Entry>();
  /** In decision order. */
  readonly #decided = new Map<string, Entry>();
  /** Of open and decided proposals. */
  #bytes = 0;
  #opened = 0;

  apply(command: Command, context: CommandContext): Answer {
    return this.#core(context).apply(command, context.client);
  }

  query(query: Query): Answer {
    if (query.kind === 'proposals.list') return this.#list(query);
    const entry = this.#find(query.id);
    return entry === undefined ? refused('NOT_FOUND', { id: query.id }) : done(entry.header);
  }

  settled(query: Query): Value | undefined {
    return query.kind === 'proposals.decision' ? this.#decided.get(query.id)?.header : undefined;
  }

  expire(key: string, context: Context): void {
    const entry = this.#open.get(key.slice(deadlineKey('').length));
    if (key === forgetKey) this.#forget(context);
    else if (entry !== undefined) this.#core(context).expire(entry);
  }

  snapshot(): Value {
    const listed = (all: ReadonlyMap<string, Entry>): Value =>
      [...all.values()].map(({ number, header }) => [number, header]);
    return { opened: this.#opened, open: listed(this.#open), decided: listed(this.#decided) };
  }

  restore(snapshot: Value): void {
    const { opened, open, decided } = v.parse(snapshotSchema, snapshot);
    this.#open.clear();
    this.#decided.clear();
    this.#opened = opened;
    for (const [number, record] of open) this.#open.set(record.id, makeEntry(number, record));
    for (const [number, record] of decided) this.#decided.set(record.id, makeEntry(number, record));
    this.#bytes = bytesOfAll([...this.#open.values(), ...this.#decided.values()]);
  }

  #core(context: Context): ProposalCore<Entry> {
    const store: ProposalStore<Entry> = {
      find: (id) => this.#find(id),
      participant: ({ byAgent }, agent) => byAgent.get(agent),
      record: ({ header }) => header,
      add: (record) => this.#add(makeEntry(this.#opened + 1, record), context),
      reserve: (entry, bytes) => this.#makeRoom(entry.header.proposer, bytes, context) ?? this.#charge(entry, bytes),
      addVote(entry, voter, vote) {
        entry.tally ??= runningTally(entry.header);
        voter.vote = vote;
        return countVote(entry.tally, entry.header, voter, vote);
      },
      close: (entry) => this.#close(entry, context),
    };
    return new ProposalCore(store, context);
  }

  #find(id: string): Entry | undefined {
    return this.#open.get(id) ?? this.#decided.get(id);
  }

  #add(entry: Entry, context: Context): Answer | undefined {
    const { id, proposer, deadlineAt } = entry.header;
    if (this.#open.size >= maxOpen) return tooMany('proposals', maxOpen);
    if (this.#openOf(proposer).length >= maxOpenPerNode) return tooMany('proposals-per-node', maxOpenPerNode);
    const full = this.#makeRoom(proposer, entry.bytes, context);
    if (full !== undefined) return full;
    this.#opened = entry.number;
    this.#open.set(id, entry);
    this.#bytes += entry.bytes;
    context.schedule(deadlineKey(id), deadlineAt);
    return undefined;
  }

  #openOf(proposer: NodeId): Entry[] {
    return [...this.#open.values()].filter(({ header }) => header.proposer === proposer);
  }

  /** Evicts decisions until `bytes` more fit. Returns a refusal if that is not enough. */
  #makeRoom(proposer: NodeId, bytes: number, { maxBytes }: Context): Answer | undefined {
    if (bytesOfAll(this.#openOf(proposer)) + bytes > maxBytesPerNode) {
      return tooMany('proposal-bytes-per-node', maxBytesPerNode);
    }
    if (this.#bytes + bytes <= maxBytes) return undefined;
    if (bytesOfAll([...this.#open.values()]) + bytes > maxBytes) return tooMany('proposal-bytes', maxBytes);
    for (const entry of this.#decided.values()) {
      if (this.#bytes + bytes <= maxBytes) break;
      this.#drop(entry);
    }
    return undefined;
  }

  #charge(entry: Entry, bytes: number): undefined {
    entry.bytes += bytes;
    this.#bytes += bytes;
  }

  #close(entry: Entry, context: Context): ProposalRecord {
    const { id, value } = entry.header;
    this.#charge(entry, value?.length ?? 0);
    this.#open.delete(id);
    this.#decided.set(id, entry);
    context.schedule(deadlineKey(id), undefined);
    this.#forget(context);
    return entry.header;
  }

  /** Removes the decisions that are past their retention or over the limits. */
  #forget(context: Context): void {
    let next: number | undefined;
    for (const entry of this.#decided.values()) {
      const until = (entry.header.decidedAt ?? 0) + keepDecidedMs;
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
    this.#decided.delete(entry.header.id);
    this.#bytes -= entry.bytes;
  }

  #list({ agent, node, after }: ListQuery): Answer {
    const isWanted = (one: ParticipantRecord): boolean =>
      (agent === undefined || one.agent === agent) && (node === undefined || one.node === node);
    const proposals: { id: string; number: number }[] = [];
    for (const { number, header } of this.#open.values()) {
      if (number <= after || !header.participants.some(isWanted)) continue;
      if (proposals.length === pageSize) return done({ proposals, more: true });
      proposals.push({ id: header.id, number });
    }
    return done({ proposals, more: false });
  }
}

const bytesOfAll = (all: readonly Entry[]): number => all.reduce((sum, { bytes }) => sum + bytes, 0);

/** The space for a vote without a value is charged at opening, so that such a vote is never refused. */
function bytesOf({ id, proposal, zones, participants, value, trace }: ProposalRecord): number {
  // The id counts twice: it is also in the deadline key.
  let bytes = 512 + 2 * Buffer.byteLength(id) + proposal.length + (value?.length ?? 0) + (trace?.length ?? 0);
  for (const zone of zones) bytes += Buffer.byteLength(zone);
  for (const { agent, zone, vote } of participants) {
    bytes += 160 + Buffer.byteLength(agent) + Buffer.byteLength(zone);
    bytes += (vote?.value?.length ?? 0) + Buffer.byteLength(vote?.reason ?? '');
  }
  return bytes;
}

export const convertProposals: Converter = (snapshot, _deadlines, context) => {
  const { opened, open, decided } = v.parse(snapshotSchema, snapshot);
  const store = new ProposalRows(context);
  if (opened > 0) store.setLastNumber(opened, '' as NodeId);
  for (const [number, record] of [...open, ...decided]) store.write(number, record);
};
