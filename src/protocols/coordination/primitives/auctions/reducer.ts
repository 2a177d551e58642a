/**
 * The auction reducer: commit and reveal, and ascending and descending prices, all driven by agreed time. The primary
 * can influence the order of bids, but sees sealed bids only as commitments (Blum, "Coin flipping by telephone", 1981).
 *
 * Invariants:
 * - Phases only advance, and a closed auction never changes.
 * - A person or a stored agent has one bid, from whichever node speaks for it (`voices.ts`).
 * - A revealed amount is accepted only if it matches the bidder's commitment.
 * - A bidder that has not revealed by the deadline cannot win.
 * - Each sale has a fencing token higher than all earlier ones.
 *
 * Without deposits, commit and reveal has a weakness: a bidder with two names can withhold its higher bid after seeing
 * the other bids. The result lists that name in `unrevealed`.
 */

import * as v from 'valibot';
import { sameBytes } from '../../../../base/encoding/byte-fields.ts';
import { encodeValue } from '../../../../base/encoding/codec.ts';
import { type NodeId, noNode } from '../../../../base/identity/node-id.ts';
import type { Fill } from '../../../../base/reporting/caps.ts';
import type { Value } from '../../../../base/value.ts';
import type { Reducer } from '../../../store/declare.ts';
import { type Answer, type CommandContext, type Context, done } from '../../../store/declare.ts';
import { pageOfNamed } from '../named.ts';
import { isPerson, type Speaker, speaksFor } from '../voices.ts';
import type { Bidder } from './auctions.ts';
import {
  type AuctionCommand,
  type AuctionQuery,
  type CommandOf,
  commandSchema,
  type Forbidden,
  querySchema,
  topics,
} from './commands.ts';
import { type AuctionConfig, dutchPrice, longestMs } from './config.ts';
import { copiesIn, holdersOfCopies, pageOfCopies } from './copies.ts';
import * as limits from './limits.ts';
import { decide, ranked, type Sale } from './outcome.ts';
import {
  type AuctionRecord,
  bidderKey,
  bidderOf,
  biddersIn,
  type Entry,
  leaderOf,
  minimumOf,
  receiptOf,
  recordFrom,
  recordSnapshot,
  snapshotSchema,
  standing,
  statementOf,
  viewOf,
  type WaitingRun,
} from './record.ts';
import { refused, tooMany } from './refusals.ts';
import { commitmentOf } from './sealing.ts';
import { answerAll, answerBidders, excuse, isCall, isKept } from './waiting-runs.ts';

const forbidden = (reason: Forbidden, id: string, agent: string): Answer =>
  refused('NOT_PERMITTED', { reason, id, agent });
const endKey = (id: string): string => `end/${id}`;
const forgetKey = 'forget';
const maxLatest = 10;

/** About what an auction takes in a snapshot besides its terms, and what each bid does. */
const partBytes = 256;
const termBytes = new WeakMap<object, number>();
const bytesOf = ({ terms, entries }: AuctionRecord): number =>
  termBytes.getOrInsertComputed(terms, () => encodeValue(terms).length) + partBytes * (1 + entries.size);

export class AuctionReducer implements Reducer<AuctionCommand, AuctionQuery> {
  readonly name = 'auction';
  readonly maxStateBytes = limits.maxStateBytes;
  readonly commands = commandSchema;
  readonly queries = querySchema;
  /** In opening order. */
  readonly #records = new Map<string, AuctionRecord>();
  /** The ids of the closed auctions, in closing order. */
  #finished: string[] = [];

  apply(command: AuctionCommand, context: CommandContext): Answer {
    if (command.kind === 'auction.open') return this.#onOpen(command, context);
    const record = this.#records.get(command.id);
    if (record !== undefined && command.kind === 'auction.free') return this.#onFree(record, context);
    if (record === undefined || command.kind === 'auction.free' || record.opening !== command.opening)
      return refused('NOT_FOUND', { id: command.id });
    switch (command.kind) {
      case 'auction.commit':
      case 'auction.deposit':
        return this.#onCommit(record, command, context);
      case 'auction.pass':
        return this.#onPass(record, command, context);
      case 'auction.attend':
      case 'auction.await':
        return this.#onAttend(record, command, context);
      case 'auction.reveal':
        return this.#onReveal(record, command, context);
      case 'auction.bid':
        return record.terms.mechanism === 'dutch'
          ? this.#onTake(record, command, context)
          : this.#onRaise(record, command, context);
    }
  }

