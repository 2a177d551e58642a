/** The concerns about runs, queues and schedules. Pure. */

import { agentOfRun, isMessageId } from '../../base/access/owned-ids.ts';
import { nameOfWorkflow } from '../../base/reporting/run-names.ts';
import { shellTerm, termFor } from '../../base/terms.ts';
import { few, plural } from '../text.ts';
import { act, cancellingOf, changingTasks, retryingOf } from './actions.ts';
import type { FailedTasks, FailureGroup } from './application-rows.ts';
import type { Census } from './census.ts';
import { nameOfRun } from './names.ts';
import type { Concern, Overview, QueueRow, RunRow } from './overview.ts';
import { isTakingPart, maxRuns } from './runs.ts';
import { isLeftFailed, isPaused } from './words.ts';

export const maxNamed = 4;
/** The maximum number of concerns of each kind. */
export const maxEach = 20;
/** How long a failed run is a concern. */
const failedForMs = 3_600_000;
/** So many like failures are trouble, unless a node reports them as routine. The value is a guess. */
export const manyFailures = 10;

const aboutRun = (id: string): Concern['about'] => ({ sort: 'run', id });

/** Routine failures are a concern only while they are new. */
export const isConcerning = ({ isTrouble, latestAt }: FailureGroup, now: number): boolean =>
  isTrouble || now - latestAt < failedForMs;

export type OpenRuns = Pick<Overview, 'runs'> & { readonly census?: Census | undefined };

export function* ofRuns({ runs, census }: OpenRuns): Generator<Concern> {
  const known = [...runs, ...(census?.examples ?? []).filter(({ id }) => !runs.some((run) => run.id === id))];
  const inState = (wanted: string): [all: RunRow[], total: number | undefined][] => {
    const found = known.filter(({ state }) => state === wanted);
    // Without a count, a full page may lack some runs of each workflow.
    const isCut = census === undefined && found.length >= maxRuns;
    return Array.from(
      Map.groupBy(found, (run) => run.workflow),
      ([name, all]) => {
        const counted = census?.counts.find(({ workflow, state }) => workflow === name && state === wanted);
        return [all, isCut ? undefined : Math.max(all.length, counted?.count ?? 0)];
      },
    );
  };
  for (const [all, total] of inState('stuck')) yield ofStuck(all, total);
  for (const [all, total] of inState('waiting')) {
    const { id, reason, startedAt } = all.at(-1) as RunRow;
    const isOne = total === 1;
    const names = all.map(nameOfRun);
    // The count also has the calls that only wait for their turn.
    const ids = total === all.length ? few(names, maxNamed) : `${names.slice(0, maxNamed).join(', ')} and others`;
    yield {
      sort: 'stuck',
      isUrgent: true,
      what: isOne ? `${id} is waiting` : `${ids} are waiting`,
      why: reason,
      advice: isOne ? undefined : "'quorate workflows list --state waiting' lists them.",
      since: startedAt,
      acts: isOne ? [cancellingOf(id)] : [],
      about: aboutRun(id),
    };
  }
}

/** `all` are runs of one workflow, the newest first. A deploy that breaks one mostly breaks them all. */
function ofStuck(all: readonly RunRow[], total: number | undefined): Concern {
  const { id, workflow, reason: why, startedAt: since } = all.at(-1) as RunRow;
  const stuck = { sort: 'stuck', isUrgent: true, why, since, about: aboutRun(id) } as const;
  // A message goes on by itself when code that fits arrives.
  const acts = [isMessageId(id) ? cancellingOf(id) : act('Resume', 'workflows resume', { id })];
  if (total === 1) return { ...stuck, what: `${id} is stuck`, acts };
  const name = nameOfWorkflow(workflow);
  return {
    ...stuck,
    what: `${total ?? 'Many'} runs of ${name} are stuck, such as ${id}`,
    advice: `Once the cause is mended, resume those that do not go on by themselves: quorate workflows resume --where ${shellTerm('workflow', name)} state=stuck`,
  };
}

/** Reports the failures among the newest runs. It needs no count, which an absent home may prevent. */
export function* ofFailedRuns(
  { runs, schedules }: Pick<Overview, 'runs' | 'schedules'>,
  now: number,
): Generator<Concern> {
  // `ofSchedules` reports these.
  const ticks = new Set(schedules.map(({ state, last }) => state === 'active' && last?.id));
  const failed = runs.filter(
    (run) => isLeftFailed(run) && now - (run.endedAt ?? now) < failedForMs && !ticks.has(run.id),
  );
  for (const [workflow, all] of Map.groupBy(failed, (run) => nameOfWorkflow(run.workflow))) {
    const latest = all[0] as RunRow;
    const { id, error, endedAt } = latest;
    const who = isTakingPart(latest) ? agentOfRun(id) : id;
    yield {
      sort: all.length >= manyFailures ? 'broken' : 'doubtful',
      count: all.length,
      what: `${plural(all.length, 'recent run')} of ${workflow} failed`,
      why: error === undefined ? who : `${who}: ${error}`,
      advice: adviceFor(all),
      since: endedAt,
      about: aboutRun(id),
    };
  }
}

