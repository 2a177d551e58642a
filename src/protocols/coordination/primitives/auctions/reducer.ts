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
import { type Answer, type CommandContext, type Context, done } from '../../machine/context.ts';
import type { Reducer } from '../../machine/reducer.ts';
import {
  type Book,
  bidderKey,
  bidderOf,
  bookFrom,
  bookSnapshot,
  type Entry,
  leaderOf,
  minimumOf,
  receiptOf,
  snapshotSchema,
  standing,
  statementOf,
  viewOf,
} from './book.ts';
import {
  type AuctionCommand,
  type AuctionQuery,
  type CommandOf,
  commandSchema,
  type Forbidden,
  querySchema,
  topics,
} from './commands.ts';
import * as limits from './limits.ts';
import { decide, ranked, type Sale } from './outcome.ts';
import { refused, tooMany } from './refusals.ts';
import { commitmentOf } from './sealing.ts';
import { dutchPrice, longestMs, type OrderedTerms } from './terms.ts';

const forbidden = (reason: Forbidden, id: string, agent: string): Answer =>
  refused('NOT_PERMITTED', { reason, id, agent });
const endKey = (id: string): string => `end/${id}`;
const forgetKey = 'forget';

export class AuctionReducer implements Reducer<AuctionCommand, AuctionQuery> {
  readonly name = 'auction';
  readonly maxStateBytes = 6 << 20;
  readonly commands = commandSchema;
  readonly queries = querySchema;
  /** In opening order. */
  readonly #books = new Map<string, Book>();
  /** The ids of the closed auctions, in closing order. */
  #finished: string[] = [];

  apply(command: AuctionCommand, context: CommandContext): Answer {
    if (command.kind === 'auction.open') return this.#onOpen(command, context);
    const book = this.#books.get(command.id);
    if (book?.opening !== command.opening) return refused('NOT_FOUND', { id: command.id });
    switch (command.kind) {
      case 'auction.commit':
        return this.#onCommit(book, command, context);
      case 'auction.reveal':
        return this.#onReveal(book, command, context);
      case 'auction.bid':
        return book.terms.mechanism === 'dutch'
          ? this.#onTake(book, command, context)
          : this.#onRaise(book, command, context);
    }
  }

