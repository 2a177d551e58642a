/** Why a place may grow or keep what has ended, and why the ageing may leave a reducer or a table unused. */

type Reasons = Readonly<Record<string, readonly string[]>>;

const placesIn =
  (sort: string) =>
  (...names: string[]): string[] =>
    names.map((name) => `${sort} ${name}`);
const [memory, tables, reducers] = [placesIn('memory'), placesIn('table'), placesIn('reducer')];

export const mayLast: Reasons = {
  'A cache of fixed size, whose entries can be read or computed again': memory(
    ...['AuthorKeys.#known', 'SignatureVerifier.#good', 'SignatureVerifier.#keys', 'SignatureVerifier.#own'],
    ...['Authority.#verified', 'KeyCache.#keys', 'OrderedStates.#known', 'PinCache.#young'],
    ...['History.#cache', 'closure.recent', 'closure.results'],
  ),
  'Replaced pages, until their checkpoint is let go': memory('PageCollector.#diedAt', 'PageCollector.#waiting'),
  'Cached pages, whose rows are counted by table': memory('PageCache.#young', 'RowTree.#root', 'RowTree.#path'),
  'A fixed number of unused subscriptions stay open, in case they are needed again': memory(
    ...['EventFeed.#dormant', 'EventFeed.#topics', 'EventServer.#byPeer', 'EventServer.#byTopic'],
  ),
  'A fixed number of the latest calls and agents, by which late or repeated messages are recognised': memory(
    ...['DurableHost.#recent', 'KeyedRuns.#deletedAt', 'Repeats.#takers', 'PendingCalls.#counters'],
    ...['KeyedRuns.#expiredAt', 'KnownAgents.#all', 'KnownAgents.#tombstones'],
  ),
  'A fixed number of records of unlisted agents, which expire when the next one comes': memory(
    ...['ToldRecords.#kept', 'Tallies.#byNode', 'Tally.ids'],
  ),
  'A history of fixed length': memory(
    'Backlog.#history',
    'QueueTrends.#history',
    'PeerDigests.#own',
    'RunReports.recent',
    'RunReports.#awaited',
  ),
  'A small note for each of a fixed number of the latest peers': memory(
    ...['Attendance.#records', 'GroupFinder.#said', 'InboundBudget.#peers', 'Listeners.#lostAt'],
  ),
  'The allowances of recent authors. Each new author drops those that are idle': memory('EntryPace.#authors'),
  'The addresses of a fixed number of absent members, and their file, so that they meet again': memory(
    ...['KnownPeers.#peers', 'KnownPeers.#turns', 'MemoryPeersFile.stored'],
  ),
  'The votes of a fixed number of former validators, for a peer that returns late': memory('VoteMemory.#histories'),
  'Weak references, which Node.js removes after a garbage collection': memory('AbortSignal.<symbol kDependantSignals>'),
  'The peers from which this node first heard of its validators': memory('GroupFinder.#heard'),
  'The sums of a learning variable, for a fixed number of periods and writers': memory(
    ...['Ledger.#base', 'Ledger.#start', 'Ledger.#view', 'Ledger.#weighed', 'Learner.#shown'],
  ),
  'The 32 accounts that were charged last': ['memory RowStore.totals', 'snapshot totals'],
  'Up to 256 shares and uses of subjects whose rows lag': [
    ...memory('RecentShares.#shares', 'RecentShares.#numbers', 'RecentShares.#uses'),
    'snapshot recentShares',
  ],
  'A copy of the revocations, up to a fixed number': memory('LedgerCache.#listed'),
  'The latest changes of the validators': memory('ClientDriver.#parts', 'ClientDriver.#state', 'Anchoring.#stored'),
  'The client table of PBFT keeps silent sessions for a week, and a few for longer': [
    'memory ReplicaDriver.#state',
    'file checkpoint',
  ],

  'A tombstone protects against a device that returns late': tables(
    ...['documents.tombstone', 'documents.owner', 'endings.erasure', 'channels.cursor', 'channels.cursorCount'],
  ),
  'The hashes of a fixed number of deleted names, for holders that return late': tables('documents.deletion'),
  'A node that knows only earlier validators needs the proof of each later change': tables('succession.proofs'),
  'Two counts of dropped messages for each channel, which are deleted with it': tables('channels.droppedTo'),
  'One row for each group, from the first message that it drops outside of a channel': tables('channels.droppedHere'),
  'One row of each table, until the next checkpoint': memory('Tables.#known'),
  'A filter of fixed size': tables('journal.used', 'states.filter'),
  'The home of a key stays the same, even if its agent is deleted': tables('homes.pin', 'homes.settled', 'homes.unit'),
  'Revocations are entries of a map, which nodes remove after a year': tables('map.entry'),
  'Each generation edits one lasting document': ['table documents.update', 'file documents'],
  'The agents that are awake during the census lose their hosts in the copy of the rows': tables('states.orphan'),
  'A row is charged to the node that wrote it, for as long as the row lasts': [
    ...tables('storage.account', 'storage.node', 'storage.number', 'storage.size'),
    ...memory('StorageWatch.#usage'),
  ],
};

