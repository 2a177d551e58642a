/**
 * The formats of the agreed state, and the rules that each adds. A request names its own format (`since.ts`).
 * Reducers that an earlier format has in memory are in `src/migrate`.
 *
 * A released format is frozen: the same commands must lead to the same answers and snapshots (`stored-rows.test.ts`).
 * A group moves to a newer one when its validators have declared it (`migrate/declaration.ts`).
 */

export const newestFormat = 11;
/** The oldest format that clients speak: that of the last release. Validators only replay the ones before it. */
export const clientFormat = 10;
/** Up to this format, reducers forward commands with all of its fields, and stored logs must replay that way. */
export const forwardedFormat = 8;
/** The first format with rows. A node that names no format knows this one. */
export const rowsFormat = 6;
/** The last format without rows. It only adds optional fields to format 4. */
const memoryFormat = 5;

/** Returns the format of a machine. `chosen` counts only if it has rows. */
export const formatOf = (hasRows: boolean, chosen: number): number => (hasRows ? chosen : memoryFormat);

export const needsRows = (format: number): boolean => format >= rowsFormat;

/** Returns true if a group with rows is in the format `asked`, or beyond it. The first such format has no number here. */
export const hasReached = (format: number, asked: number | undefined): boolean =>
  asked === undefined || (asked > rowsFormat && asked <= format);

/** Returns true if a node whose newest format is `known` can validate a state in `format`. */
export const canValidate = (known = rowsFormat, format = rowsFormat): boolean => known >= format;