  query(query: AuctionQuery): Answer {
    if (query.kind === 'auction.latest') return done(this.#finished.slice(-maxLatest).reverse());
    if (query.kind === 'auction.named') return done(pageOfNamed(query, biddersIn(this.#records.values(), query)));
    if (query.kind === 'auction.list') return done(this.#list(query));
    if (query.kind === 'auction.copies') return done(pageOfCopies(this.#records.values(), query));
    const record = this.#records.get(query.id);
    if (record === undefined || (query.opening !== undefined && query.opening !== record.opening)) {
      return refused('NOT_FOUND', { id: query.id });
    }
    if (query.kind === 'auction.inspect') return done(viewOf(record));
    const own = [...record.entries.values()].filter(
      ({ node, amount, sealed }) => node === query.node && amount === undefined && sealed !== undefined,
    );
    return done(own.map(({ agent, commitment, sealed }) => ({ agent, commitment, sealed })));
  }

  settled(query: AuctionQuery): Value | undefined {
    if (query.kind !== 'auction.inspect') return undefined;
    const record = this.#records.get(query.id);
    if (record?.result === undefined || (query.opening ?? record.opening) !== record.opening) return undefined;
    return statementOf(record, record.result);
  }

  expire(key: string, context: Context): void {
    if (key === forgetKey) {
      this.#forget(context);
      return;
    }
    const record = this.#records.get(key.slice(endKey('').length));
    if (record === undefined) return;
    const { terms } = record;
    if (terms.mechanism === 'dutch' && context.time < record.endsAt) {
      record.price = dutchPrice(terms, context.time - record.openedAt);
      this.#scheduleStep(record, terms.stepMs, context);
      this.#emitChange(record, context);
    } else this.#endPhase(record, context);
  }

  #endPhase(record: AuctionRecord, context: Context): void {
    const { terms, entries } = record;
    for (const entry of entries.values()) if (entry.deposit !== undefined) entry.amount = entry.deposit;
    if (isSealed(terms) && record.phase === 'bidding' && standing(record).length < entries.size) {
      record.phase = 'revealing';
      // Count from now, not from the scheduled time, so that a stalled group does not shorten the reveal phase.
      this.#endAt(record, context.time + terms.revealMs, context);
      for (const node of holdersOfCopies(record)) context.emit(topics.copies(node), true);
      this.#emitChange(record, context);
    } else this.#close(record, undefined, context);
  }

  /** Finished auctions make way, so they do not count. */
  fills(): Fill[] {
    const open = [...this.#records.values()].filter(({ phase }) => phase !== 'closed');
    const byNode = Map.groupBy(open, ({ opener }) => opener);
    return [
      { ...limits.openCap, used: open.length },
      { ...limits.auctionBytesCap, used: open.reduce((sum, record) => sum + bytesOf(record), 0) },
      ...Array.from(byNode, ([node, own]) => ({ ...limits.nodeCap, of: node, used: own.length })),
    ];
  }

  snapshot(): Value {
    return { auctions: [...this.#records.values()].map(recordSnapshot), finished: this.#finished };
  }

  restore(snapshot: Value): void {
    const { auctions, finished } = v.parse(snapshotSchema, snapshot);
    this.#records.clear();
    for (const record of auctions) this.#records.set(record.id, recordFrom(record));
    this.#finished = finished;
  }

  #onOpen({ id, terms }: CommandOf<'auction.open'>, context: CommandContext): Answer {
    const { client, claimant } = context;
    const existing = this.#records.get(id);
    if (existing !== undefined) {
      if (!isSameTerms(existing.terms, terms, context)) return refused('ALREADY_EXISTS', { id });
      return (claimant && this.#addRun(existing, { call: [...claimant.call] }, context)) ?? done(viewOf(existing));
    }
    if (this.#records.size - this.#finished.length >= limits.maxOpen) return tooMany('auctions', limits.maxOpen);
    const own = [...this.#records.values()].filter(({ opener, phase }) => opener === client && phase !== 'closed');
    if (own.length >= limits.maxOpenPerNode) return tooMany('auctions-per-node', limits.maxOpenPerNode);
    if (context.isFull && !this.#makeRoom()) return tooMany('auction-bytes', context.maxBytes);
    const lasts = isSealed(terms) || terms.mechanism === 'english' ? terms.bidMs : longestMs(terms);
    const record: AuctionRecord = {
      id,
      opening: context.nextToken(),
      opener: client,
      terms,
      openedAt: context.time,
      ...(context.date !== context.time && { dateOffset: context.date - context.time }),
      phase: 'bidding',
      endsAt: context.time + lasts,
      price: terms.mechanism === 'dutch' ? terms.startPrice : 0,
      nextOrder: 0,
      entries: new Map(),
      ...(claimant && { runs: [{ call: [...claimant.call], hasOpened: true }] }),
    };
    this.#records.set(id, record);
    if (terms.mechanism === 'dutch') this.#scheduleStep(record, terms.stepMs, context);
    else context.schedule(endKey(id), record.endsAt);
    const invited = new Set(terms.bidders?.map(({ node }) => node));
    for (const node of invited) context.emit(topics.invited(node), { id });
    if (terms.bidders === undefined) context.emit(topics.open, { id });
    return done(viewOf(record));
  }

  #addRun(record: AuctionRecord, run: WaitingRun, context: Context): Answer | undefined {
    const { runs = [] } = record;
    if (runs.length >= limits.maxRuns) return tooMany('waiting-runs', limits.maxRuns);
    record.runs = [...runs, run];
    if (record.phase !== 'closed') answerBidders(record, context);
    else if (run.agent !== undefined) answerAll(record, context);
    else {
      context.answer(run.call);
      this.#finished = this.#finished.filter((id) => id !== record.id);
    }
    return undefined;
  }

  #onAttend(
    record: AuctionRecord,
    command: CommandOf<'auction.attend' | 'auction.await'>,
    context: CommandContext,
  ): Answer {
    const { agent } = command;
    if (context.claimant === undefined || !isInvited(record, agent, context))
      return forbidden('not-invited', record.id, agent);
    const run = { call: [...context.claimant.call], agent } satisfies WaitingRun;
    if (command.kind === 'auction.attend')
      return record.phase === 'bidding'
        ? (this.#addRun(record, run, context) ?? done())
        : forbidden('bidding-is-over', record.id, agent);
    excuse(record, agent);
    return this.#addRun(record, { ...run, most: command.most }, context) ?? done();
  }

  /** An auction that only the run which opened it has waited for ends with that run, unsold. */
  #onFree(record: AuctionRecord, context: CommandContext): Answer {
    const { claimant } = context;
    const run = claimant && record.runs?.find((one) => isCall(one, claimant.call));
    if (run === undefined) return done();
    record.runs = (record.runs ?? []).filter((one) => one !== run);
    if (run.agent !== undefined || isKept(record)) return done();
    if (record.phase === 'closed') this.#finish(record, context);
    else if (run.hasOpened) {
      record.entries.clear();
      this.#close(record, undefined, context);
    }
    return done();
  }

  #onPass(record: AuctionRecord, { agent }: CommandOf<'auction.pass'>, context: CommandContext): Answer {
    const { bidders } = record.terms;
    // The validators pass for a bidder that is gone.
    const mayPass =
      context.client === noNode ? bidders?.some((one) => one.agent === agent) : isInvited(record, agent, context);
    if (bidders === undefined || !mayPass) return forbidden('not-invited', record.id, agent);
    if (record.phase === 'bidding') this.#pass(record, agent, context);
    return done();
  }

  #pass(record: AuctionRecord, agent: string, context: Context): void {
    excuse(record, agent);
    record.passed = [...new Set([...(record.passed ?? []), agent])];
    this.#endIfAllPassed(record, context);
  }

  #endIfAllPassed(record: AuctionRecord, context: Context): void {
    const { passed, terms } = record;
    const leader = passed && leaderOf(record)?.agent;
    if (passed && terms.bidders?.every(({ agent }) => agent === leader || passed.includes(agent)))
      this.#endPhase(record, context);
  }

  #onCommit(
    record: AuctionRecord,
    command: CommandOf<'auction.commit' | 'auction.deposit'>,
    context: CommandContext,
  ): Answer {
    const { client } = context;
    const { agent, number } = command;
    if (!isSealed(record.terms)) return wrongKind(record);
    const refusal = this.#refusalFor(record, agent, context);
    if (refusal !== undefined) return refusal;
    const entry = bidOf(record, record.entries.values(), agent, context);
    const isDeposit = command.kind === 'auction.deposit';
    const again = isDeposit
      ? (entry?.deposit ?? bidOf(record, record.result?.bids ?? [], agent, context)?.amount) === command.amount
      : entry?.number === number && sameBytes(entry.commitment ?? new Uint8Array(), command.commitment);
    if (again) return done();
    if (record.phase !== 'bidding') return forbidden('bidding-is-over', record.id, agent);
    if (entry !== undefined && number <= entry.number) return refused('CONFLICT', { number: entry.number });
    const secret = isDeposit
      ? { deposit: command.amount }
      : { commitment: command.commitment, sealed: command.sealed, ...copiesIn(command, context) };
    this.#put(record, { agent, node: client, number, ...secret }, context);
    this.#emitChange(record, context);
    // A page cannot say that it is done, so a person's sealed bid is their answer.
    if (isDeposit && isPerson(agent) && record.terms.bidders !== undefined) this.#pass(record, agent, context);
    return done();
  }

  #onReveal(record: AuctionRecord, command: CommandOf<'auction.reveal'>, context: CommandContext): Answer {
    const { agent, amount, nonce } = command;
    // The hosts of an agent reveal each other's bids.
    const isHost = context.voiceOf(agent)?.hosts?.includes(context.client) === true;
    const isMeant = (bid: Bidder): boolean => bid.agent === agent && (isHost || bid.node === context.client);
    const revealed = record.result?.bids.find(isMeant);
    if (revealed?.amount === amount) return done();
    if (record.phase === 'closed') return forbidden('bidding-is-over', record.id, agent);
    if (record.phase === 'bidding') return forbidden('still-bidding', record.id, agent);
    const entry = record.entries.values().find(isMeant);
    if (entry?.commitment === undefined) return forbidden('bidding-is-over', record.id, agent);
    const binding = { id: record.id, opening: record.opening, agent, node: entry.node };
    if (!sameBytes(commitmentOf(binding, { amount, nonce }), entry.commitment)) {
      return refused('INVALID_ARGUMENT', { reason: 'wrong-reveal', id: record.id, agent });
    }
    if (entry.amount !== undefined) return done();
    record.entries.set(bidderKey(entry.node, agent), { ...entry, amount }); // The entry keeps its position.
    if (standing(record).length === record.entries.size) this.#close(record, undefined, context);
    else this.#emitChange(record, context);
    return done();
  }

  #onRaise(record: AuctionRecord, command: CommandOf<'auction.bid'>, context: CommandContext): Answer {
    const { client } = context;
    const { terms } = record;
    const { agent, amount } = command;
    if (terms.mechanism !== 'english') return wrongKind(record);
    const refusal = this.#refusalFor(record, agent, context);
    if (refusal !== undefined) return refusal;
    const own =
      bidOf(record, record.entries.values(), agent, context) ??
      bidOf(record, record.result?.bids ?? [], agent, context);
    if (own?.amount === amount) return done({ amount }); // A retry of an accepted bid, even if it was outbid since.
    if (record.phase !== 'bidding') return forbidden('bidding-is-over', record.id, agent);
    const minimum = minimumOf(record);
    if (amount < minimum) {
      const highest = leaderOf(record)?.amount;
      return refused('CONFLICT', { minimum, ...(highest === undefined ? {} : { highest }) });
    }
    this.#put(record, { agent, node: client, number: 0, amount }, context);
    const quiet = Math.max(record.endsAt, context.time + terms.quietMs);
    this.#endAt(record, Math.min(quiet, record.openedAt + terms.hardEndMs), context);
    this.#emitChange(record, context);
    this.#endIfAllPassed(record, context);
    return done({ amount });
  }

  /** Applies a Dutch bid: the first bidder that accepts the price wins. */
  #onTake(record: AuctionRecord, command: CommandOf<'auction.bid'>, context: CommandContext): Answer {
    const { client } = context;
    const { agent, amount } = command;
    const refusal = this.#refusalFor(record, agent, context);
    if (refusal !== undefined) return refusal;
    const { winner, price } = record.result ?? {};
    if (winner && bidOf(record, [winner], agent, context) && price !== undefined && amount >= price) {
      return done({ amount: price });
    }
    if (record.phase !== 'bidding') return forbidden('bidding-is-over', record.id, agent);
    if (amount < record.price) return refused('CONFLICT', { minimum: record.price });
    this.#put(record, { agent, node: client, number: 0, amount: record.price }, context);
    const [taken] = standing(record);
    this.#close(record, taken && { winner: taken, price: record.price }, context);
    return done({ amount: record.price });
  }

  #refusalFor(record: AuctionRecord, agent: string, context: CommandContext): Answer | undefined {
    const { client, isFull, maxBytes } = context;
    if (!isInvited(record, agent, context)) return forbidden('not-invited', record.id, agent);
    if (record.phase !== 'bidding' || bidOf(record, record.entries.values(), agent, context)) return undefined;
    if (isFull && !this.#makeRoom()) return tooMany('auction-bytes', maxBytes);
    if (record.terms.bidders !== undefined) return undefined;
    const others = [...record.entries.values()];
    if (others.length >= limits.maxBidders) return tooMany('bidders', limits.maxBidders);
    const here = others.filter(({ node }) => node === client);
    if (here.length >= limits.maxBiddersPerNode) return tooMany('bidders-per-node', limits.maxBiddersPerNode);
    const names = others.reduce((sum, other) => sum + Buffer.byteLength(other.agent), Buffer.byteLength(agent));
    return names > limits.maxNamesBytes ? tooMany('bidder-name-bytes', limits.maxNamesBytes) : undefined;
  }

  /** Records a bid as the newest one, replacing the bidder's previous bid. */
  #put(record: AuctionRecord, bid: Omit<Entry, 'order'>, speaker: Speaker): void {
    const before = bidOf(record, record.entries.values(), bid.agent, speaker);
    if (before !== undefined) record.entries.delete(bidderKey(before.node, before.agent));
    record.entries.set(bidderKey(bid.node, bid.agent), { ...bid, order: record.nextOrder });
    record.nextOrder += 1;
  }

  #endAt(record: AuctionRecord, at: number, context: Context): void {
    record.endsAt = at;
    context.schedule(endKey(record.id), at);
  }

  #scheduleStep(record: AuctionRecord, stepMs: number, context: Context): void {
    const steps = Math.floor((context.time - record.openedAt) / stepMs) + 1;
    context.schedule(endKey(record.id), Math.min(record.openedAt + steps * stepMs, record.endsAt));
  }

