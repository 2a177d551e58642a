/** The keys of the reducer's deadlines. A task's own deadline has the task's number as its key. */

/**
 * - `sweep`: the oldest task of the list `number` of the queue `name` is due.
 * - `waiter`: the worker at the place `number` in the wait list of the queue `name` stops waiting.
 * - `spread`: the tasks that depend on the task `number` have not all followed it yet.
 * - `lost`: the processes of the node `name` up to the epoch `number` still have workers.
 * - `sent`: no outbox repeats its commands any more. `name` is a node id, a space and a queue.
 * - `added`: nobody resends the addition with the id `number` any more.
 * - `group`: the rate of a group allows more. `name` is a queue, whose length is `number`, and the group.
 * - `slot`: the lease of the cancelled task with the token `number` would have ended.
 * - `review`: the queue `name` has new limits, which not all of its tasks and groups have met yet.
 * - `assign`: the queue `name` has more tasks for its waiting workers.
 */
type Purpose = 'sweep' | 'waiter' | 'spread' | 'lost' | 'sent' | 'added' | 'group' | 'slot' | 'review' | 'assign';

export const deadlineKey = (purpose: Purpose, number: number, name = ''): string => `${purpose} ${number} ${name}`;

export function deadlineIn(key: string): { readonly purpose: Purpose; readonly number: number; readonly name: string } {
  const [purpose = '', number = ''] = key.split(' ', 2);
  return { purpose: purpose as Purpose, number: Number(number), name: key.slice(purpose.length + number.length + 2) };
}
