/** The main test of each guarantee in `docs/guide/guarantees.md`. */

/** A file below `test`, without `.test.ts`, and words from the title of a test in it. */
type MainTest = readonly [file: string, title: string];

const contract: MainTest = ['contract/agent/contract', 'keeps the contract across'];

/** Each key quotes the page. */
export const mainTests: Readonly<Record<string, MainTest>> = {
  'it is on the disks of a quorum': ['simulation/operations/operations', 'seed %i'],
  'Writes happen in one order': ['process/linearizability', 'are linearizable'],
  'never goes back to an older value': ['simulation/links/lone-device', 'no read or watch goes back'],
  'names them in its health until they are sent': ['mesh/stranded-work', 'names the sales that it leaves behind'],
  'new work is refused': ['work/workflows/no-room.slow', 'a run ends in the reserve'],
  'An idempotency key lasts for its stated time': ['simulation/agents/retention', 'however full the storage is'],
  "A variable's value lasts": ['simulation/variables/kept', 'a rolling deploy changes no value'],
  'refuses to start': ['node/safe-start', 'in production only if it is told to'],
  'before they make its hub refuse other work': ['simulation/links/floods', 'waits at its sites'],
  'is held back before other actions are': ['simulation/links/floods', 'while the till sells'],
  'saves are stored in the same way': ['simulation/agents/strong', 'a first save survives a crash at once'],
  'it can run without a quorum': ['simulation/agents/partition', 'a node that was cut off gives way'],

  'a query | at least once': ['simulation/agents/hand-over', 'outlives its host'],
  'at most once for each call': ['simulation/messaging/outcomes', 'seed %i'],
  'changes the state exactly once': ['simulation/agents/durable', 'are applied once after'],
  'once for each message': ['simulation/operations/payments', 'seed %i'],
  'The key is the same in a retry or rerun': [
    'simulation/workflows/kept-keys',
    'through reruns of reruns and a deploy',
  ],
  'with one recorded result': ['process/workflows', 'has the effect of each step once'],
  'a task or': ['protocols/coordination/primitives/tasks/reducer.property', 'loses no task'],
  'an alarm | at least once': ['simulation/agents/alarms', 'a handler that is killed runs again'],
  'run in the order of those calls': ['simulation/agents/call-order', 'once and in order'],
  'its reply wait until it is stored': ['simulation/agents/lookahead', 'others hear only of results'],
  'gives up some of this for speed': ['simulation/workflows/optimistic', 'tells others only what its history keeps'],

  'is stored before it leaves': ['simulation/messages/sends', 'send commits with the state or not at all'],
  'to one agent run in order': ['simulation/links/exactly-once', 'seed %i'],
  'delivered automatically later': ['simulation/messages/receiving', 'a message waits for its kind'],
  'is given up only when you ask': ['simulation/operations/books', 'seed %i'],
  'and takes effect once': ['simulation/messages/debts', 'however often it is rerun'],
  'waits at its sender': ['simulation/links/messages', 'arrives once the grant is corrected'],

  'come to have the same content': ['simulation/documents/closed', 'between two that never meet'],
  'stops only the agents that live on it': ['simulation/crews/subsets', 'each running device sells'],
  'whichever couriers carry it': ['simulation/crews/exactly-once', 'seed %i'],
  'A courier can neither read nor change it': ['simulation/crews/couriers', 'between devices that never meet'],
  "A neighbour has only its crew's grant": ['access/links', 'shows and changes nothing of others'],
  'A search names each neighbour': ['simulation/crews/search', 'names those who are absent'],
  'only if the hub grants it': ['simulation/documents/links', 'stays where it is, and health names it'],
  'An edit that the hub refuses': ['simulation/documents/links', 'refused edits stay'],
  "only if both keep it and the crew's grant names it": ['simulation/crews/documents', 'lets only names cross'],
  'A neighbour that has missed a deletion': ['simulation/crews/documents', 'does not undo one that it has missed'],
  'Only the hub can confirm': ['simulation/crews/documents', 'its word does not count'],

  'a replay neither repeats it': ['simulation/agents/teamwork', 'at any point changes no outcome'],
  'its locks are freed': contract,
  'wait for each other in a cycle': ['simulation/waits/every-wait', 'a cycle is'],
  'takes one answer from each': ['simulation/rounds/endurance', 'its hosts are killed at any point'],
  'shows none before its end': ['simulation/rounds/reading', 'nobody is shown an answer before the end'],
  'never count a failure as a vote': ['features/rounds/rules.slow', 'count a failure for neither side'],
  'no winner without a quorum': ['features/rounds/rules.slow', 'needs valid answers from more than half'],
  'it awards none twice': ['simulation/operations/allocations', 'no lot is awarded twice'],

  'An agent behaves the same': contract,

  'A process is killed': ['process/mesh', 'others take its place'],
  'are tried again': ['simulation/agents/hand-over', 'only a query in retryQueries outlives its host'],
  'keeps crashing its process': ['simulation/workflows/poison', 'a run that ends its process'],
  'A process hangs, or is cut off': ['simulation/agents/sleep', 'a paused host answers nothing after its lease'],
  'the validators refuse its writes': ['simulation/workflows/workflows', 'is stopped by its token'],
  'That work stops before any effect': ['simulation/agents/rollbacks', 'until a host has code that fits'],
  'starts again on one of the newest hosts': ['simulation/agents/long-steps', 'repeats a long step at most once'],
  'only for the question that was shown': ['work/workflows/changed-code', 'if that is %s'],
  'There is no quorum': ['process/agreement', 'without a quorum nothing is promised'],
  'Devices are apart for days': ['simulation/membership/long-apart', 'connect within 40 s'],
  'A link is up only for moments': ['simulation/links/short-contacts', 'arrive once in both directions'],
  'Every machine loses power': ['process/dark', 'has all that was acknowledged'],
  'One disk loses data': ['simulation/operations/disks', 'no confirmed write is lost silently'],
  'Every disk is lost': ['simulation/archive/archive', 'faults of validators and of the store'],

  'admits only those with its key': ['node/safe-start', 'needs a key, a list or an explicit wish'],
  'A partner opens only what it offers': ['simulation/links/offers', 'opens nothing at a partner without an offer'],
  'only what its token grants': ['access/isolation', 'shows and changes nothing of others'],
  'A plain grant shows no other user': ['access/bare-grants', 'a bare grant of %s'],
  'within [its limits]': ['access/subjects', 'stores nothing if it does not fit'],
  'names other hosts': ['simulation/agents/organisations', 'no agent with named hosts is changed'],
  'they also agree correctly': ['simulation/pbft/simulation', 'holds against %s'],
  'when one of them lies': ['adversary/coordination-lies', 'no waiter is told anything false'],
};
