/**
 * The auction reducer: commit and reveal, and ascending and descending prices, all driven by agreed time. The primary
 * can influence the order of bids, but sees sealed bids only as commitments (Blum, "Coin flipping by telephone", 1981).
 *
 * Invariants:
 * - Phases only advance, and a closed auction never changes.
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
import type { NodeId } from '../../../../base/identity/node-id.ts';
import type { Value } from '../../../../base/value.ts';
import type { Reducer } from '../../../store/declare.ts';
import { type Answer, type CommandContext, type Context, done } from '../../../store/declare.ts';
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
import * as limits from './limits.ts';
import { decide, ranked, type Sale } from './outcome.ts';
import {
  type AuctionRecord,
  bidderKey,
  bidderOf,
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
} from './record.ts';
import { refused, tooMany } from './refusals.ts';
import { commitmentOf } from './sealing.ts';

const forbidden = (reason: Forbidden, id: string, agent: string): Answer =>
  refused('NOT_PERMITTED', { reason, id, agent });
const endKey = (id: string): string => `end/${id}`;
const forgetKey = 'forget';
/**
 * All auctions together. More is refused with `LIMIT_EXCEEDED`.
 * @limit Coordination
 */
const maxStateBytes = 6 << 20;

export class AuctionReducer implements Reducer<AuctionCommand, AuctionQuery> {
  readonly name = 'auction';
  readonly maxStateBytes = maxStateBytes;
  readonly commands = commandSchema;
  readonly queries = querySchema;
  /** In opening order. */
  readonly #records = new Map<string, AuctionRecord>();
  /** The ids of the closed auctions, in closing order. */
  #finished: string[] = [];

  apply(command: AuctionCommand, context: CommandContext): Answer {
    if (command.kind === 'auction.open') return this.#onOpen(command, context);
    const record = this.#records.get(command.id);
    if (record?.opening !== command.opening) return refused('NOT_FOUND', { id: command.id });
    switch (command.kind) {
      case 'auction.commit':
        return this.#onCommit(record, command, context);
      case 'auction.reveal':
        return this.#onReveal(record, command, context);
      case 'auction.bid':
        return record.terms.mechanism === 'dutch'
          ? this.#onTake(record, command, context)
          : this.#onRaise(record, command, context);
    }
  }

  query(query: AuctionQuery): Answer {
    if (query.kind === 'auction.list') return done(this.#list(query.after, query.node));
    const record = this.#records.get(query.id);
    if (record === undefined || (query.opening !== undefined && query.opening !== record.opening)) {
      return refused('NOT_FOUND', { id: query.id });
    }
    if (query.kind === 'auction.inspect') return done(viewOf(record));
    const own = [...record.entries.values()].filter(({ node, amount }) => node === query.node && amount === undefined);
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
    } else if (isSealed(terms) && record.phase === 'bidding' && record.entries.size > 0) {
      record.phase = 'revealing';
      // Count from now, not from the scheduled time, so that a stalled group does not shorten the reveal phase.
      this.#endAt(record, context.time + terms.revealMs, context);
      this.#emitChange(record, context);
    } else {
      this.#close(record, undefined, context);
    }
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
    const { client } = context;
    const existing = this.#records.get(id);
    if (existing !== undefined) {
      const same = sameBytes(encodeValue(existing.terms), encodeValue(terms));
      return same ? done(viewOf(existing)) : refused('ALREADY_EXISTS', { id });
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
      phase: 'bidding',
      endsAt: context.time + lasts,
      price: terms.mechanism === 'dutch' ? terms.startPrice : 0,
      nextOrder: 0,
      entries: new Map(),
    };
    this.#records.set(id, record);
    if (terms.mechanism === 'dutch') this.#scheduleStep(record, terms.stepMs, context);
    else context.schedule(endKey(id), record.endsAt);
    const invited = new Set(terms.bidders?.map(({ node }) => node));
    for (const node of invited) context.emit(topics.invited(node), { id });
    if (terms.bidders === undefined) context.emit(topics.open, { id });
    return done(viewOf(record));
  }