  #close(record: AuctionRecord, taken: Sale | undefined, context: Context): void {
    const { terms } = record;
    const open = standing(record);
    const pricing = terms.mechanism === 'sealedBidSecondPrice' ? 'second' : 'own';
    const sale = taken ?? decide(pricing, terms.reserve, open);
    const unrevealed = [...record.entries.values()].filter(({ amount }) => amount === undefined).map(bidderOf);
    const outcome = sale && { winner: bidderOf(sale.winner), price: sale.price, token: context.nextToken() };
    const bids = ranked(open).map(receiptOf);
    record.result = { sold: sale !== undefined, ...outcome, bids, unrevealed, closedAt: context.date };
    record.phase = 'closed';
    record.entries = new Map();
    record.endsAt = context.time;
    context.schedule(endKey(record.id), undefined);
    answerAll(record, context);
    if (!isKept(record)) this.#finish(record, context);
    this.#emitChange(record, context);
  }

  #finish(record: AuctionRecord, context: Context): void {
    this.#finished.push(record.id);
    this.#trim(record.opener);
    this.#forget(context);
  }

  #emitChange(record: AuctionRecord, context: Context): void {
    answerBidders(record, context);
    const { opening, phase, result } = record;
    context.emit(topics.auction(record.id), { opening, phase, ...(result === undefined ? {} : { result }) });
  }

  /** Evicts the oldest finished auctions above the per-node and total limits. */
  #trim(opener: NodeId): void {
    const own = this.#finished.filter((id) => this.#records.get(id)?.opener === opener);
    if (own.length > limits.maxFinishedPerNode) this.#drop(own[0]);
    if (this.#finished.length > limits.maxFinished) this.#drop(this.#finished[0]);
  }

  #drop(id: string | undefined): void {
    if (id === undefined) return;
    this.#finished = this.#finished.filter((other) => other !== id);
    this.#records.delete(id);
  }

  /** Evicts the older half of the finished auctions. Returns false if there are none. */
  #makeRoom(): boolean {
    const forgotten = this.#finished.splice(0, Math.ceil(this.#finished.length / 2));
    for (const id of forgotten) this.#records.delete(id);
    return forgotten.length > 0;
  }

  /** Removes the finished auctions whose retention has expired, and schedules the next removal. */
  #forget(context: Context): void {
    let next: number | undefined;
    for (const id of [...this.#finished]) {
      next = (this.#records.get(id)?.endsAt ?? 0) + limits.keepFinishedMs;
      if (next > context.time) break;
      this.#drop(id);
      next = undefined;
    }
    context.schedule(forgetKey, next);
  }

  #list({ after, node, agent }: Extract<AuctionQuery, { kind: 'auction.list' }>): Value {
    const matches = (bidder: Bidder): boolean =>
      bidder.node === (node ?? bidder.node) && bidder.agent === (agent ?? bidder.agent);
    const page: Value[] = [];
    for (const { id, opening, phase, endsAt, terms, dateOffset = 0 } of this.#records.values()) {
      if (opening <= after || phase === 'closed') continue;
      const { mechanism, bidders } = terms;
      const wanted = bidders?.some(matches) ?? true;
      if (wanted)
        page.push({ id, opening, mechanism, phase, endsAt: endsAt + dateOffset, named: bidders !== undefined });
      if (page.length === limits.pageSize) break;
    }
    return page;
  }
}