/** `failed` are runs of one workflow. */
function adviceFor(failed: readonly RunRow[]): string {
  const latest = failed[0] as RunRow;
  const workflow = nameOfWorkflow(latest.workflow);
  if (failed.some(({ isOwed }) => isOwed))
    return `Fix the cause, then retry the owed messages: ${retryingOf([termFor('workflow', workflow), 'state=failed']).command}`;
  const { command } = act('List', 'workflows list', {}, { flags: { state: 'failed', workflow } });
  // A failed vote, bid or answer has been counted, so it cannot be repeated.
  if (isTakingPart(latest)) return `Fix the cause, then delete what failed. To list it: ${command}`;
  return `Fix the cause. Any caller that waited got the error, so rerun only what nobody has tried again, and delete the rest. To list it: ${command}`;
}

type Queues = Pick<Overview, 'queues' | 'failedTasks' | 'workPauses'>;

export function* ofQueues(parts: Queues): Generator<Concern> {
  const counted = Map.groupBy(parts.failedTasks ?? [], ({ queue }) => queue);
  for (const row of parts.queues) {
    const failed = row.tasks['failed'] ?? 0;
    // The row is newer than the count, and has the key of a single task.
    if (failed <= 1) counted.delete(row.queue);
    if (!counted.has(row.queue)) yield* ofFailed(row);
    if (!isPaused(parts, 'queue', row.queue)) yield* ofPause(row);
  }
  for (const [queue, groups] of counted.entries().take(maxEach)) yield ofFailedTasks(queue, groups);
}

function ofFailedTasks(queue: string, groups: readonly FailedTasks[]): Concern {
  const count = groups.reduce((sum, group) => sum + group.count, 0);
  const since = Math.max(...groups.map(({ latestAt }) => latestAt));
  const inQueue = termFor('queue', queue);
  const items = groups.map(({ error, count: alike, latestAt }): Concern => {
    const acts = [changingTasks('Retry', `Retry ${alike}`, [inQueue, termFor('error', error)], latestAt)];
    return { sort: 'broken', what: `${alike}× ${error ?? 'An unknown error'}`, acts };
  });
  // A button for the whole queue would also take tasks that the card does not show.
  const verbs = groups[0]?.hasOthers ? [] : (['Retry', 'Cancel'] as const);
  return {
    sort: 'broken',
    what: `${verbs.length === 0 ? 'At least ' : ''}${plural(count, 'task')} of ${queue} failed`,
    count,
    ...(items.length === 1 && verbs.length > 0 ? { why: groups[0]?.error } : { items }),
    since,
    acts: verbs.map((verb) => changingTasks(verb, `${verb} ${count}`, [inQueue], since)),
    about: { sort: 'queue', id: queue },
  };
}

/** Needs no count, which an absent home may prevent. */
function* ofFailed({ queue, tasks, shown }: QueueRow): Generator<Concern> {
  const failed = shown.filter(({ state }) => state === 'failed');
  const [first] = failed;
  if (first === undefined) return;
  const acts = failed.length === 1 ? [act('Try again', 'tasks retry', { queue, key: first.key })] : [];
  const count = tasks['failed'] ?? failed.length;
  const what = `${plural(count, 'task')} of ${queue} failed`;
  const all = count > 1 ? `: quorate tasks retry --where ${shellTerm('queue', queue)}` : '.';
  const advice = `Fix the cause, then try again${all}`;
  yield { sort: 'broken', what, count, why: first.said, advice, since: first.changedAt, acts };
}

function* ofPause({ queue, tasks, isPaused: isStopped }: QueueRow): Generator<Concern> {
  const backlog = (tasks['ready'] ?? 0) + (tasks['waiting'] ?? 0);
  if (!isStopped || backlog === 0) return;
  yield {
    sort: 'stuck',
    what: `Queue ${queue} is paused`,
    why: `${plural(backlog, 'task')} cannot start.`,
    advice: 'Resume it when its workers may go on.',
    acts: [act('Resume', 'tasks resume', { queue })],
    about: { sort: 'queue', id: queue },
  };
}

export function* ofSchedules({ schedules }: Pick<Overview, 'schedules'>): Generator<Concern> {
  for (const { name, problem } of schedules.filter(({ state }) => state === 'stalled').slice(0, maxEach)) {
    yield {
      sort: 'broken',
      what: `Schedule ${name} cannot start its work`,
      why: problem?.message,
      advice: 'Fix the cause. The schedule then goes on by itself.',
      since: problem?.since,
      about: { sort: 'schedule', id: name },
    };
  }
  // A task or a call that fails is reported with its queue.
  const failing = schedules.filter(
    ({ state, target, last }) => state === 'active' && target.sort === 'workflow' && last?.state === 'failed',
  );
  for (const { name, last } of failing) {
    const id = last?.id ?? '';
    yield {
      sort: 'doubtful',
      what: `The last run of schedule ${name} failed`,
      advice: `See why with: ${act('Show', 'workflows steps', { id }).command}. After a fix, start it again.`,
      since: last?.at,
      acts: [act('Start now', 'schedules trigger', { name })],
      about: aboutRun(id),
    };
  }
}
