/** A mesh in which each user has one of everything, and the requests that name a user's things. */
import { expect } from 'vitest';
import * as Y from 'yjs';
import { ignoring } from '../../src/base/catching.ts';
import type { Operation } from '../../src/control/operation.ts';
import {
  type AccessGrant,
  type AskRoundOptions,
  createMesh,
  defineAgent,
  type Flow,
  type Mesh,
} from '../../src/index.ts';

export async function meshOfUsers(): Promise<Mesh> {
  const mesh = await createMesh({ logLevel: 'silent' });
  const ask = async (flow: Flow, text: string) => (await flow.approve('go', text)).by;
  mesh.workflows.define('shared', ask);
  mesh.variables.float('shared', { min: 0, max: 9, default: 7, learn: true });
  mesh.workflows.define('poll', (flow, terms: AskRoundOptions) => flow.ask('poll', terms));
  const chat = defineAgent({
    name: 'chat',
    idleMs: 600_000,
    actions: { ask: ({ flow }, text: string) => ask(flow, text) },
    queries: { who: ({ id }) => id },
    clients: ['ask', 'who'],
    publish: (state) => state,
  });
  mesh.agents.host(chat);
  return mesh;
}

/** Everything on the user's own names, and the usual things on the queue and workflow that all share. */
export function grantOf(user: string): AccessGrant {
  const own = { name: `own/${user}`, can: ['manage'] } as const;
  return {
    subject: user,
    limits: { requestsPerSecond: 1e6 },
    agents: [{ ...own, name: `chat/${user}` }],
    rateLimits: [own],
    variables: [
      own,
      { ...own, name: `learns/${user}` },
      { ...own, name: `braked/${user}` },
      { ...own, name: `open/${user}` },
      { name: 'shared', can: ['try', 'rate'] },
    ],
    workflows: [own, { ...own, name: 'shared' }],
    tasks: [own, { name: 'shared', can: ['add', 'read', 'cancel', 'approve'] }],
    ...{ streams: [own], maps: [own], counters: [own], documents: [own], locks: [own] },
    // Only the invitations keep her from those of others.
    ...{ votes: [own, { prefix: '' }], auctions: [own, { prefix: '' }], barriers: [own, { prefix: '' }] },
    rounds: [{ prefix: '', can: ['answer', 'read', 'audit'] }],
  };
}

function typed(text: string) {
  const doc = new Y.Doc();
  doc.getText().insert(0, text);
  return { $bytes: Buffer.from(Y.encodeStateAsUpdate(doc)).toString('base64') };
}

// biome-ignore lint/suspicious/noExplicitAny: replies of any route
type Ask = (route: string, input: object) => Promise<any>;
export type Things = Awaited<ReturnType<typeof giveThings>>;

/** `ask` has the user's token. */
export async function giveThings(mesh: Mesh, user: string, secret: string, ask: Ask) {
  const [name, agent] = [`own/${user}`, `chat/${user}`];
  const held = { leaseMs: 1_000_000 };
  mesh.variables.float(name, { min: 0, max: 9, default: 7 });
  await mesh.variables.boolean(`braked/${user}`, { learn: true }).cap(true, 0.25);
  const open = { choices: ['a', 'b'], default: 'a', learn: true, extensible: true } as const;
  await mesh.variables.choice(`open/${user}`, open).add('b', { content: `of ${user}` });
  mesh.variables.float(`learns/${user}`, { min: 0, max: 9, default: 7, learn: true });
  mesh.workflows.define(name, () => secret);
  await mesh.streams.get(`${agent}/log`).append(secret);
  await ask('streams/append', { name, value: secret });
  await ask('map/set', { map: name, key: 'k', value: secret });
  await ask('documents/edit', { name, update: typed(secret) });
  await ask('counter', { name, add: 7 });
  await ask('lock/acquire', { name, ...held });
  if (/^\w+$/.test(user)) await ask('claims/acquire', { paths: [name], purpose: secret, ...held });
  await ask('tasks/add', { queue: name, key: 'k', input: secret });
  const runs: string[] = [
    (await ask('agents/call', { agent, method: 'ask.start', message: secret })).result,
    (await ask('workflows/start', { workflow: 'shared', id: 'k', input: secret })).id,
  ];
  for (const id of runs)
    for await (const { waitsFor } of mesh.workflows.get(id).watch()) if (waitsFor.length > 0) break;
  const task: string = await ask('tasks/add', { queue: 'shared', key: 'k', input: secret });
  const lease: string = (await ask('tasks/take', { queue: name, ...held })).lease;
  const invited = [{ subject: user }, { subject: 'absent' }];
  const vote = { id: name, participants: invited, proposal: secret, deadlineMs: held.leaseMs };
  mesh.coordination.propose(vote).catch(ignoring('STOPPED'));
  await ask('auction/open', { id: name, resource: secret, bidders: invited, bidMs: held.leaseMs });
  await mesh.coordination.barrier({ id: name, participants: invited });
  const poll = await mesh.workflows.start('poll', { participants: invited, question: secret }, { id: `poll-${user}` });
  for await (const { delay } of poll.watch()) if (delay?.kind === 'round') break;
  const [round = expect.unreachable()] = await mesh.rounds.list({ run: poll.id });
  const ticket: string = (await ask('variables/trial', { name: 'shared' })).id;
  return { user, name, agent, runs, task, lease, round, ticket };
}