function isInvited({ terms: { bidders } }: AuctionRecord, agent: string, speaker: Speaker): boolean {
  const named = bidders?.find((bidder) => bidder.agent === agent);
  return (bidders === undefined || named !== undefined) && speaksFor(speaker, agent, named?.node);
}

/** A named bidder has one bid, and so has a person or a stored agent. Others have one through each node. */
function bidOf<Bid extends Bidder>(
  { terms }: AuctionRecord,
  bids: Iterable<Bid>,
  agent: string,
  { client, voiceOf }: Speaker,
): Bid | undefined {
  for (const bid of bids)
    if (bid.agent === agent && (bid.node === client || terms.bidders !== undefined || voiceOf(agent) !== undefined))
      return bid;
  return undefined;
}

/** Stored agents may have moved or woken since the auction was opened. */
function isSameTerms(known: AuctionConfig, asked: AuctionConfig, { voiceOf }: Speaker): boolean {
  const bidders = asked.bidders?.map(({ agent, node }, at) => {
    const before = known.bidders?.[at]?.node ?? node;
    return { agent, node: [before, node].includes(noNode) || voiceOf(agent) !== undefined ? before : node };
  });
  return sameBytes(encodeValue(known), encodeValue({ ...asked, ...(bidders && { bidders }) }));
}

type SealedConfig = Extract<AuctionConfig, { revealMs: number }>;

function isSealed(terms: AuctionConfig): terms is SealedConfig {
  return terms.mechanism === 'sealedBidSecondPrice' || terms.mechanism === 'sealedBidFirstPrice';
}

const wrongKind = ({ id, terms }: AuctionRecord): Answer =>
  refused('INVALID_ARGUMENT', { reason: 'wrong-mechanism', mechanism: terms.mechanism, id });
