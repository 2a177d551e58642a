/** Keeps proposals in rows. Each participant has a row of its own, so a vote reads and writes no other vote. */

import * as v from 'valibot';
import { type NodeId, noNode } from '../../../../base/identity/node-id.ts';
import type { Value } from '../../../../base/value.ts';
import type { QuotaClass, RowCommandContext, RowContext, RowDeadline, RowReducer } from '../../../store/declare.ts';
import {
  type Answer,
  dateAt,
  done,
  type Payer,
  type RowReader,
  type RunCall,
  since,
  table,
} from '../../../store/declare.ts';
import { type NamedQuery, namedQuery, pageOfNamedIn } from '../named.ts';
import { primitiveRules } from '../rules.ts';
import {
  type AnyCommand,
  commands,
  type Elector,
  keepDecidedMs,
  type ListQuery,
  maxKeepers,
  type ParticipantRecord,
  type ProposalRecord,
  pageSize,
  type Query,
  queries,
  type VoteRecord,
} from './commands.ts';
import { nodesOf, ProposalCore, type ProposalStore, type StoredProposal, voteRecord } from './core.ts';
import { refused, tooMany } from './refusals.ts';
import {
  type Amounts,
  amountsOf,
  canPassWithout,
  countVote,
  type RunningTally,
  runningTally,
  type Verdict,
} from './tally.ts';

/** A decision is kept this long even if space is short, so that its proposer can read and certify it. */
const leastKeptMs = 60_000;
/** How many proposals one page of a list looks at. */
const maxScanned = 1_000;
/** How many decided proposals `proposals.latest` names. */
const maxLatest = 10;

const rowQueries = v.variant('kind', [
  ...queries.options,
  v.strictObject({ kind: since(8, v.literal('proposals.latest')) }),
  namedQuery('proposals.named'),
]);
type RowQuery = Query | { readonly kind: 'proposals.latest' } | (NamedQuery & { readonly kind: 'proposals.named' });

interface Stored extends StoredProposal {
  /** Increases in opening order. */
  readonly number: number;
}
/** An elector that follows its agent keeps the node that was named, and has the node that has voted at its end. */
type ParticipantRow = readonly [
  position: number,
  node: NodeId,
  zone: string,
  weight: number,
  vote?: VoteRow | undefined,
  via?: NodeId,
];
type VoteRow = Parameters<typeof voteRecord>;
/** An entry of the list of all open proposals, of those of an agent, or of those of a node. '' stands for any. */
type Listing = readonly [agent: string, node: string, number: number];

const lastNumber = table<[], number>('proposals.last');
const proposals = table<[id: string], Stored>('proposals.header');
const participants = table<[number: number, agent: string], ParticipantRow>('proposals.participant');
// These have rows only while the proposal is open.
const tallies = table<[number: number], readonly [needed: Amounts, missing: Amounts]>('proposals.tally');
const choices = table<[number: number, key: string], Amounts>('proposals.choice');
/** The participants that are gone. They stay missing in the record, and a vote that is cast by hand still counts. */
const gone = table<[number: number, agent: string], Amounts>('proposals.gone');
const listings = table<Listing, string>('proposals.open');
/** The ids of the proposals that were decided with the rule `latestDecisions`. */
const decided = table<[at: number, number: number], string>('proposals.decided');
/** The runs that answer invitations. */
const attendees = table<[number: number, agent: string], RunCall>('proposals.attendee');
/** The runs for which the proposal is kept, and whether it was that run which opened it. */
const keepers = table<[number: number, ...RunCall], boolean>('proposals.keeper');

export class ProposalsReducer implements RowReducer<AnyCommand, RowQuery> {
  readonly name = 'proposals';
  readonly commands = commands;
  readonly queries = rowQueries;

  quotaClassOf(command: AnyCommand): QuotaClass {
    if (command.kind === 'proposals.open') return 'new';
    return command.kind === 'proposals.vote' && command.value !== undefined ? 'open' : 'end';
  }