export function stateOf(
  { coordination, streams, workflows, variables, documents, rounds }: Mesh,
  { user, name, agent, runs, task, round }: Things,
) {
  return Promise.all([
    Array.fromAsync(coordination.map(name).entries()),
    coordination.counter(name).get(),
    coordination.inspect(name).then((lock) => [lock?.holders[0]?.token, lock?.waiting]),
    Array.fromAsync(coordination.tasks(name).list(), ({ key, state, note }) => [key, state, note]),
    coordination.tasks('shared').get(task),
    ...[name, `${agent}/log`].map((stream) => streams.get(stream).info()),
    ...runs.map((id) => workflows.get(id).history()),
    coordination.openProposals({ agent: `subject:${user}` }),
    rounds.get(round.id),
    coordination.inspectAuction(name),
    coordination.barrier({ id: name, create: false }).then((barrier) => barrier.status()),
    workflows.list({ agent }),
    workflows.list({ workflow: name }),
    variables.observe(name).value,
    variables.observe(`learns/${user}`).get(),
    variables.observe(`braked/${user}`).explain().brakes,
    variables.observe(`open/${user}`).explain().choices,
    variables.observe('shared').explain().learnt?.trials,
    documents.open(name).then((doc) => doc.close().then(() => doc.getText().toString())),
  ]);
}

/** Fields that name nothing, with a value where a request needs one. */
const neutral: Record<string, unknown> = {
  ...{ value: 1, input: 1, answer: 1, note: 'n', error: 'e', event: 'e', purpose: 'p', method: 'who', add: 1 },
  ...{ accept: true, upcoming: true, amount: 1, score: 1, proposal: 1, resource: 1 },
  ...{ requestsPerSecond: 1e6, ms: 0, action: 'who', force: true },
  ...{ type: 'float', options: { min: 0, max: 9, default: 7 }, call: 'c', verdict: 'failure' },
  ...{ wait: false, limit: 1, update: typed('x'), awareness: { $bytes: 'AA==' }, visit: 'v' },
};
const unused = [
  ...['certificate', 'rule', 'zones', 'deadlineMs', 'reason', 'onLost', 'minimum', 'mechanism', 'reserve', 'bidMs'],
  ...['revealMs', 'startPrice', 'increment', 'quietMs', 'hardEndMs', 'stepBy', 'stepMs'],
  ...['context', 'among', 'user', 'previous', 'margin', 'content', 'cap', 'floor'],
  ...['keepKeys', 'newKeys', 'includeOwed', 'reader'],
  ...['since', 'until', 'dryRun', 'perSecond', 'operator'],
  ...['oldestFirst', 'fields', 'release', 'importId', 'waitMs'],
  ...['tokens', 'burst', 'total', 'per'],
  ...['failureThreshold', 'failureRatio', 'windowMs', 'recoveryTimeMs', 'maxRecoveryTimeMs', 'slowCallMs'],
  // A step is looked up under the client's own subject (test/control/open-steps.test.ts).
  'inStep',
  // So is a run (test/control/open-runs.test.ts).
  'askedBy',
  // These only choose a group. The grant decides by the names in it.
  ...['home', 'inHome', 'without', 'zone'],
  ...[
    'message',
    'result',
    'strategy',
    'order',
    'desc',
    'scope',
    'timeoutMs',
    'ifVersion',
    'weight',
    'state',
    'priority',
  ],
  ...['after', 'group', 'delayMs', 'attempts', 'backoffMs', 'replace', 'question', 'leaseMs', 'owner', 'retry', 'open'],
  ...[
    'last',
    'step',
    'reject',
    'by',
    'follow',
    'keepMs',
    'keepBytes',
    'again',
    'askAgain',
    'whole',
    'progress',
    'noMessage',
    'extraArgument',
    'seen',
    'vector',
    'generation',
  ],
];

