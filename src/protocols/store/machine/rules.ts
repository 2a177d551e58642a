/** What each format has changed for the machine itself. */
import { defineRules } from './formats.ts';

export const storeRules = defineRules({
  /** The replies to a silent client are dropped, so that checkpoints do not keep deleted data. */
  expiresReplies: 7,
  /** The node that holds the record of an agent votes and bids for it. */
  voices: 8,
  /** Rows are charged to the subjects that have caused them. */
  subjects: 8,
  /** `storage.ready` answers with the group's format. */
  statedFormat: 9,
  /** The date can be corrected apart from the agreed time (`dates.ts`). */
  dates: 9,
  /** A restored group grants no lock until it knows the holders, and a home keeps the requests of its stand-ins. */
  reclaims: 9,
  /** When space is short, ended work with an idempotency key is forgotten last. */
  keysLast: 9,
  /** The proofs of the changes of validators are rows, so the validators can change without end. */
  recordedProofs: 10,
  /** The sessions of long silent clients are closed, so that checkpoints do not keep departed nodes. */
  expiresSessions: 10,
  /** No validator deletes blocks from the archive that a group may need which has taken over. */
  archiveHeirs: 10,
  /** The totals keep the usage of the last weeks. */
  usageHistory: 10,
  /** State machines are not counted. */
  manyMachines: 10,
  /** New runs are in the packed index and in one share for each subject, and the ids of their messages have stamps. */
  packedIndex: 10,
  /** The move to a format calls each reducer's `upgraded`. */
  upgradeHooks: 10,
  /** The last changes of shares are in the snapshot, and reach their rows later. */
  recentShares: 11,
  /** The default limits of a subject can be stated, and replace none that a grant has set. */
  defaultLimits: 12,
  /** No idempotency key is forgotten early. Its work stays, or leaves a digest of the key. */
  keysStay: 12,
});