  #onCommit(record: AuctionRecord, command: CommandOf<'auction.commit'>, context: CommandContext): Answer {
    const { client } = context;
    const { agent, commitment, sealed, number } = command;
    if (!isSealed(record.terms)) return wrongKind(record);
    const refusal = this.#refusalFor(record, agent, context);
    if (refusal !== undefined) return refusal;
    const entry = record.entries.get(bidderKey(client, agent));
    const again = entry?.number === number && sameBytes(entry.commitment ?? new Uint8Array(), commitment);
    if (again) return done();
    if (record.phase !== 'bidding') return forbidden('bidding-is-over', record.id, agent);
    if (entry !== undefined && number <= entry.number) return refused('CONFLICT', { number: entry.number });
    this.#put(record, { agent, node: client, number, commitment, sealed });
    this.#emitChange(record, context);
    return done();
  }

  #onReveal(record: AuctionRecord, command: CommandOf<'auction.reveal'>, context: CommandContext): Answer {
    const { client } = context;
    const { agent, amount, nonce } = command;
    const revealed = record.result?.bids.find((bid) => bid.agent === agent && bid.node === client);
    if (revealed?.amount === amount) return done();
    if (record.phase === 'closed') return forbidden('bidding-is-over', record.id, agent);
    if (record.phase === 'bidding') return forbidden('still-bidding', record.id, agent);
    const entry = record.entries.get(bidderKey(client, agent));
    if (entry?.commitment === undefined) return forbidden('bidding-is-over', record.id, agent);
    const binding = { id: record.id, opening: record.opening, agent, node: client };
    if (!sameBytes(commitmentOf(binding, { amount, nonce }), entry.commitment)) {
      return refused('INVALID_ARGUMENT', { reason: 'wrong-reveal', id: record.id, agent });
    }
    if (entry.amount !== undefined) return done();
    record.entries.set(bidderKey(client, agent), { ...entry, amount }); // The entry keeps its position.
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
    const key = bidderKey(client, agent);
    const own = record.entries.get(key) ?? record.result?.bids.find((bid) => bidderKey(bid.node, bid.agent) === key);
    if (own?.amount === amount) return done({ amount }); // A retry of an accepted bid, even if it was outbid since.
    if (record.phase !== 'bidding') return forbidden('bidding-is-over', record.id, agent);
    const minimum = minimumOf(record);
    if (amount < minimum) {
      const highest = leaderOf(record)?.amount;
      return refused('CONFLICT', { minimum, ...(highest === undefined ? {} : { highest }) });
    }
    this.#put(record, { agent, node: client, number: 0, amount });
    const quiet = Math.max(record.endsAt, context.time + terms.quietMs);
    this.#endAt(record, Math.min(quiet, record.openedAt + terms.hardEndMs), context);
    this.#emitChange(record, context);
    return done({ amount });
  }

  /** Applies a Dutch bid: the first bidder that accepts the price wins. */
  #onTake(record: AuctionRecord, command: CommandOf<'auction.bid'>, context: CommandContext): Answer {
    const { client } = context;
    const { agent, amount } = command;
    const refusal = this.#refusalFor(record, agent, context);
    if (refusal !== undefined) return refusal;
    const { winner, price } = record.result ?? {};
    if (winner?.agent === agent && winner.node === client && price !== undefined && amount >= price) {
      return done({ amount: price });
    }
    if (record.phase !== 'bidding') return forbidden('bidding-is-over', record.id, agent);
    if (amount < record.price) return refused('CONFLICT', { minimum: record.price });
    this.#put(record, { agent, node: client, number: 0, amount: record.price });
    const [taken] = standing(record);
    this.#close(record, taken && { winner: taken, price: record.price }, context);
    return done({ amount: record.price });
  }

  #refusalFor(record: AuctionRecord, agent: string, { client, isFull, maxBytes }: CommandContext): Answer | undefined {
    const { bidders } = record.terms;
    const invited = bidders?.some((bidder) => bidder.agent === agent && bidder.node === client);
    if (invited === false) return forbidden('not-invited', record.id, agent);
    if (record.phase !== 'bidding' || record.entries.has(bidderKey(client, agent))) return undefined;
    if (isFull && !this.#makeRoom()) return tooMany('auction-bytes', maxBytes);
    if (invited) return undefined;
    const others = [...record.entries.values()];
    if (others.length >= limits.maxBidders) return tooMany('bidders', limits.maxBidders);
    const here = others.filter(({ node }) => node === client);
    if (here.length >= limits.maxBiddersPerNode) return tooMany('bidders-per-node', limits.maxBiddersPerNode);
    const names = others.reduce((sum, other) => sum + Buffer.byteLength(other.agent), Buffer.byteLength(agent));
    return names > limits.maxNamesBytes ? tooMany('bidder-name-bytes', limits.maxNamesBytes) : undefined;
  }

  /** Records a bid as the newest one, replacing the bidder's previous bid. */
  #put(record: AuctionRecord, bid: Omit<Entry, 'order'>): void {
    const key = bidderKey(bid.node, bid.agent);
    record.entries.delete(key);
    record.entries.set(key, { ...bid, order: record.nextOrder });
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
    record.result = { sold: sale !== undefined, ...outcome, bids, unrevealed, closedAt: context.time };
    record.phase = 'closed';
    record.entries = new Map();
    record.endsAt = context.time;
    context.schedule(endKey(record.id), undefined);
    this.#finished.push(record.id);
    this.#trim(record.opener);
    this.#forget(context);
    this.#emitChange(record, context);
  }

  #emitChange(record: AuctionRecord, context: Context): void {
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
      next = (this.#records.get(id)?.result?.closedAt ?? 0) + limits.keepFinishedMs;
      if (next > context.time) break;
      this.#drop(id);
      next = undefined;
    }
    context.schedule(forgetKey, next);
  }

  #list(after: number, node: NodeId | undefined): Value {
    const page: Value[] = [];
    for (const { id, opening, phase, endsAt, terms } of this.#records.values()) {
      if (opening <= after || phase === 'closed') continue;
      const { mechanism, bidders } = terms;
      const wanted = node === undefined || bidders === undefined || bidders.some((bidder) => bidder.node === node);
      if (wanted) page.push({ id, opening, mechanism, phase, endsAt, named: bidders !== undefined });
      if (page.length === limits.pageSize) break;
    }
    return page;
  }
}

type SealedConfig = Extract<AuctionConfig, { revealMs: number }>;

function isSealed(terms: AuctionConfig): terms is SealedConfig {
  return terms.mechanism === 'sealedBidSecondPrice' || terms.mechanism === 'sealedBidFirstPrice';
}

const wrongKind = ({ id, terms }: AuctionRecord): Answer =>
  refused('INVALID_ARGUMENT', { reason: 'wrong-mechanism', mechanism: terms.mechanism, id });
