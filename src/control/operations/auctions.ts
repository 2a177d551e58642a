/** Auctions among the agents of the mesh. */

import * as v from 'valibot';
import type { Principal } from '../../base/access/access.ts';
import { invited } from '../../base/access/invited.ts';
import { QuorateError } from '../../base/errors.ts';
import type { Mesh } from '../../node/mesh.ts';
import { demand } from '../access/guard.ts';
import {
  auditing,
  inviteeOf,
  listingInvitations,
  notInvited,
  opening,
  speakerOf,
  takingPart,
  visibleTo,
  zoneOfList,
} from '../access/participants.ts';
import { argument, certificate, json, type Kind, names, option, overHttp, text, timeout, wholeFrom } from '../field.ts';
import { toJson } from '../json.ts';
import { needs, type Operation, type OperationContext, operation, type Reader } from '../operation.ts';
import * as replies from '../participant-replies.ts';
import { list } from '../replies.ts';
import { paint, table, until } from '../text.ts';
import { sameScope } from './scope.ts';

type Coordination = Mesh['coordination'];
type Options = Parameters<Coordination['auction']>[0];
type Auction = Awaited<ReturnType<Coordination['auction']>>;
type State = Awaited<ReturnType<Coordination['inspectAuction']>>;
type Summary = Awaited<ReturnType<Coordination['openAuctions']>>[number];
type Result = Awaited<ReturnType<Auction['result']>>;

/** Maps the command-line names of the mechanisms to their API names. */
const mechanisms = {
  'second-price': 'sealedBidSecondPrice',
  'first-price': 'sealedBidFirstPrice',
  english: 'english',
  dutch: 'dutch',
} as const;
const typedMechanisms = Object.keys(mechanisms).join(', ');
const mechanism: Kind<Options['mechanism']> = {
  schema: v.picklist(Object.values(mechanisms), `must be one of ${typedMechanisms}`),
  parse: (typed) => mechanisms[typed as keyof typeof mechanisms] ?? typed,
};
const bidders = { ...names, schema: v.array(invited, 'must be a list') };
const defaultBidMs = 60_000;

const id = argument('<id>', 'the id of the auction', text);
const amount = wholeFrom(0);
const whole = wholeFrom(1);

/** Throws `NOT_FOUND` for a client that the auction excludes. */
function shown<Found extends Pick<Auction, 'id' | 'terms'>>(found: Found, { client }: OperationContext): Found {
  const invitee = inviteeOf(client, 'auctions', found.id);
  if (invitee !== undefined && found.terms.bidders?.every(({ agent }) => agent !== invitee)) throw notInvited();
  return found;
}

const isSealed = ({ terms }: Pick<Auction, 'terms'>): boolean => terms.mechanism.startsWith('sealed');

/** That somebody has bid is no secret, as long as the amount is not revealed. */
function withOwnBids<Found extends Pick<State, 'bids'>>(client: Principal, of: string, found: Found): Found {
  const isVisible = visibleTo(client, 'auctions', of);
  return { ...found, bids: found.bids.filter((bid) => bid.amount === undefined || isVisible(bid)) };
}

/** Of a sealed auction, a bidder learns the winner and the price. */
const reading = {
  ...needs('read', 'auctions', 'id'),
  help: '`read` on `auctions` for `id`, and `audit` for the sealed bids of others',
};
function stateFor(client: Principal, state: State): State {
  if (!isSealed(state)) return state;
  const { result } = state;
  return { ...withOwnBids(client, state.id, state), ...(result && { result: withOwnBids(client, state.id, result) }) };
}