  query(query: AuctionQuery): Answer {
    if (query.kind === 'auction.list') return done(this.#list(query.after, query.node));
    const book = this.#books.get(query.id);
    if (book === undefined || (query.opening !== undefined && query.opening !== book.opening)) {
      return refused('NOT_FOUND', { id: query.id });
    }
    if (query.kind === 'auction.inspect') return done(viewOf(book));
    const own = [...book.entries.values()].filter(({ node, amount }) => node === query.node && amount === undefined);
    return done(own.map(({ agent, commitment, sealed }) => ({ agent, commitment, sealed })));
  }

  settled(query: AuctionQuery): Value | undefined {
    if (query.kind !== 'auction.inspect') return undefined;
    const book = this.#books.get(query.id);
    if (book?.result === undefined || (query.opening ?? book.opening) !== book.opening) return undefined;
    return statementOf(book, book.result);
  }

  expire(key: string, context: Context): void {
    if (key === forgetKey) {
      this.#forget(context);
      return;
    }
    const book = this.#books.get(key.slice(endKey('').length));
    if (book === undefined) return;
    const { terms } = book;
    if (terms.mechanism === 'dutch' && context.time < book.endsAt) {
      book.price = dutchPrice(terms, context.time - book.openedAt);
      this.#scheduleStep(book, terms.stepMs, context);
      this.#emitChange(book, context);
    } else if (isSealed(terms) && book.phase === 'bidding' && book.entries.size > 0) {
      book.phase = 'revealing';
      // Count from now, not from the scheduled time, so that a stalled group does not shorten the reveal phase.
      this.#endAt(book, context.time + terms.revealMs, context);
      this.#emitChange(book, context);
    } else {
      this.#close(book, undefined, context);
    }
  }

  snapshot(): Value {
    return { auctions: [...this.#books.values()].map(bookSnapshot), finished: this.#finished };
  }

  restore(snapshot: Value): void {
    const { auctions, finished } = v.parse(snapshotSchema, snapshot);
    this.#books.clear();
    for (const book of auctions) this.#books.set(book.id, bookFrom(book));
    this.#finished = finished;
  }

  #onOpen({ id, terms }: CommandOf<'auction.open'>, context: CommandContext): Answer {
    const { client } = context;
    const existing = this.#books.get(id);
    if (existing !== undefined) {
      const same = sameBytes(encodeValue(existing.terms), encodeValue(terms));
      return same ? done(viewOf(existing)) : refused('ALREADY_EXISTS', { id });
    }
    if (this.#books.size - this.#finished.length >= limits.maxOpen) return tooMany('auctions', limits.maxOpen);
    const own = [...this.#books.values()].filter(({ opener, phase }) => opener === client && phase !== 'closed');
    if (own.length >= limits.maxOpenPerNode) return tooMany('auctions-per-node', limits.maxOpenPerNode);
    if (context.isFull && !this.#makeRoom()) return tooMany('auction-bytes', context.maxBytes);
    const lasts = isSealed(terms) || terms.mechanism === 'english' ? terms.bidMs : longestMs(terms);
    const book: Book = {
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
    this.#books.set(id, book);
    if (terms.mechanism === 'dutch') this.#scheduleStep(book, terms.stepMs, context);
    else context.schedule(endKey(id), book.endsAt);
    const invited = new Set(terms.bidders?.map(({ node }) => node));
    for (const node of invited) context.emit(topics.invited(node), { id });
    if (terms.bidders === undefined) context.emit(topics.open, { id });
    return done(viewOf(book));
  }

  #onCommit(book: Book, command: CommandOf<'auction.commit'>, context: CommandContext): Answer {
    const { client } = context;
    const { agent, commitment, sealed, number } = command;
    if (!isSealed(book.terms)) return wrongKind(book);
    const barred = this.#barred(book, agent, context);
    if (barred !== undefined) return barred;
    const entry = book.entries.get(bidderKey(client, agent));
    const again = entry?.number === number && sameBytes(entry.commitment ?? new Uint8Array(), commitment);
    if (again) return done();
    if (book.phase !== 'bidding') return forbidden('bidding-is-over', book.id, agent);
    if (entry !== undefined && number <= entry.number) return refused('CONFLICT', { number: entry.number });
    this.#put(book, { agent, node: client, number, commitment, sealed });
    this.#emitChange(book, context);
    return done();
  }

  #onReveal(book: Book, command: CommandOf<'auction.reveal'>, context: CommandContext): Answer {
    const { client } = context;
    const { agent, amount, nonce } = command;
    const revealed = book.result?.bids.find((bid) => bid.agent === agent && bid.node === client);
    if (revealed?.amount === amount) return done();
    if (book.phase === 'closed') return forbidden('bidding-is-over', book.id, agent);
    if (book.phase === 'bidding') return forbidden('still-bidding', book.id, agent);
    const entry = book.entries.get(bidderKey(client, agent));
    if (entry?.commitment === undefined) return forbidden('bidding-is-over', book.id, agent);
    const binding = { id: book.id, opening: book.opening, agent, node: client };
    if (!sameBytes(commitmentOf(binding, { amount, nonce }), entry.commitment)) {
      return refused('INVALID_ARGUMENT', { reason: 'wrong-reveal', id: book.id, agent });
    }
    if (entry.amount !== undefined) return done();
    book.entries.set(bidderKey(client, agent), { ...entry, amount }); // The entry keeps its position.
    if (standing(book).length === book.entries.size) this.#close(book, undefined, context);
    else this.#emitChange(book, context);
    return done();
  }

  #onRaise(book: Book, command: CommandOf<'auction.bid'>, context: CommandContext): Answer {
    const { client } = context;
    const { terms } = book;
    const { agent, amount } = command;
    if (terms.mechanism !== 'english') return wrongKind(book);
    const barred = this.#barred(book, agent, context);
    if (barred !== undefined) return barred;
    const key = bidderKey(client, agent);
    const own = book.entries.get(key) ?? book.result?.bids.find((bid) => bidderKey(bid.node, bid.agent) === key);
    if (own?.amount === amount) return done({ amount }); // A retry of an accepted bid, even if it was outbid since.
    if (book.phase !== 'bidding') return forbidden('bidding-is-over', book.id, agent);
    const minimum = minimumOf(book);
    if (amount < minimum) {
      const highest = leaderOf(book)?.amount;
      return refused('CONFLICT', { minimum, ...(highest === undefined ? {} : { highest }) });
    }
    this.#put(book, { agent, node: client, number: 0, amount });
    const quiet = Math.max(book.endsAt, context.time + terms.quietMs);
    this.#endAt(book, Math.min(quiet, book.openedAt + terms.hardEndMs), context);
    this.#emitChange(book, context);
    return done({ amount });
  }

  /** Applies a Dutch bid: the first bidder that accepts the price wins. */
  #onTake(book: Book, command: CommandOf<'auction.bid'>, context: CommandContext): Answer {
    const { client } = context;
    const { agent, amount } = command;
    const barred = this.#barred(book, agent, context);
    if (barred !== undefined) return barred;
    const { winner, price } = book.result ?? {};
    if (winner?.agent === agent && winner.node === client && price !== undefined && amount >= price) {
      return done({ amount: price });
    }
    if (book.phase !== 'bidding') return forbidden('bidding-is-over', book.id, agent);
    if (amount < book.price) return refused('CONFLICT', { minimum: book.price });
    this.#put(book, { agent, node: client, number: 0, amount: book.price });
    const [taken] = standing(book);
    this.#close(book, taken && { winner: taken, price: book.price }, context);
    return done({ amount: book.price });
  }

  #barred(book: Book, agent: string, { client, isFull, maxBytes }: CommandContext): Answer | undefined {
    const { bidders } = book.terms;
    const invited = bidders?.some((bidder) => bidder.agent === agent && bidder.node === client);
    if (invited === false) return forbidden('not-invited', book.id, agent);
    if (book.phase !== 'bidding' || book.entries.has(bidderKey(client, agent))) return undefined;
    if (isFull && !this.#makeRoom()) return tooMany('auction-bytes', maxBytes);
    if (invited) return undefined;
    const others = [...book.entries.values()];
    if (others.length >= limits.maxBidders) return tooMany('bidders', limits.maxBidders);
    const here = others.filter(({ node }) => node === client);
    if (here.length >= limits.maxBiddersPerNode) return tooMany('bidders-per-node', limits.maxBiddersPerNode);
    const names = others.reduce((sum, other) => sum + Buffer.byteLength(other.agent), Buffer.byteLength(agent));
    return names > limits.maxNamesBytes ? tooMany('bidder-name-bytes', limits.maxNamesBytes) : undefined;
  }

  /** Records a bid as the newest one, replacing the bidder's previous bid. */
  #put(book: Book, bid: Omit<Entry, 'order'>): void {
    const key = bidderKey(bid.node, bid.agent);
    book.entries.delete(key);
    book.entries.set(key, { ...bid, order: book.nextOrder });
    book.nextOrder += 1;
  }

  #endAt(book: Book, at: number, context: Context): void {
    book.endsAt = at;
    context.schedule(endKey(book.id), at);
  }

