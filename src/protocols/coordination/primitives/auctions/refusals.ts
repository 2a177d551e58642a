/** The refusals of auctions, and their wording. */
import { defineRefusals } from '../../../store/store.ts';

export const { accepted, refusalError, refused, tooMany } = defineRefusals({
  limits: {
    auctions: 'open auctions',
    'auctions-per-node': 'open auctions of one node',
    'auction-bytes': 'bytes of auctions',
    bidders: 'bidders',
    'waiting-runs': 'runs that wait in one auction',
    'bidders-per-node': 'bidders of one node',
    'bidder-name-bytes': 'bytes of names of bidders',
  },
  reasons: {
    'wrong-reveal': 'the revealed bid does not match the sealed one',
    'wrong-mechanism': ({ mechanism }) => `there is no such bid in an auction of kind ${mechanism}`,
  },
  handled: ['not-invited', 'bidding-is-over', 'still-bidding'],
});