export const auctions: readonly Operation[] = [
  operation({
    name: 'auction open',
    access: opening('auctions', 'bidders'),
    reply: replies.auction,
    repeatable: (asked, chosen) => ({ id: chosen, ...asked }),
    summary: 'open an auction and print its id; amounts are whole numbers of the smallest unit',
    input: {
      resource: argument('<resource>', 'what is sold: JSON, or plain text', json),
      timeoutMs: timeout(),
      mechanism: option(
        '--mechanism <name>',
        'the type of auction: second-price (default), first-price (both sealed), english or dutch',
        mechanism,
        () => 'sealedBidSecondPrice',
      ),
      reserve: option('--reserve <amount>', 'the lowest price to sell at (default 0)', amount),
      bidders: option('--bidders <agents>', 'only these may bid: a,b,c (default: every agent)', bidders),
      id: option('--id <id>', 'the id of the auction (default: random)', text),
      bidMs: option(
        '--bid <ms>',
        `in a sealed or English auction, how long bids are taken (default ${defaultBidMs})`,
        whole,
      ),
      revealMs: option('--reveal <ms>', 'in a sealed auction, how long bidders have to reveal (default 30000)', whole),
      startPrice: option(
        '--start <amount>',
        'the minimum first bid of an English auction, or the starting price of a Dutch one',
        amount,
      ),
      increment: option(
        '--increment <amount>',
        'in an English auction, the minimum raise over the previous bid (default 1)',
        whole,
      ),
      quietMs: option('--quiet <ms>', 'in an English auction, the least time left after each bid', whole),
      hardEndMs: option('--hard-end <ms>', 'in an English auction, the longest that it may last', whole),
      stepBy: option('--step <amount>', 'in a Dutch auction, the price reduction per step', whole),
      stepMs: option('--every <ms>', 'in a Dutch auction, the time between steps', whole),
    },
    check({ mechanism: kind, startPrice, stepBy, stepMs }) {
      if (kind === 'dutch' && [startPrice, stepBy, stepMs].includes(undefined)) {
        throw new QuorateError('INVALID_ARGUMENT', 'A Dutch auction needs --start, --step and --every.');
      }
    },
    async run(mesh, terms, { signal }) {
      const defaults = terms.mechanism === 'dutch' ? {} : { bidMs: defaultBidMs };
      // The mesh rejects any term that does not apply to the mechanism.
      const auction = await mesh.coordination.auction({ ...defaults, ...terms, signal } as Options);
      return { id: auction.id, terms: auction.terms };
    },
    text: (opened) => `${opened.id}\n`,
  }),
  operation({
    name: 'auction bid',
    access: takingPart('bid', 'auctions'),
    reply: replies.bid,
    repeatable: (input) => input,
    summary: 'bid for a person, or for an agent on this node; a sealed bid is revealed automatically',
    input: {
      id,
      amount: argument('<amount>', 'the amount to bid', amount),
      as: option('--as <agent>', "the agent that bids, or 'subject:NAME' (default: the token's subject)", text),
      timeoutMs: timeout(),
    },
    async run(mesh, { id: wanted, amount: bid, as, ...rest }, context) {
      const [speaker, options] = [speakerOf(as), { ...rest, signal: context.signal }];
      const auction = shown(await mesh.coordination.joinAuction(wanted, options), context);
      return auction.bid(bid, { as: speaker, ...options });
    },
    text: ({ agent, amount: stands }, _, { id: wanted, ...input }) =>
      `${agent} bids ${stands} in ${wanted}. The outcome: quorate auction result ${wanted}${sameScope(input)}\n`,
  }),
  operation({
    name: 'auction show',
    access: { ...reading, shownTo: stateFor },
    reply: replies.auctionState,
    isReading: true,
    summary: 'show the phase, the bids and the minimum useful bid',
    input: { id, timeoutMs: timeout() },
    run: async (mesh, { id: wanted, ...options }, context) =>
      shown(await mesh.coordination.inspectAuction(wanted, { ...options, signal: context.signal }), context),
    text: describeState,
  }),
  operation({
    name: 'auction watch',
    access: { ...reading, shownTo: stateFor },
    reply: replies.auctionState,
    isReading: true,
    summary: 'read the state of an auction, and then each change until it is over',
    input: { id },
    async *run(mesh, { id: wanted }, context) {
      const { signal } = context;
      yield* shown(await mesh.coordination.joinAuction(wanted, { signal }), context).watch({ signal });
    },
  }),
  operation({
    name: 'auction result',
    access: reading,
    reply: replies.auctionResult,
    isReading: true,
    summary: 'wait for the end and print the winner; exit code 7 when nothing was sold',
    input: {
      id,
      timeoutMs: timeout('until it is over'),
      certificate: overHttp(certificate("write the result and its proof to this file, for 'quorate verify'"), {
        help: 'add the proof of the result',
      }),
    },
    async run(mesh, { id: wanted, certificate: isProofWanted, ...options }, context) {
      const { signal } = context;
      const auction = shown(await mesh.coordination.joinAuction(wanted, { signal }), context);
      const bidder = isSealed(auction) ? context.client : undefined;
      if (isProofWanted && bidder !== undefined) demand(bidder, auditing('auctions', wanted));
      const all = { id: wanted, ...(await auction.result({ ...options, signal })) };
      const result = bidder === undefined ? all : withOwnBids(bidder, wanted, all);
      return isProofWanted ? { ...result, certificate: await auction.certificate({ signal }) } : result;
    },
    text: describeResult,
    outcome: ({ sold }) => (sold ? undefined : 'notAccepted'),
  }),
  operation({
    name: 'auction list',
    access: listingInvitations('auctions'),
    reply: list(replies.auctionSummary),
    isReading: true,
    summary: 'list the auctions in the bidding or reveal phase',
    isDefault: true,
    input: {
      as: option('--as <agent>', "only those in which it may bid (default: the token's subject, or all)", text),
      zone: zoneOfList,
      timeoutMs: timeout(),
    },
    run: (mesh, { as: agent, ...options }, { signal }) => mesh.coordination.openAuctions({ agent, ...options, signal }),
    text: describeList,
  }),
];