/** Returns every combination of the ways to name these things, and of leaving names out. */
export function inputsFor(route: string, { input }: Operation, things: Things): object[] {
  const { user, name, agent, runs, task, lease, round, ticket } = things;
  const isOfStreams = route.startsWith('streams');
  const naming: Record<string, unknown[]> = {
    name: route === 'workflows/approve' ? ['go'] : isOfStreams ? [name, `${agent}/log`] : [name],
    prefix: isOfStreams ? [name, `${agent}/`, 'chat/', ''] : [''],
    from: [isOfStreams || route.endsWith('-each') ? 'start' : 1],
    offers: [
      [{ type: 'agent', name: agent, methods: {} }],
      [{ type: 'kind', name: 'chat', methods: {}, idleMs: 1 }],
      ...[name, 'shared'].flatMap((one) => [[{ type: 'workflow', name: one }], [{ type: 'queue', name: one }]]),
    ],
    ...{ session: ['queue.1', 'kind.1'], messages: [[{ type: 'drain' }]] },
    lines: [
      [{ type: 'agent', id: agent, kind: 'chat', state: {} }],
      [{ type: 'entry', map: name, key: 'k', value: 1 }],
      [{ type: 'counter', name, value: 1 }],
      [{ type: 'document', name, update: typed('x') }],
    ],
    where: route.startsWith('tasks/') ? [{ queue: name }, { queue: 'shared' }, 'all'] : [{ id: agent }, {}],
    ...{ kind: ['chat'], capability: ['chat'], fallbackAgents: [[agent]] },
    ...{ agent: [agent], map: [name], overlapping: [name], paths: [[name]], lease: [lease], ended: [true] },
    ...{ queue: [name, 'shared'], key: ['k', task], keys: [['k'], [task], []] },
    ...{ workflow: [name, 'shared'], id: runs, ids: [runs, []], as: runs },
    ...(route === 'workflows/list' && { owed: [true], subject: [user] }),
    ...(route.endsWith('export') && { only: [['maps'], ['documents'], ['counters']], prefix: ['', name], at: [1] }),
    ...(/^variables\/(disable|cap|floor|pin|release|verdict)$/.test(route) && {
      name: [`braked/${user}`, 'shared'],
      value: [true],
      share: [0.5],
    }),
    ...(/^variables\/(add|retire|content)$/.test(route) && { name: [`open/${user}`, 'shared'], choice: ['b'] }),
    ...(route === 'variables/report' && { name: [`learns/${user}`] }),
    ...(route === 'variables/trial' && { name: [`learns/${user}`, 'shared'], subject: [user] }),
    ...(route === 'variables/rate' && { name: [`learns/${user}`, 'shared'], id: [ticket], subject: [user] }),
    ...(/^(votes|auction|barriers)\//.test(route) && { id: [name], as: [`subject:${user}`, agent] }),
    ...(route.startsWith('rounds/') && { id: [round.id], run: [round.run], as: [user] }),
    ...{ participants: [[{ subject: user }], [agent]], bidders: [[{ subject: user }], [agent]] },
  };
  let all: object[] = [{}];
  for (const [field, { isRequired }] of Object.entries(input)) {
    if (unused.includes(field)) continue;
    const values = naming[field] ?? (field in neutral ? [neutral[field]] : undefined);
    if (values === undefined) throw new Error(`Say in this file whether '${field}' of ${route} names something.`);
    const without = isRequired || field in neutral ? [] : all;
    all = [...without, ...all.flatMap((given) => values.map((value) => ({ ...given, [field]: value })))];
  }
  return all;
}
