/**
 * The parts of the overview that are read from the validators: their health, and the locks, claims and work.
 */
import { messageOf } from '../../base/errors.ts';
import { explainThrown } from '../../base/thrown.ts';
import type { Mesh } from '../../node/mesh.ts';
import { lacksRoot } from '../default-home.ts';
import { plainValue } from '../json.ts';
import { Absence } from './absence.ts';
import { act } from './actions.ts';
import type { Repaired } from './concerns.ts';
import { short } from './local-state.ts';
import type { Agreement, Hold, Overview, QueueRow, TaskRow } from './overview.ts';
import { readRounds } from './rounds.ts';
import { readRuns } from './runs.ts';
import { readSchedules } from './schedules.ts';

type Coordination = Mesh['coordination'];
type Info = NonNullable<Awaited<ReturnType<ReturnType<Coordination['tasks']>['get']>>>;

const timeoutMs = 2_000;
const maxQueues = 50;
const maxTasks = 30;
const maxHolds = 500;
/** Tasks in these states are listed individually. */
const shownStates = ['asking', 'failed', 'running'] as const;

/** Queries the health of each validator of the root, or of a site that has no root. */
export async function readAgreement(mesh: Mesh, signal: AbortSignal): Promise<Agreement> {
  const status = mesh.status();
  const { pending } = status.coordination;
  try {
    const coordination = lacksRoot(status) ? mesh.homes.at(status.zone) : mesh.coordination;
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

type Held = Required<Pick<Overview, 'holds' | 'queues' | 'runs' | 'rounds' | 'schedules' | 'kinds'>> & Repaired;
export const nothingHeld: Held = { holds: [], queues: [], runs: [], rounds: [], schedules: [], kinds: [] };

/** Reads the locks, claims, queues, runs, rounds, schedules and kinds. Rejects if the validators do not answer. */
export async function readHeld(mesh: Mesh, signal: AbortSignal, absence = new Absence(mesh)): Promise<Held> {
  const acrossHomes = { timeoutMs, signal, onAbsent: absence.onAbsent };
  const [ofRoot, runs, rounds, kinds, repaired] = await Promise.all([
    lacksRoot(mesh.status()) ? nothingHeld : absence.or('', readRoot(mesh, signal), nothingHeld),
    absence.or('', readRuns(mesh, acrossHomes), []),
    absence.or('', readRounds(mesh, acrossHomes), []),
    absence.or('', mesh.agents.kinds(acrossHomes), []),
    absence.or('', readRepaired(mesh, acrossHomes), []),
  ]);
  return { ...ofRoot, runs, rounds, kinds, repaired: absence.names.length === 0 ? repaired : [] };
}

async function readRepaired({ workflows }: Mesh, options: Parameters<typeof readRuns>[1]): Promise<string[]> {
  const unlessOwed = async (state: 'failed' | 'cancelled', check: string): Promise<string[]> =>
    (await workflows.list({ ...options, owed: true, state, limit: 1 })).length === 0 ? [check] : [];
  return (await Promise.all([unlessOwed('failed', 'messages'), unlessOwed('cancelled', 'bans')])).flat();
}

async function readRoot(mesh: Mesh, signal: AbortSignal): Promise<Omit<Held, 'runs' | 'rounds' | 'kinds'>> {
  const { coordination } = mesh;
  const waitOptions = { timeoutMs, signal };
  // A slightly stale state is good enough here, and needs only one validator.
  const cheaply = { ...waitOptions, consistency: 'local' } as const;
  const [claims, locks, found, schedules] = await Promise.all([
    coordination.claims(cheaply),
    coordination.held({ limit: Number.MAX_SAFE_INTEGER, ...cheaply }),
    coordination.queues(cheaply),
    readSchedules(mesh, waitOptions),
  ]);
  const queues: QueueRow[] = [];
  const chosen = new Set(firstOf(found, maxQueues, isNotable));
  for (const one of found.filter((each) => chosen.has(each) || isNotable(each))) {
    const { queue, tasks, paused: isPaused = false, perGroup } = one;
    const shown: TaskRow[] = [];
    for (const state of shownStates) {
      if (tasks[state] === 0 || !chosen.has(one)) continue;
      for await (const task of coordination.tasks(queue).list({ state, largeValues: false, ...cheaply })) {
        shown.push(taskRow(queue, task));
        if (shown.length >= maxTasks) break;
      }
    }
    const acts = [isPaused ? act('Resume', 'tasks resume', { queue }) : act('Pause', 'tasks pause', { queue })];
    queues.push({ queue, tasks, shown, isPaused, perGroup, acts });
  }
  return {
    holds: [
      ...firstOf(locks, maxHolds, ({ waiters }) => waiters.length > 0).flatMap(holdsOfLock),
      ...firstOf(claims, maxHolds, ({ token }) => token === undefined).map(holdOfClaim),
      ...queues.flatMap(holdsOfTasks),
    ],
    queues,
    schedules,
  };
}

/** Cuts a list short. Items that are well must not hide one that may need a person. */
const firstOf = <Item>(all: readonly Item[], most: number, mayNeed: (item: Item) => boolean): readonly Item[] =>
  all.length <= most ? all : all.toSorted((a, b) => Number(mayNeed(b)) - Number(mayNeed(a))).slice(0, most);

type Queue = Awaited<ReturnType<Coordination['queues']>>[number];
const isNotable = ({ tasks, paused }: Queue): boolean =>
  tasks.asking + tasks.failed > 0 || (paused === true && tasks.ready + tasks.waiting > 0);

type Lock = Awaited<ReturnType<Coordination['held']>>[number];

function holdsOfLock({ name, sort, holders, waiters }: Lock): Hold[] {
  return [
    ...holders.map(({ node, run, agent, leaseEndsAt }) => ({
      sort,
      name,
      node,
      run,
      agent,
      isHeld: true,
      until: leaseEndsAt,
    })),
    ...waiters.map(({ node, run, agent, waitsUntil }) => ({
      sort,
      name,
      node,
      run,
      agent,
      isHeld: false,
      until: waitsUntil,
    })),
  ];
}

type Claim = Awaited<ReturnType<Coordination['claims']>>[number];

function holdOfClaim({ paths, purpose, agent, node, token, until }: Claim): Hold {
  return { sort: 'claim', name: short(paths.join(' ')), node, agent, purpose, isHeld: token !== undefined, until };
}

function taskRow(queue: string, task: Info): TaskRow {
  const { key, state, group, holder, failures, question, questionId, error, failure, note, changedAt } = task;
  const told = (state === 'failed' ? (failure?.cause ? explainThrown(failure) : error) : undefined) ?? note;
  // A question is never cut: the answer may depend on its end.
  const said = question ?? (told === undefined || told === null ? undefined : short(plainValue(told)));
  const row = { key, state, group, node: holder?.node, agent: holder?.agent, failures, said, questionId, changedAt };
  return state === 'failed' ? { ...row, acts: [act('Try again', 'tasks retry', { queue, key })] } : row;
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
        purpose: said && short(said),
        isHeld: true,
        since: changedAt,
        act: act('Reassign', 'tasks retry', { queue, key }),
      } as const,
    ];
  });
}
