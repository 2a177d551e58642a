/**
 * Auctions decide which agent gets a resource, and at what price. The ordered log decides, so no single node runs the
 * auction, and all nodes see the same result.
 *
 * Amounts are integers in the smallest unit (cents, tokens, milliseconds of a GPU), from 0 to 2^53 − 1. Ties and second
 * prices must be identical on every node and in every language, which fractions cannot guarantee.
 */
import type { NodeId } from '../../../../base/identity/node-id.ts';
import type { AgentId, Value } from '../../../../base/value.ts';
import type { Certificate } from '../../../store/certificates/certificate.ts';
import type { InScope, OrderingOptions } from '../../../store/options.ts';
import type { Invitee } from '../invitee.ts';

export interface Auctions {
  /**
   * Opens an auction, or joins the existing one with the same id and terms. If you supply the `id`, the call is safe to
   * repeat after `UNKNOWN_OUTCOME`.
   *
   * Rejects with `INVALID_ARGUMENT`, `NOT_FOUND` (a named bidder is not registered), `ALREADY_EXISTS` (the id exists
   * with other terms), `LIMIT_EXCEEDED` (too many open auctions), and the errors of any command.
   *
   * @example
   * const auction = await mesh.coordination.auction({
   *   resource: { gpu: 7, minutes: 30 }, mechanism: 'sealedBidSecondPrice', reserve: 100,
   *   bidders: ['trainer', 'renderer'], bidMs: 2_000,
   * });
   * const { sold, winner, price, token } = await auction.result();
   */
  auction(options: AuctionOptions & InScope): Promise<Auction>;
  /**
   * Returns a handle for an existing auction, to bid or to watch. This node then also reveals its sealed bids,
   * including those made before a restart. Rejects with `NOT_FOUND`, and like any read.
   */
  joinAuction(id: string, options?: OrderingOptions & InScope): Promise<Auction>;
  /**
   * Returns the state of an auction. A finished auction is kept for an hour. Rejects with `NOT_FOUND`, and like any
   * read.
   */
  inspectAuction(id: string, options?: OrderingOptions & InScope): Promise<AuctionState>;
  /**
   * Lists the auctions that are not over, oldest first. With `agent`, only those in which it may bid. In place of
   * `scope`, `zone` names any zone or home.
   */
  openAuctions(
    options?: OrderingOptions & InScope & { readonly zone?: string | undefined; readonly agent?: AgentId | undefined },
  ): Promise<readonly AuctionSummary[]>;
  /**
   * Bids automatically for an agent of this node in every auction that invites it. With `open: true` it also bids in
   * auctions that name no bidders. Returns a function that stops the bidding.
   *
   * `answer` returns the amount, or undefined to pass. An amount below `minimum` counts as a pass. It is called once in
   * a sealed auction, and at each price in a Dutch auction. In an English auction it is called whenever the agent is
   * not leading, until it passes. Its errors are logged and do not affect other auctions.
   *
   * @example
   * const stop = mesh.coordination.bidder('trainer', async (auction, { minimum }) => {
   *   return minimum <= 900 ? 900 : undefined;
   * });
   */
  bidder(agent: AgentId, answer: BidAnswer, options?: { readonly open?: boolean }): () => void;
}

/**
 * - `sealedBidSecondPrice`: bids stay secret until bidding is over. The highest bidder wins and pays the second-highest
 *   bid, so the best strategy is to bid your true value (Vickrey 1961).
 * - `sealedBidFirstPrice`: bids stay secret, and the winner pays its own bid.
 * - `english`: bids are public and ascending.
 * - `dutch`: the price falls until an agent accepts it.
 */
export type AuctionMechanism = 'sealedBidSecondPrice' | 'sealedBidFirstPrice' | 'english' | 'dutch';

export type AuctionOptions = SealedAuctionOptions | EnglishAuctionOptions | DutchAuctionOptions;

interface CommonOptions extends OrderingOptions {
  /** 1 to 256 bytes of UTF-8. Default: a random one. */
  readonly id?: string;
  /** Describes the item to the bidders. At most 16 KiB, encoded. */
  readonly resource: Value;
  /** The lowest price at which the resource is sold. It is visible to all bidders. Default 0. */
  readonly reserve?: number;
  /**
   * Up to 256 that may bid. An agent that can sleep is woken, and bids from wherever it runs; any other only from its
   * present node. Bidding ends early when the `bid` of each has had its last word. Default: any agent may bid.
   */
  readonly bidders?: readonly Invitee[];
}

export interface SealedAuctionOptions extends CommonOptions {
  readonly mechanism: 'sealedBidSecondPrice' | 'sealedBidFirstPrice';
  /** Length of the bidding phase, in milliseconds. No duration of an auction may exceed 30 days. */
  readonly bidMs: number;
  /**
   * Maximum length of the reveal phase, in milliseconds. It ends as soon as all bids are revealed. Default 30,000,
   * which is enough for most restarts.
   */
  readonly revealMs?: number;
}

export interface EnglishAuctionOptions extends CommonOptions {
  readonly mechanism: 'english';
  /** Minimum length of the bidding phase, in milliseconds. */
  readonly bidMs: number;
  /** The lowest first bid. Default: the reserve. */
  readonly startPrice?: number;
  /** The least amount by which a bid must exceed the previous one. Default 1. */
  readonly increment?: number;
  /**
   * Minimum time left after each bid, in milliseconds, so that a last-moment bid can still be answered. Default: a
   * tenth of `bidMs`.
   */
  readonly quietMs?: number;
  /** Maximum length of the auction, in milliseconds. Default: ten times `bidMs`, at most 30 days. */
  readonly hardEndMs?: number;
}