export const mayBeIdle: Reasons = {
  'It has only queries': reducers('rounds', 'exports'),
  'Only for data of an earlier format': tables(
    ...[
      'states.run',
      'journal.id',
      'journal.subject',
      'journal.unindexed',
      'journal.unlistedNotes',
      'documents.prefix',
      'documents.exempt',
      'rounds.strictAfter',
    ],
  ),
  'Only after a restore, or a correction of the date': tables(
    ...['grant.grace', 'standIns.term', 'standIns.report', 'standIns.fence', 'homes.debt', 'channels.loss'],
    ...['due.correction', 'due.redated', 'succession.generation'],
  ),
  'It grows with the decisions of an operator': [
    ...reducers('hosts'),
    ...tables('links.summary', 'links.namedGrant', 'links.grantUser', 'links.key', 'links.keyDigest', 'links.rejected'),
    ...tables('links.crew', 'links.crewKey', 'links.crewMember', 'links.roster', 'links.rosterDigest'),
    ...tables('links.leastRevision', 'links.formerSeed', 'links.neighbour'),
    ...tables('hosts.rule', 'hosts.vote', 'links.ban', 'operations.item', 'homes.retired'),
    ...tables('homes.stranded', 'homes.unset', 'homes.dissolved', 'homes.dissolver', 'homes.replaced', 'homes.closed'),
  ],
  'Only once the revocations are too many to copy. The benchmark of years has a million': [
    ...reducers('ledger'),
    ...tables('ledger.index', 'ledger.changed'),
  ],
  'Only once a site has given up one of two groups, whose devices may return at any time': tables(
    ...['channels.adopted', 'channels.adoptedUpTo'],
  ),
  'Only while a device waits for an operator': tables('links.pending', 'links.pendingByKey'),
  'Only while a wait names an agent. The tests of expiry check that no row is left': tables(
    'expiry.keep',
    'journal.noted',
    'journal.notedFor',
    'rounds.held',
  ),
  'Only while storage is short, and until the key expires': tables('due.kept', 'journal.usedKey'),
  'One row for each kind that has onDelete': tables('states.onDelete'),
  'Simulated validators have no disk to measure': tables('storage.quota'),
  'Only while a change is too large for one command': tables(
    ...['journal.dropping', 'journal.sweep', 'journal.staged', 'journal.release', 'documents.floor'],
    ...['channels.droppedUpTo', 'states.answersUpTo', 'states.answersOfIdle', 'journal.droppedAsIdle'],
  ),
  'Only while work is refused, lags, or lacks a worker or a participant': tables(
    ...['journal.free', 'journal.doubt', 'schedules.stalled', 'schedules.failed', 'streams.gap', 'states.withdrawn'],
    ...['channels.aside', 'channels.asideByAction', 'channels.asideCount', 'proposals.gone', 'streams.unread'],
  ),
  'Only while the calls of users wait for each other. A property test checks that no row is left':
    tables('journal.lane'),
  'Only while an agent with open work moves to another host': tables('states.next'),
  'Only while a channel has a backlog. The property tests of turns check that no row is left': tables(
    ...['channels.queue', 'channels.queued', 'channels.queuedParcel', 'channels.line', 'channels.inLine'],
    ...['channels.turn', 'channels.overtaker', 'channels.overtakerSweep'],
  ),
  'Only in a crew, within a quota. The property test of couriers checks that no message is left': [
    ...reducers('couriers'),
    ...tables('couriers.stream', 'couriers.change', 'couriers.batch', 'couriers.load', 'couriers.used'),
  ],
  'Only while a message with a large value waits. A property test checks its count': tables('backlog.value'),
  'It needs the requests of a light client, which no simulated node serves': tables(
    ...['states.answer', 'states.answerOf', 'due.keyed', 'journal.line', 'journal.place'],
    ...['schedules.subject', 'schedules.suspended', 'schedules.ring'],
  ),
  'An optional part of a task, an agent or a run, which ends with it or expires': tables(
    ...['tasks.answer', 'tasks.asking', 'tasks.successor', 'tasks.head', 'tasks.spread', 'tasks.slot'],
    ...['tasks.sent', 'tasks.added', 'states.input', 'channels.toSelf', 'journal.chain'],
  ),
};
