/** What each format has changed for streams, schedules, endings and the holders of agents. */
import { defineRules } from '../protocols/store/declare.ts';

export const workRules = defineRules({
  /** Entries of streams have stamps. */
  stamps: 7,
  /** A schedule names the old work that its ticks wait for. */
  blockers: 7,
  /** The alarms that have failed for good are listed. */
  failedAlarms: 7,
  /** A stream that was opened with a token waits out its grace time after its work has failed. */
  streamFallbacks: 8,
  /** A change in the list of failed alarms has an event of its own. */
  alarmEvents: 8,
  /** The validators end the work of a subject, enforce bans, and delete the kept answers of a deleted agent. */
  endings: 9,
  /** A tick for the queue of a zone has an event. */
  zoneTicks: 9,
  /** The call of a free agent never waits in an index, and opens no account beside that of its method. */
  leanCalls: 9,
  /** The event about a new orphan has its id. */
  namedOrphans: 9,
  /** A vote, auction or barrier can disregard a deletion that came before it. */
  earlierDeletions: 10,
  /** A ban suspends alarms, and the messages that it ends stay owed. A message is rerun once. */
  debts: 10,
  /** Reducers report each use of an agent whose kind can expire. */
  reportedUse: 10,
  /** Revocations can be read by many keys at once, counted, and indexed by their versions. */
  ledgerQueries: 10,
  /** The date of each erasure is kept. */
  erasureDates: 10,
  /** The list of an agent's idempotency keys also names the entry that ends each. */
  answerEnds: 11,
  /** The journal lists by agent the waits that are only noted so far. */
  awaitedAgents: 11,
  /** A release can name the node that takes the record next. */
  nextHolders: 11,
  /** The default retention of a topic waits for named readers too, and for all also when space is short. */
  keptUnread: 12,
  /** The entries of an agent's stream name the call that has written them. */
  streamCallers: 12,
});