export interface DutchAuctionOptions extends CommonOptions {
  readonly mechanism: 'dutch';
  readonly startPrice: number;
  /** The price reduction per step. The last price is the reserve. At most 10,000 steps. */
  readonly stepBy: number;
  /** How long each price applies, in milliseconds of agreed time. At least 10. */
  readonly stepMs: number;
}

export interface Bidder {
  readonly agent: AgentId;
  readonly node: NodeId;
}

/** The terms fixed when the auction opened, with defaults applied. */
export type AuctionTerms = (
  | Agreed<SealedAuctionOptions>
  | Agreed<EnglishAuctionOptions>
  | Agreed<DutchAuctionOptions>
) & {
  readonly resource: Value;
  readonly reserve: number;
  /** Undefined if any agent may bid. */
  readonly bidders?: readonly Bidder[];
};

type Agreed<Options> = Required<Omit<Options, keyof CommonOptions>>;

/**
 * Decides which agent gets a resource, and at what price. Amounts are whole numbers, and no money is moved.
 *
 * @remarks
 * Sealed bids are secret until bidding is over, even from the validators. But the bid of a person, or of a sleeping kind
 * that names no `hosts`, must outlive its node, and any member could act for that bidder. So the validators keep it, and
 * whoever runs one can read it. The bid of a kind with `hosts` is sealed for all of those, and any of them reveals it.
 * A bidder that does not reveal its bid is
 * excluded. With `sealedBidSecondPrice`, colluding bidders can exploit that, so penalise the `unrevealed` bidders in
 * your application. A malicious validator can influence the order of last-moment bids.
 */
export interface Auction {
  readonly id: string;
  readonly terms: AuctionTerms;
  /**
   * Bids for an agent of this node. Resolves when the bid is accepted: a sealed bid is committed, an English bid leads,
   * and a Dutch bid has won. A Dutch bid pays the current price, never more than `amount`. A sealed bid can be replaced
   * until bidding is over. This node reveals it automatically, provided that its mesh is running.
   *
   * Rejects with `CONFLICT` (the bid is below `data.minimum`), `NOT_PERMITTED` (see `data.reason`: the agent was not
   * invited, lives on another node, or bidding is over), `LIMIT_EXCEEDED`, `NOT_FOUND`, and the errors of any command.
   * After `UNKNOWN_OUTCOME`, repeat the bid: it counts only once.
   *
   * @example
   * await auction.bid(450, { as: 'trainer' });
   */
  bid(amount: number, options: BidOptions): Promise<BidReceipt>;
  /**
   * Waits for the result, even while there is not a quorum. The default timeout is the auction's maximum length plus
   * `coordination.timeoutMs`. Rejects with `TIMED_OUT`, `NOT_FOUND` (the auction is no longer stored), or the reason of
   * `signal`.
   */
  result(options?: OrderingOptions): Promise<AuctionResult>;
  /**
   * Yields the current state and each later one, until the auction is over, `signal` aborts or the mesh stops. A slow
   * reader skips to the newest state.
   */
  watch(options?: { readonly signal?: AbortSignal }): AsyncIterable<AuctionState>;
  /**
   * Returns the result with the validators' signatures, for `verifyAuction` of `quorate/certificates`. Rejects with
   * `NOT_SETTLED` before the end.
   */
  certificate(options?: OrderingOptions): Promise<Certificate>;
}

export interface BidOptions extends OrderingOptions {
  readonly as: AgentId;
}

export interface BidReceipt extends Bidder {
  readonly amount: number;
}

export type AuctionPhase = 'bidding' | 'revealing' | 'closed';

export interface AuctionState {
  readonly id: string;
  readonly terms: AuctionTerms;
  readonly phase: AuctionPhase;
  /** Agreed time, in milliseconds since 1970. */
  readonly openedAt: number;
  /**
   * When the phase is due to end. A sealed auction closes earlier once all bids are revealed, and an English bid can
   * extend the time. For a closed auction, the time at which it closed.
   */
  readonly endsAt: number;
  /**
   * The current bid of each bidder, oldest first. English amounts are visible immediately, sealed ones once revealed.
   */
  readonly bids: readonly (Bidder & { readonly amount?: number })[];
  /**
   * The lowest useful bid: the leading bid plus the increment (English), the price (Dutch), or the reserve (sealed).
   */
  readonly minimum: number;
  /** The leading bid of an English auction. */
  readonly leader?: BidReceipt;
  readonly result?: AuctionResult;
}

export interface AuctionSummary {
  readonly id: string;
  readonly mechanism: AuctionMechanism;
  readonly phase: 'bidding' | 'revealing';
  /** Agreed time, milliseconds since 1970. */
  readonly endsAt: number;
  /** Whether its terms name the bidders. */
  readonly named: boolean;
}

export interface AuctionResult {
  readonly sold: boolean;
  readonly winner?: Bidder;
  readonly price?: number;
  /** Highest first; equal bids in order of arrival. For an English auction, the highest bid of each bidder. */
  readonly bids: readonly BidReceipt[];
  /** Bidders that committed to a bid and did not reveal it. They cannot win. */
  readonly unrevealed: readonly Bidder[];
  /**
   * The winner's fencing token, higher than that of any earlier grant or sale. Pass it to the resource's `TokenGuard`.
   */
  readonly token?: number;
  /** Agreed time, milliseconds since 1970. */
  readonly closedAt: number;
}

export interface BidQuestion {
  /** The lowest useful bid. */
  readonly minimum: number;
  readonly state: AuctionState;
  /** Aborts when the answer would be too late, or is no longer needed. */
  readonly signal: AbortSignal;
}

export type BidAnswer = (auction: Auction, question: BidQuestion) => number | undefined | Promise<number | undefined>;
