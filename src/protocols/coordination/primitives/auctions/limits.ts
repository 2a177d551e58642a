/**
 * Limits of auctions. They are constants because all replicas must agree. Every reply fits well into `maxAnswerBytes`.
 */

/** Maximum number of unfinished auctions, in total and per opening node. Guesses: more would bloat snapshots. */
export const maxOpen = 1_000;
export const maxOpenPerNode = 100;
/** Maximum number of finished auctions kept, in total and per opening node, and their retention in milliseconds. */
export const maxFinished = 1_000;
export const maxFinishedPerNode = 100;
export const keepFinishedMs = 3_600_000;
/** Maximum number of bidders in one auction. */
export const maxBidders = 256;
/** Maximum number of bidders per node in an auction open to all, so that one node cannot crowd out the others. */
export const maxBiddersPerNode = 16;
/** Maximum total size of the bidders' names in one auction, in bytes. */
export const maxNamesBytes = 16_384;
/** Maximum encoded size of the resource description, in bytes. */
export const maxResourceBytes = 16_384;
/** Number of auctions in one page of a list. */
export const pageSize = 200;
/** Maximum of every duration, in milliseconds: 30 days. */
export const maxDurationMs = 30 * 86_400_000;
/** Maximum number of steps in a Dutch auction, and their minimum length. Each step costs the validators one command. */
export const maxSteps = 10_000;
export const minStepMs = 10;