  apply(command: AnyCommand, context: RowCommandContext): Answer {
    const { rows, client, claimant } = context;
    const { id } = command;
    const store = new ProposalRows(context);
    const core = new ProposalCore(store, context);
    if (command.kind === 'proposals.lose') return lose(command, store, core, client);
    const before = claimant && store.find(id);
    if (command.kind !== 'proposals.attend' && command.kind !== 'proposals.free') {
      const answer = core.apply(command, client);
      return answer.ok && claimant ? store.keep(store.find(id) as Stored, claimant.call, before === undefined) : answer;
    }
    if (claimant === undefined || before === undefined) return refused('NOT_FOUND', { id });
    if (command.kind === 'proposals.free') {
      const hasOpened = rows.get(keepers, [before.number, ...claimant.call]);
      rows.delete(keepers, [before.number, ...claimant.call]);
      if (hasOpened && rows.first(keepers, [before.number]) === undefined) core.withdraw(before);
      return done();
    }
    const elector = core.electorOf(before, command.agent, client);
    if ('ok' in elector) return elector;
    if (before.header.state !== 'open') return refused('NOT_PERMITTED', { id, reason: 'decided' });
    rows.put(attendees, [before.number, command.agent], claimant.call, payerOf(before));
    return done();
  }

  query(query: RowQuery, rows: RowReader): Answer {
    if (query.kind === 'proposals.latest')
      return done(Array.from(rows.range(decided, [], { reverse: true }).take(maxLatest), ([, id]) => id));
    if (query.kind === 'proposals.named') return done(pageOfNamedIn(rows, listings, query));
    if (query.kind === 'proposals.list') return list(rows, query);
    const found = rows.get(proposals, [query.id]);
    return found === undefined ? refused('NOT_FOUND', { id: query.id }) : done(recordOf(rows, found));
  }

  settled(query: RowQuery, rows: RowReader): Value | undefined {
    const found = query.kind === 'proposals.decision' ? rows.get(proposals, [query.id]) : undefined;
    return found === undefined || found.header.state === 'open' ? undefined : recordOf(rows, found);
  }

  expire({ at, key, kind }: RowDeadline, context: RowContext): void {
    const store = new ProposalRows(context);
    const found = store.find(key as string) as Stored;
    if (kind === 'timer') new ProposalCore(store, context).expire(found);
    else if (context.rows.first(keepers, [found.number]) !== undefined)
      context.schedule({ at: context.time + keepDecidedMs, key, kind: 'retention' }, payerOf(found));
    else if (kind === 'spare') store.remove(found);
    else context.schedule({ at: at - leastKeptMs + keepDecidedMs, key, kind: 'spare' }, payerOf(found));
  }

  isBlank(rows: RowReader): boolean {
    return !rows.has(lastNumber, []);
  }
}

/** Only the validators, as `noNode`, and a node that could vote for a participant can say that it is gone. */
function lose(
  { id, agent }: AnyCommand & { kind: 'proposals.lose' },
  store: ProposalRows,
  core: ProposalCore<Stored>,
  client: NodeId,
): Answer {
  const proposal = store.find(id);
  if (proposal?.header.state !== 'open') return done();
  const elector = client === noNode ? store.participant(proposal, agent) : core.electorOf(proposal, agent, client);
  if (elector !== undefined && 'ok' in elector) return elector;
  if (elector !== undefined && elector.vote === undefined && !store.lose(proposal, elector)) core.reject(proposal);
  return done();
}

export class ProposalRows implements ProposalStore<Stored> {
  readonly #context: RowContext;

  constructor(context: RowContext) {
    this.#context = context;
  }

  find(id: string): Stored | undefined {
    return this.#context.rows.get(proposals, [id]);
  }

  participant({ number }: Stored, agent: string): Elector | undefined {
    const row = this.#context.rows.get(participants, [number, agent]);
    return row && electorIn(agent, row);
  }