/** The rules that a group follows only once all its validators have them, each with the format that brought it. */
export const featureFormats = {
  /** Entries of streams have stamps. */
  stamps: 7,
  /** The events of tasks say whether a task is still open, and carry small results. */
  taskOutcomes: 7,
  /** A schedule names the old work that its ticks wait for. */
  blockers: 7,
  /** An agent that falls asleep and has kept nothing leaves no record. */
  dropsBlank: 7,
  /** The deletion of an agent voids the saves that did not know of it. */
  deletionMarks: 7,
  /** Keys and revocations are stored beyond the quota, so that a client which has filled it can be revoked. */
  accessReserve: 7,
  /** The replies to a silent client are dropped, so that checkpoints do not keep deleted data. */
  expiresReplies: 7,
  /** The alarms that have failed for good are listed. */
  failedAlarms: 7,
  /** The saves and deletions of agents have events. */
  saveEvents: 7,
  /** Only agents that exist take documents along in a deletion by prefix, and a document can be exempt. */
  realOwners: 8,
  /** A stream that was opened with a token waits out its grace time after its work has failed. */
  streamFallbacks: 8,
  /** A rerun takes over the patches and the questions of its original, and a run that gets stuck has an event. */
  patches: 8,
  /** An agent with a durable call that can go on wakes even if it has no record yet. */
  dueRecords: 8,
  /** The node that holds the record of an agent votes and bids for it. */
  voices: 8,
  /** A change in the list of failed alarms has an event of its own. */
  alarmEvents: 8,
  /** Decided proposals are listed by the time of their decision. */
  latestDecisions: 8,
  /** Rows are charged to the subjects that have caused them. */
  subjects: 8,
  /** `storage.ready` answers with the group's format. */
  statedFormat: 9,
  /** A run that is being undone never gets stuck, even if its owner has not heard of the cancellation yet. */
  undoingGoesOn: 9,
  /** The validators end the work of a subject, enforce bans, and delete the kept answers of a deleted agent. */
  endings: 9,
  /** The date can be corrected apart from the agreed time (`dates.ts`). */
  dates: 9,
  /** A restored group grants no lock until it knows the holders, and a home keeps the requests of its stand-ins. */
  reclaims: 9,
  /** A tick for the queue of a zone has an event. */
  zoneTicks: 9,
  /** A forgotten home is dissolved, and never listed again. */
  dissolvedHomes: 9,
  /** When space is short, ended work with an idempotency key is forgotten last. */
  keysLast: 9,
  /** A worker takes only so many runs, and can park the run of a workflow. */
  backlogs: 9,
  /** A map that stays empty leaves no row. */
  dropsEmptyMaps: 9,
  /** The call of a free agent never waits in an index, and opens no account beside that of its method. */
  leanCalls: 9,
  /** Runs call agents and send them messages through the journal, also between homes. */
  messages: 9,
  /** A deleted agent leaves a tombstone, and nothing waits for a participant that is gone. */
  gone: 9,
  /** A worker without runs can stay registered without a lease. */
  restingWorkers: 9,
  /** A vote, auction or barrier can disregard a deletion that came before it. */
  earlierDeletions: 10,
  /** The state of an agent can be stored as a base with patches. */
  statePatches: 10,
  /** A list has a revision, by which a long read notices that items were replaced. */
  listRevisions: 10,
  /** A ban suspends alarms, and the messages that it ends stay owed. A message is rerun once. */
  debts: 10,
  /** Delayed messages are listed by agent, and a deleted agent's messages to itself are dropped. */
  delayIndex: 10,
  /** The validators also say for which barrier, vote, auction or round a run waits. */
  gatherings: 10,
  /** The asker of a round can judge a person's answer before it is given. */
  screenings: 10,
  /** A round records that the rules of its asker give warnings. */
  ruleWarnings: 10,
  /** The proofs of the changes of validators are rows, so the validators can change without end. */
  recordedProofs: 10,
  /** The sessions of long silent clients are closed, so that checkpoints do not keep departed nodes. */
  expiresSessions: 10,
  /** No validator deletes blocks from the archive that a group may need which has taken over. */
  archiveHeirs: 10,
  /** The totals keep the usage of the last weeks. */
  usageHistory: 10,
  /** A worker can announce its workflows in pages. */
  catalogs: 10,
  /** State machines are not counted. */
  manyMachines: 10,
  /** A hub keeps the dates at which it has rotated its key. */
  rotationDates: 10,
  /** A hub keeps what each site has last reported of its health. */
  siteReports: 10,
  /** A hub has named grants and enrolment keys, and a site keeps a voucher of its admission. */
  enrolment: 10,
  /** The limit on the channels of a link is a rate. */
  channelRates: 10,
  /** A message may wait for its number in a channel, so that senders can take turns. */
  turns: 10,
  /** The backlogs of links and of senders are counted, and held to the free room. */
  fairBacklogs: 10,
  /** A spread kind that was used can give up its place among the kinds with a home. */
  retiredKinds: 10,
  /** A kind or an agent can be paused. */
  pauses: 10,
  /** A kind can let its idle agents expire. */
  idleExpiry: 10,
  /** A counter can be deleted. */
  counterDeletion: 10,
  /** The validators also look for the deleted participants of a barrier with `onLost: 'wait'`, to tell health. */
  patientBarriers: 10,
  /** A one-way message can expire, or replace an earlier one. */
  readings: 10,
  /** A delayed message that is refused keeps the place that it took when it was due. */
  dueTurns: 10,
  /** The end of a failed message can start its retry. */
  messageRetries: 10,
  /** A rerun copies the date at which its original began, if it reuses outcomes that may depend on that. */
  beginnings: 10,
  /** A call can be recalled, and its result then says whether it had begun. */
  recalls: 10,
  /** One command can start several calls of an agent, or end several that are stored. */
  sharedCommits: 10,
  /** Runs have the release of their code, and the open ones can be counted. */
  runReports: 10,
  /** New runs are in the packed index and in one share for each subject, and the ids of their messages have stamps. */
  packedIndex: 10,
  /** The validators keep an operations log. */
  operationsLog: 10,
  /** Revocations can be read by many keys at once, counted, and indexed by their versions. */
  ledgerQueries: 10,
  /** Data can be imported, and the date of each erasure is kept for that. */
  imports: 10,
  /** Failed runs have an index, and lists can give their errors. */
  failureIndex: 10,
  /** The workflow of bulk changes is reserved, and a run of it that nobody serves is announced. */
  bulkChanges: 10,
  /** The move to a format calls each reducer's `upgraded`. */
  upgradeHooks: 10,
  /** Runs know their chain, which can be limited and stopped. */
  chains: 10,
  /** The statement of a round can leave out the errors of some participants. */
  withheldErrors: 11,
  /** An expired agent leaves no tombstone, and frees its idempotency keys. */
  freshAfterExpiry: 11,
  /** An agent that an open wait names, in any home, does not expire. */
  awaitedAgents: 11,
  /** A strict rate grants requests whole and takes tokens back, and a strict total counts lapsed reservations. */
  exactLimits: 11,
  /** Each change of a durable document has a numbered notice, and the latest deletions are listed. */
  documentChanges: 11,
  /** A site can take over the link and the unsent messages of a group that its devices have left. */
  formerGroups: 11,
  /** A hub has crews, a site keeps the roster of its own, and both carry sealed messages. */
  crews: 11,
  /** The deletion of an agent starts the `onDelete` of its kind. */
  cleanups: 11,
  /** A worker's offer has its time, and an interrupted run prefers the newest workers. */
  datedOffers: 11,
  /** A release can name the node that takes the record next. */
  nextHolders: 11,
} as const;

export type Feature = keyof typeof featureFormats;
export type Features = Readonly<Record<Feature, boolean>>;

const featuresByFormat = Array.from({ length: newestFormat + 1 }, (_, format) =>
  Object.fromEntries(Object.entries(featureFormats).map(([feature, first]) => [feature, format >= first])),
);

export const featuresOf = (format: number): Features => featuresByFormat[format] as Features;

/** Thrown by `restore`. The owner of the machine then starts again with one that has these rules (`migrate/load.ts`). */
export class FormatNotLoadedError extends Error {
  override readonly name = 'FormatNotLoadedError';
  readonly format: number;

  constructor(format: number) {
    super(`The agreed state is in format ${format}, whose rules are not loaded.`);
    this.format = format;
  }
}

/** Throws unless a snapshot in this format has today's shape. Format 1 names none. */
export function requireReadable(format = 1): void {
  if (format === 1) throw new FormatNotLoadedError(format);
  if (format >= 4 && format <= newestFormat) return;
  throw new Error(
    `Another version of Quorate wrote the agreed state in format ${format}, and this one reads formats 1 and 4 to ${newestFormat}. Run that version, or see docs/contributing/compatibility.md.`,
  );
}
