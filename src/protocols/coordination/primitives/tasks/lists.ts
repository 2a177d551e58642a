/** Lists that span the queues whose names start with a prefix. They reject like `Ordering.query`. */

import type { ReadOptions } from '../../../store/options.ts';
import type { CommandClient } from '../../../store/store.ts';
import { parseReply } from '../../../store/store.ts';
import { maxPageQuestions, openQuestions, queuesPage, taskPage, taskStates } from './commands.ts';
import { accepted } from './refusals.ts';
import type { TaskQuestion, TaskQueueStatus } from './tasks.ts';

export async function listQueues(
  client: CommandClient,
  prefix: string,
  options?: ReadOptions,
): Promise<TaskQueueStatus[]> {
  const found: TaskQueueStatus[] = [];
  const query = { kind: 'tasks.queues', full: true };
  for await (const { queues } of client.pagesWithin(prefix, query, queuesPage, options)) {
    for (const [queue, counts, { paused, perGroup } = {}] of queues.filter(([name]) => name.startsWith(prefix))) {
      const tasks = Object.fromEntries(taskStates.map((state, at) => [state, counts[at] ?? 0]));
      found.push({
        queue,
        tasks: tasks as TaskQueueStatus['tasks'],
        ...(paused && { paused }),
        ...(perGroup && { perGroup }),
      });
    }
  }
  return found;
}

/**
 * Returns the questions of the oldest `maxPageQuestions` tasks. The validators list only the oldest of all queues, so
 * if others fill that list, the queues are read one by one. The query cannot take the prefix: it may be ordered, and
 * validators of a release that refuses the field would then store another reply.
 */
export async function listQuestions(
  client: CommandClient,
  prefix: string,
  options?: ReadOptions,
): Promise<TaskQuestion[]> {
  const query = { kind: 'tasks.questions', full: true };
  const oldest = parseReply(openQuestions, accepted(await client.query(query, options)));
  const wanted = oldest.filter(({ queue }) => queue.startsWith(prefix));
  const isComplete = oldest.length < maxPageQuestions || wanted.length === oldest.length;
  if (!isComplete) return questionsByQueue(client, prefix, options);
  return wanted.map(({ holder, id, ...question }) => ({
    ...question,
    ...(id !== undefined && { id }),
    holder: holder && { agent: undefined, ...holder },
  }));
}

async function questionsByQueue(client: CommandClient, prefix: string, options?: ReadOptions): Promise<TaskQuestion[]> {
  // By the task's number. A task that changes while its queue is read comes twice.
  const found = new Map<number, TaskQuestion>();
  for (const { queue, tasks: counts } of await listQueues(client, prefix, options)) {
    if (counts.asking === 0) continue;
    const query = { kind: 'tasks.page', queue, state: 'asking', full: true };
    for await (const { tasks } of client.pages(query, taskPage, ({ next }) => next, options)) {
      for (const { number, key, question, questionId: id, holder, changedAt } of tasks) {
        if (question === undefined) continue;
        found.set(number, {
          queue,
          key,
          question,
          ...(id !== undefined && { id }),
          changedAt,
          holder: holder && { node: holder.node, agent: holder.agent },
        });
      }
    }
  }
  return [...found]
    .sort(([a], [b]) => a - b)
    .slice(0, maxPageQuestions)
    .map(([, question]) => question);
}