/** Formats the winner and the bids. */
export function describeResult(result: Result, { nameOf }: Pick<Reader, 'nameOf'>): string {
  const { winner, price, bids, unrevealed, token } = result;
  const verdict =
    winner === undefined
      ? paint.yellow('not sold')
      : `${paint.green('sold')} to ${paint.bold(winner.agent)} on ${nameOf(winner.node)} for ${price} ${paint.dim(`(token ${token})`)}`;
  const lines = [verdict, ...bids.map((bid) => `  ${bid.agent} bid ${bid.amount}`)];
  if (unrevealed.length > 0) {
    lines.push(paint.yellow(`  excluded, bid not revealed: ${unrevealed.map(({ agent }) => agent).join(', ')}`));
  }
  return `${lines.join('\n')}\n`;
}

function describeState(state: State, reader: Reader): string {
  const { terms, phase, endsAt, bids, minimum, result } = state;
  if (result !== undefined)
    return `${state.id} ${paint.dim(`(${terms.mechanism})`)}: ${describeResult(result, reader)}`;
  const lines = [
    `${paint.bold(state.id)} ${paint.dim(`(${terms.mechanism})`)}: ${phase}, ends in ${until(endsAt)}`,
    `  ${toJson(terms.resource)}`,
    `  minimum useful bid: ${minimum}`,
    ...bids.map((bid) => `  ${bid.agent} bid ${bid.amount ?? '(sealed)'}`),
  ];
  return `${lines.join('\n')}\n`;
}

function describeList(open: readonly Summary[]): string {
  if (open.length === 0) return `${paint.dim('No auction is open.')}\n`;
  const rows = open.map((auction) => [
    auction.id,
    auction.mechanism,
    auction.phase,
    until(auction.endsAt),
    auction.named ? 'those named' : 'every agent',
  ]);
  return table(['AUCTION', 'MECHANISM', 'PHASE', 'ENDS IN', 'BIDDERS'], rows);
}
