/** The handles of rounds, votes, auctions and barriers. */
import type { AuctionTerms } from '../protocols/coordination/primitives/auctions/auctions.ts';
import type { ClientAuction, ClientBarrier, ClientRounds, TakingPart } from './client.ts';
import { fieldsOf, loopOf } from './handles.ts';
import type { Requests } from './requests.ts';

export function takingPart(requests: Requests): TakingPart {
  return {
    rounds: roundsOf(requests),
    openProposals: (options) => requests.ask('votes/list', fieldsOf(options), options),
    vote: (id, ballot, options) =>
      requests.ask('votes/cast', { ...(typeof ballot === 'object' ? ballot : { accept: ballot }), id }, options),
    decision: (id, options) => requests.ask('votes/result', { id, certificate: options?.certificate }, options),
    propose: ({ signal, timeoutMs, ...terms }) => requests.ask('votes/propose', terms, { signal, timeoutMs }),
    openAuctions: (options) => requests.ask('auction/list', fieldsOf(options), options),
    joinAuction: async (id, options) => auctionOf(requests, await requests.ask('auction/show', { id }, options)),
    auction: async (options) => auctionOf(requests, await requests.ask('auction/open', fieldsOf(options), options)),
    joinBarrier: (id) => barrierOf(requests, id),
    async barrier(options) {
      await requests.ask('barriers/open', fieldsOf(options), options);
      return barrierOf(requests, options.id);
    },
  };
}

const roundsOf = (requests: Requests): ClientRounds => ({
  list: (options) => requests.ask('rounds/list', fieldsOf(options), options),
  get: (id, options) => requests.ask('rounds/show', { id }, options),
  answer: (id, value, options) => requests.ask('rounds/answer', { id, value }, options),
  abstain: (id, options) => requests.ask('rounds/abstain', { id }, options),
  export: async (id, options) => (await requests.ask<{ file: string }>('rounds/export', { id }, options)).file,
});

const auctionOf = (requests: Requests, { id, terms }: { id: string; terms: AuctionTerms }): ClientAuction => ({
  id,
  terms,
  bid: (amount, options) => requests.inOrder(`auction ${id}`, 'auction/bid', { id, amount }, options),
  result: (options) => requests.ask('auction/result', { id, certificate: options?.certificate }, options),
  watch: (options) => loopOf(options, (signal) => requests.loop('auction/watch', { id }, signal)),
});

function barrierOf(requests: Requests, id: string): ClientBarrier {
  const status: ClientBarrier['status'] = (options) => requests.ask('barriers/status', { id }, options);
  return {
    id,
    status,
    // The generation keeps a request that is sent again from arriving at the next one.
    arrive: async (options) =>
      requests.ask(
        'barriers/arrive',
        { id, generation: (await status(options)).generation, ...fieldsOf(options) },
        options,
      ),
  };
}
