/**
 * The parts of the overview that are read from the validators: their health, and the locks, claims, queues and runs.
 */
import { messageOf } from '../../base/errors.ts';
import type { Mesh } from '../../node/mesh.ts';
import { plainValue } from '../json.ts';
import { act } from './acts.ts';
import { short } from './known.ts';
import type { Agreement, Hold, Overview, QueueRow, RunRow, TaskRow } from './overview.ts';

type Coordination = Mesh['coordination'];
type Info = NonNullable<Awaited<ReturnType<ReturnType<Coordination['tasks']>['get']>>>;

const timeoutMs = 2_000;
const maxQueues = 50;
const maxTasks = 30;
const maxHolds = 500;
const maxRuns = 100;
/** Tasks in these states are listed individually. */
const shownStates = ['asking', 'failed', 'running'] as const;

/** Queries the health of each validator. */
export async function readAgreement({ coordination }: Mesh, signal: AbortSignal): Promise<Agreement> {
  const { pending } = coordination.status();
  try {
    const { group, epoch, f, quorum } = coordination.validators.list();
    const health = await coordination.validators.health({ timeoutMs, signal });
    const validators = health.map(({ id, primary: isPrimary, health: found }) => {
      if (found === undefined) return { id, isPrimary };
      const { view, executed, lag, logBytes, active: isActive } = found;
      return { id, isPrimary, view, executed, lag, logBytes, isActive };
    });
    return { group, epoch, f, quorum, validators, pending, problem: undefined };
  } catch (error) {
    const problem = messageOf(error);
    return { group: undefined, epoch: 0, f: 0, quorum: 0, validators: [], pending, problem };
  }
}

/** Reads the locks, claims, queues and workflow runs. Rejects if the validators do not answer. */
export async function readHeld(mesh: Mesh, signal: AbortSignal): Promise<Pick<Overview, 'holds' | 'queues' | 'runs'>> {
  const { coordination, workflows } = mesh;
  const patience = { timeoutMs, signal };
  // A slightly stale state is good enough here, and needs only one validator.
  const cheaply = { ...patience, consistency: 'local' } as const;
  const [claims, grants, found, runs] = await Promise.all([
    coordination.claims(cheaply),
    coordination.held({ limit: maxHolds, ...cheaply }),
    coordination.queues(cheaply),
    workflows.list({ limit: maxRuns, ...patience }),
  ]);
  // Newer runs that have ended must not hide an older one that is stuck or waits for approval.
  const open = runs.length < maxRuns ? [] : await workflows.list({ open: true, limit: maxRuns, ...patience });
  const older = open.filter(({ id }) => !runs.some((run) => run.id === id));
  const queues: QueueRow[] = [];
  for (const { queue, tasks } of found.slice(0, maxQueues)) {
    const shown: TaskRow[] = [];
    for (const state of shownStates) {
      if (tasks[state] === 0) continue;
      for await (const task of coordination.tasks(queue).list({ state, largeValues: false, ...cheaply })) {
        shown.push(taskRow(task));
        if (shown.length >= maxTasks) break;
      }
    }
    queues.push({ queue, tasks, shown });
  }
  return {
    holds: [
      ...grants.flatMap(holdsOfGrant),
      ...claims.slice(0, maxHolds).map(holdOfClaim),
      ...queues.flatMap(holdsOfTasks),
    ],
    queues,
    runs: [...runs, ...older].map(runRow),
  };
}

type Grant = Awaited<ReturnType<Coordination['held']>>[number];

function holdsOfGrant({ name, sort, holders, waiters }: Grant): Hold[] {
  return [
    ...holders.map(({ node, leaseEndsAt }) => ({ sort, name, node, isHeld: true, until: leaseEndsAt })),
    ...waiters.map(({ node, waitsUntil }) => ({ sort, name, node, isHeld: false, until: waitsUntil })),
  ];
}

type Claim = Awaited<ReturnType<Coordination['claims']>>[number];

function holdOfClaim({ paths, purpose, agent, node, token, until }: Claim): Hold {
  return { sort: 'claim', name: short(paths.join(' ')), node, agent, purpose, isHeld: token !== undefined, until };
}

function taskRow({ key, state, holder, failures, question, error, note, changedAt }: Info): TaskRow {
  const said = question ?? (state === 'failed' ? error : undefined) ?? note;
  return {
    key,
    state,
    node: holder?.node,
    agent: holder?.agent,
    failures,
    said: said === undefined || said === null ? undefined : short(plainValue(said)),
    changedAt,
  };
}

function holdsOfTasks({ queue, shown }: QueueRow): Hold[] {
  return shown.flatMap(({ key, node, agent, said, changedAt }) => {
    if (node === undefined) return [];
    return [
      {
        sort: 'task',
        name: `${queue} / ${key}`,
        node,
        agent,
        purpose: said,
        isHeld: true,
        since: changedAt,
        act: act('Reassign', 'tasks retry', { queue, key }),
      } as const,
    ];
  });
}

/** Formats a question, which usually has a few fields: `tag: v2, notes: Faster search`. */
function inWords(value: unknown): string {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return plainValue(value);
  return Object.entries(value)
    .map(([name, field]) => `${name}: ${plainValue(field)}`)
    .join(', ');
}

type Run = Awaited<ReturnType<Mesh['workflows']['list']>>[number];

function runRow({ id, workflow, state, node, steps, startedAt, endedAt, waitsFor }: Run): RunRow {
  const waits = waitsFor.map(({ kind, name, since, question }) => {
    return { kind, name, since, question: question === undefined ? undefined : short(inWords(question)) };
  });
  return { id, workflow, state, node, steps, startedAt, endedAt, waitsFor: waits };
}
