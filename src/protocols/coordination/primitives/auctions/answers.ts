/** Converts options to terms, views to public states, and refusals to error messages. */
import { checked } from '../../../../base/checks/arguments.ts';
import { decodeValue, encodeValue } from '../../../../base/encoding/codec.ts';
import type { ErrorData } from '../../../../base/errors.ts';
import type { Answer } from '../../../store/declare.ts';
import { type ErrorMessages, parseReply } from '../../../store/store.ts';
import type { AuctionOptions, AuctionState, AuctionTerms, Bidder } from './auctions.ts';
import { type AuctionConfig, configSchema } from './config.ts';
import { maxDurationMs } from './limits.ts';
import { type AuctionView, viewSchema } from './record.ts';
import { accepted } from './refusals.ts';

/**
 * Applies defaults and validates. Throws `INVALID_ARGUMENT` listing every invalid field, or `UNSUPPORTED_VALUE` if the
 * resource cannot be encoded.
 */
export function configFrom(options: AuctionOptions, bidders: readonly Bidder[] | undefined): AuctionConfig {
  const { resource, reserve = 0 } = options;
  const terms = {
    ...mechanismConfig(options, reserve),
    resource: encodeValue(resource),
    reserve,
    ...(bidders === undefined ? {} : { bidders }),
  };
  return checked(configSchema, terms, 'These terms of an auction are not valid');
}

/** Returns the terms specific to the mechanism. Unknown options are passed on, so that the schema reports them. */
function mechanismConfig(options: AuctionOptions, reserve: number): Record<string, unknown> {
  const { id, resource, reserve: _, bidders, signal, timeoutMs, ...rest } = options;
  switch (rest.mechanism) {
    case 'english':
      return {
        startPrice: reserve,
        increment: 1,
        quietMs: Math.max(1, Math.ceil(rest.bidMs / 10)),
        hardEndMs: Math.min(10 * rest.bidMs, maxDurationMs),
        ...rest,
      };
    case 'dutch':
      return rest;
    default:
      return { revealMs: 30_000, ...rest };
  }
}

export const viewFrom = (answer: Answer): AuctionView => parseReply(viewSchema, accepted(answer, errorMessages));

export function publicTerms({ resource, ...terms }: AuctionConfig): AuctionTerms {
  const decoded = decodeValue(resource);
  // The opening node may have written anything. Bytes that are not a valid value are read as undefined.
  return { ...terms, resource: decoded.ok ? decoded.value : undefined };
}

export function stateFrom({ opening: _, ...view }: AuctionView, terms = publicTerms(view.terms)): AuctionState {
  const { result } = view;
  return { ...view, terms, bids: result === undefined ? view.bids : [...result.bids, ...result.unrevealed] };
}

export const errorMessages: ErrorMessages = {
  NOT_FOUND: ({ id }) => `Auction '${id}' does not exist. Check the id. Finished auctions are kept for up to an hour.`,
  ALREADY_EXISTS: ({ id }) =>
    `Auction '${id}' already exists with different terms. Join it with joinAuction, or choose another id.`,
  CONFLICT: ({ minimum }) =>
    `The bid is too low: the minimum is now ${minimum}. Bid more, or wait if the price is falling.`,
  NOT_PERMITTED: forbidden,
};

function forbidden({ reason, id, agent }: ErrorData): string {
  if (reason === 'not-invited') {
    return `Agent '${agent}' of this node was not invited to auction '${id}'. Bid on the node that hosts it. One that cannot sleep must not have moved since the opening.`;
  }
  if (reason === 'lives-elsewhere') {
    return `Agent '${agent}' does not live on this node, so this node cannot bid for it. Register it here, or bid where it lives.`;
  }
  if (reason === 'bidding-is-over') return `Bidding in auction '${id}' is over. See its result.`;
  if (reason === 'still-bidding')
    return `Auction '${id}' is still accepting bids. They are revealed when bidding is over.`;
  return `Auction '${id}' does not permit it: ${reason}.`;
}