  electors({ number }: Stored): Elector[] {
    const all: Elector[] = [];
    for (const [[, agent], row] of this.#context.rows.range(participants, [number]))
      all[row[0]] = electorIn(agent, row);
    return all;
  }

  /** Keeps the proposal for a run, and answers that run when it is decided. */
  keep(proposal: Stored, call: RunCall, hasOpened: boolean): Answer {
    const { rows, answer } = this.#context;
    if ([...rows.range(keepers, [proposal.number])].length >= maxKeepers) return tooMany('waiting-runs', maxKeepers);
    rows.put(keepers, [proposal.number, ...call], hasOpened, payerOf(proposal));
    if (proposal.header.state !== 'open') answer(call);
    return done();
  }

  record(proposal: Stored): ProposalRecord {
    return recordOf(this.#context.rows, proposal);
  }

  add(record: ProposalRecord): undefined {
    const number = (this.#context.rows.get(lastNumber, []) ?? 0) + 1;
    this.setLastNumber(number, record.proposer);
    this.write(number, record);
  }

  setLastNumber(number: number, node: NodeId): void {
    this.#context.rows.put(lastNumber, [], number, payerFor(node));
  }

  /** Writes a whole proposal, open or decided. */
  write(number: number, record: ProposalRecord): void {
    const { rows, schedule } = this.#context;
    const { participants: all, ...header } = record;
    const proposal = { number, header, size: all.length };
    const payer = payerOf(proposal);
    rows.put(proposals, [header.id], proposal, payer);
    for (const [at, one] of all.entries()) rows.put(participants, [number, one.agent], rowOf(at, one, one.vote), payer);
    schedule(deadlineOf(header), payer);
    if (header.state !== 'open') return;
    const tally = runningTally(record);
    rows.put(tallies, [number], [tally.needed, tally.missing], payer);
    for (const [key, amounts] of tally.choices) rows.put(choices, [number, key], amounts, payer);
    for (const [key, value] of listingsOf(number, header.id, all)) rows.put(listings, key, value, payer);
  }

  addVote(proposal: Stored, voter: Elector, vote: VoteRecord, via: NodeId): Verdict {
    const { rows } = this.#context;
    const { number, header } = proposal;
    const payer = payerOf(proposal);
    const [position, node] = rows.get(participants, [number, voter.agent]) as ParticipantRow;
    rows.put(participants, [number, voter.agent], rowOf(position, { ...voter, node }, vote, via), payer);
    if (voter.follows) rows.delete(attendees, [number, voter.agent]);
    if (rows.has(gone, [number, voter.agent])) rows.delete(gone, [number, voter.agent]);
    const tally = this.#tallyOf(proposal);
    const verdict = countVote(tally, header, voter, vote);
    if (verdict !== 'open') return verdict;
    rows.put(tallies, [number], [tally.needed, tally.missing], payer);
    return this.#canPass(proposal, tally) ? 'open' : 'rejected';
  }

  /** Stops waiting for a participant. Returns whether the proposal can still be accepted. */
  lose(proposal: Stored, elector: Elector): boolean {
    this.#context.rows.put(
      gone,
      [proposal.number, elector.agent],
      amountsOf(proposal.header, elector),
      payerOf(proposal),
    );
    return this.#canPass(proposal, this.#tallyOf(proposal));
  }

  #canPass({ number }: Stored, tally: RunningTally): boolean {
    const lost = Array.from(this.#context.rows.range(gone, [number]), ([, amounts]) => amounts);
    return lost.length === 0 || canPassWithout(tally, lost);
  }

  #tallyOf(proposal: Stored): RunningTally {
    const { rows } = this.#context;
    const { number } = proposal;
    const payer = payerOf(proposal);
    const [needed, missing] = rows.get(tallies, [number]) as readonly [Amounts, Amounts];
    return {
      needed,
      missing,
      choices: {
        get: (key) => rows.get(choices, [number, key]),
        set: (key, amounts) => rows.put(choices, [number, key], amounts, payer),
        delete: (key) => rows.delete(choices, [number, key]),
        [Symbol.iterator]: () => rows.range(choices, [number]).map(([[, key], amounts]) => [key, amounts] as const),
      },
    };
  }

  close(proposal: Stored): ProposalRecord {
    const { rows, schedule, unschedule, answer, follows } = this.#context;
    const { number, header } = proposal;
    const record = this.record(proposal);
    rows.put(proposals, [header.id], proposal, payerOf(proposal));
    if (follows(primitiveRules.latestDecisions))
      rows.put(decided, [header.decidedAt ?? 0, number], header.id, payerOf(proposal));
    rows.delete(tallies, [number]);
    for (const [key] of rows.range(choices, [number])) rows.delete(choices, key);
    for (const [key] of rows.range(gone, [number])) rows.delete(gone, key);
    for (const [key] of listingsOf(number, header.id, this.electors(proposal))) rows.delete(listings, key);
    for (const [[, run, call]] of rows.range(keepers, [number])) answer([run, call]);
    for (const [key, run] of rows.range(attendees, [number])) {
      rows.delete(attendees, key);
      answer(run);
    }
    unschedule({ at: header.deadlineAt, key: header.id, kind: 'timer' });
    schedule(deadlineOf(header), payerOf(proposal));
    return record;
  }

  remove({ number, header }: Stored): void {
    const { rows } = this.#context;
    rows.delete(proposals, [header.id]);
    rows.delete(decided, [header.decidedAt ?? 0, number]);
    for (const [key] of rows.range(participants, [number])) rows.delete(participants, key);
  }
}

/** One account for all proposals of a node: one for each would cost more rows than a small proposal has. */
const payerFor = (node: NodeId): Payer => ({ node, name: 'proposals' });
const payerOf = ({ header }: StoredProposal): Payer => payerFor(header.proposer);

const deadlineOf = ({ id: key, deadlineAt, decidedAt }: Stored['header']): RowDeadline =>
  decidedAt === undefined
    ? { at: deadlineAt, key, kind: 'timer' }
    : { at: decidedAt + leastKeptMs, key, kind: 'retention' };

function rowOf(
  position: number,
  { node, zone, weight, follows }: Elector,
  vote?: VoteRecord,
  via = node,
): ParticipantRow {
  const cast: VoteRow | undefined = vote && [vote.accept, vote.at, vote.value, vote.reason];
  if (vote?.hosts !== undefined) cast?.push(vote.hosts);
  if (follows) return [position, node, zone, weight, cast, via];
  return cast === undefined ? [position, node, zone, weight] : [position, node, zone, weight, cast];
}

const participantIn = (
  agent: string,
  [, named, zone, weight, vote, node = named]: ParticipantRow,
): ParticipantRecord =>
  vote === undefined ? { agent, node, zone, weight } : { agent, node, zone, weight, vote: voteRecord(...vote) };

const electorIn = (agent: string, row: ParticipantRow): Elector =>
  row[5] === undefined ? participantIn(agent, row) : { ...participantIn(agent, row), node: row[1], follows: true };

function recordOf(rows: RowReader, { number, header }: Stored): ProposalRecord {
  const all: ParticipantRecord[] = [];
  for (const [[, agent], row] of rows.range(participants, [number])) all[row[0]] = participantIn(agent, row);
  const firstWith = new Map<string, number>();
  for (const [position, { vote }] of all.entries()) {
    if (vote !== undefined) vote.at = dateAt(rows, vote.at);
    if (vote?.hosts === undefined) continue;
    const list = String(vote.hosts);
    if (firstWith.has(list)) vote.hosts = firstWith.get(list);
    else firstWith.set(list, position);
  }
  const openedAt = dateAt(rows, header.openedAt);
  // Voters compute their time from the difference, so both dates have the same offset.
  const deadlineAt = header.deadlineAt + (openedAt - header.openedAt);
  const decided = header.decidedAt !== undefined && { decidedAt: dateAt(rows, header.decidedAt) };
  return { ...header, openedAt, deadlineAt, ...decided, participants: all };
}

/** The list of all has the id as its value, and that of an agent has the agent's node. */
const listingsOf = (number: number, id: string, all: readonly Elector[]): (readonly [Listing, string])[] => [
  [['', '', number], id],
  ...all.map(({ agent, node }) => [[agent, '', number], node] as const),
  ...Array.from(nodesOf(all), (node) => [['', node, number], ''] as const),
];

function list(rows: RowReader, { agent, node, after }: ListQuery): Answer {
  const prefix: [string, string] = agent === undefined ? ['', node ?? ''] : [agent, ''];
  const page: { id: string; number: number }[] = [];
  let scanned = 0;
  for (const [[, , number], nodeOfAgent] of rows.range(listings, prefix, { after: [...prefix, after] })) {
    if (agent === undefined || node === undefined || node === nodeOfAgent) {
      if (page.length === pageSize) return done({ proposals: page, more: true });
      page.push({ id: rows.get(listings, ['', '', number]) as string, number });
    }
    // Only a query with both an agent and a node can get this far.
    if (++scanned === maxScanned) return done({ proposals: page, more: true, after: number });
  }
  return done({ proposals: page, more: false });
}
