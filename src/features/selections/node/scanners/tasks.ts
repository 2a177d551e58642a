/** Implements `tasks.select`. The validators narrow it to queues and states, and this node checks the other terms. */

import type * as v from 'valibot';
import { errorGroupOf } from '../../../../base/reporting/error-group.ts';
import { type Condition, valuesOf, type Where } from '../../../../base/selection/conditions.ts';
import { fieldTest } from '../../../../base/selection/criteria.ts';
import { ofTasks } from '../../../../base/selection/vocabularies.ts';
import { type Thrown, thrownIn } from '../../../../base/thrown.ts';
import { type ScanPlace, scanPlace, taskStates } from '../../../../protocols/coordination/primitives/tasks/commands.ts';
import { listQueues } from '../../../../protocols/coordination/primitives/tasks/lists.ts';
import { errorOf } from '../../../../protocols/coordination/primitives/tasks/replies.ts';
import { firstPlace, scannedTasks } from '../../../../protocols/coordination/primitives/tasks/scan.ts';
import type { TaskState } from '../../../../protocols/coordination/primitives/tasks/tasks.ts';
import { maxNameLength } from '../../../../protocols/store/declare.ts';
import { decodeStored, parseReply, unwrap } from '../../../../protocols/store/store.ts';
import type { Home } from '../../../../work/homes/homes.ts';
import type { ScanOptions, Selection } from '../../api/selection.ts';
import type { SelectedTask } from '../../api/tasks.ts';
import { maxKeys } from '../../validator/queries.ts';
import { plainFailure } from './failures.ts';
import { type Shelf, selectWork, type WorkParts } from './work.ts';

type Scanned = v.InferOutput<typeof scannedTasks>['tasks'][number];

export const selectTasks = (parts: WorkParts, where: Where): Selection<SelectedTask> =>
  selectWork(parts, where, ofTasks, (conditions) => shelfOf(parts, conditions));

const isOpen = (state: TaskState): boolean => state !== 'done' && state !== 'failed' && state !== 'cancelled';

function shelfOf({ scope }: WorkParts, conditions: readonly Condition[]): Shelf<SelectedTask, ScanPlace> {
  const named = valuesOf(conditions, 'queue')?.filter(
    (queue): queue is string => typeof queue === 'string' && queue.length <= maxNameLength && queue.isWellFormed(),
  );
  const narrowing = { queues: named && named.length <= maxKeys ? named : undefined, states: statesOf(conditions) };
  const isSeen = (queue: string): boolean => scope?.hasQueue(queue) !== false && named?.includes(queue) !== false;
  const ask = async ({ store }: Home, query: object, wait: ScanOptions) =>
    parseReply(scannedTasks, unwrap(await store.client.query({ kind: 'tasks.scan', ...query }, wait)));
  return {
    places: scanPlace,
    valueFields: ['input'],
    async namesOf(_, homes, { signal, timeoutMs }) {
      const all = await Promise.all(homes.map(({ store }) => listQueues(store.client, '', { signal, timeoutMs })));
      // The terms of a client always leave out `a2a`.
      return ['a2a', ...all.flatMap((some) => some.map(({ queue }) => queue)).filter(isSeen)];
    },
    async first(home, wait) {
      await ask(home, { queues: [], after: firstPlace }, wait);
      return firstPlace;
    },
    async read(home, after, { needed, wait }) {
      const { tasks, next } = await ask(home, { ...narrowing, after, inputs: needed.has('input') || undefined }, wait);
      const rows = tasks
        .filter(({ place: [queue] }) => isSeen(queue))
        .map((task) => ({
          rest: task.place,
          id: `${task.place[0]} ${task.key}`,
          beganAt: task.addedAt,
          item: () => itemOf(home, task),
          values: async () => ({ input: task.input && (await home.store.client.loadValue(task.input, wait)) }),
        }));
      return { rows, next: next && { rest: next } };
    },
  };
}

/** Returns the states that the conditions allow, unless they allow all. */
function statesOf(conditions: readonly Condition[]): TaskState[] | undefined {
  const allows = (state: TaskState): boolean =>
    conditions.every(([[field], value, op]) => {
      if (field === 'state' || field === 'open') return fieldTest(op, value)(field === 'open' ? isOpen(state) : state);
      return true;
    });
  const states = taskStates.filter(allows);
  return states.length === taskStates.length ? undefined : states;
}

function itemOf({ name: home }: Home, task: Scanned): SelectedTask {
  const { place, key, state, group, subject, priority, failures, question, questionId, addedAt, changedAt } = task;
  const [queue] = place;
  const failure = failureOf(task);
  return {
    id: `${queue} ${key}`,
    queue,
    key,
    state,
    open: isOpen(state),
    group,
    subject,
    priority,
    failures,
    failure,
    error: failure && errorGroupOf(failure),
    question,
    questionId,
    askedAt: question === undefined ? undefined : changedAt,
    addedAt,
    changedAt,
    home,
  };
}

function failureOf(task: Scanned): Thrown | undefined {
  if (task.failure !== undefined) return plainFailure(task.failure) ?? thrownIn(decodeStored(task.failure));
  const message = errorOf(task);
  return message === undefined ? undefined : { name: 'Error', message };
}