  #scheduleStep(book: Book, stepMs: number, context: Context): void {
    const steps = Math.floor((context.time - book.openedAt) / stepMs) + 1;
    context.schedule(endKey(book.id), Math.min(book.openedAt + steps * stepMs, book.endsAt));
  }

  #close(book: Book, taken: Sale | undefined, context: Context): void {
    const { terms } = book;
    const open = standing(book);
    const pricing = terms.mechanism === 'sealedBidSecondPrice' ? 'second' : 'own';
    const sale = taken ?? decide(pricing, terms.reserve, open);
    const unrevealed = [...book.entries.values()].filter(({ amount }) => amount === undefined).map(bidderOf);
    const outcome = sale && { winner: bidderOf(sale.winner), price: sale.price, token: context.nextToken() };
    const bids = ranked(open).map(receiptOf);
    book.result = { sold: sale !== undefined, ...outcome, bids, unrevealed, closedAt: context.time };
    book.phase = 'closed';
    book.entries = new Map();
    book.endsAt = context.time;
    context.schedule(endKey(book.id), undefined);
    this.#finished.push(book.id);
    this.#trim(book.opener);
    this.#forget(context);
    this.#emitChange(book, context);
  }

  #emitChange(book: Book, context: Context): void {
    const { opening, phase, result } = book;
    context.emit(topics.auction(book.id), { opening, phase, ...(result === undefined ? {} : { result }) });
  }

  /** Evicts the oldest finished auctions above the per-node and total limits. */
  #trim(opener: NodeId): void {
    const own = this.#finished.filter((id) => this.#books.get(id)?.opener === opener);
    if (own.length > limits.maxFinishedPerNode) this.#drop(own[0]);
    if (this.#finished.length > limits.maxFinished) this.#drop(this.#finished[0]);
  }

  #drop(id: string | undefined): void {
    if (id === undefined) return;
    this.#finished = this.#finished.filter((other) => other !== id);
    this.#books.delete(id);
  }

  /** Evicts the older half of the finished auctions. Returns false if there are none. */
  #makeRoom(): boolean {
    const forgotten = this.#finished.splice(0, Math.ceil(this.#finished.length / 2));
    for (const id of forgotten) this.#books.delete(id);
    return forgotten.length > 0;
  }

  /** Removes the finished auctions whose retention has expired, and schedules the next removal. */
  #forget(context: Context): void {
    let next: number | undefined;
    for (const id of [...this.#finished]) {
      next = (this.#books.get(id)?.result?.closedAt ?? 0) + limits.keepFinishedMs;
      if (next > context.time) break;
      this.#drop(id);
      next = undefined;
    }
    context.schedule(forgetKey, next);
  }

  #list(after: number, node: NodeId | undefined): Value {
    const page: Value[] = [];
    for (const { id, opening, phase, endsAt, terms } of this.#books.values()) {
      if (opening <= after || phase === 'closed') continue;
      const { mechanism, bidders } = terms;
      const wanted = node === undefined || bidders === undefined || bidders.some((bidder) => bidder.node === node);
      if (wanted) page.push({ id, opening, mechanism, phase, endsAt, named: bidders !== undefined });
      if (page.length === limits.pageSize) break;
    }
    return page;
  }
}

type SealedTerms = Extract<OrderedTerms, { revealMs: number }>;

function isSealed(terms: OrderedTerms): terms is SealedTerms {
  return terms.mechanism === 'sealedBidSecondPrice' || terms.mechanism === 'sealedBidFirstPrice';
}

const wrongKind = ({ id, terms }: Book): Answer =>
  refused('INVALID_ARGUMENT', { reason: 'wrong-mechanism', mechanism: terms.mechanism, id });
