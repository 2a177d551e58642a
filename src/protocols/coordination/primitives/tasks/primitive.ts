import { definePrimitive } from '../primitive.ts';
import { byPrefix, handleWithOptions } from '../scoping.ts';
import { OrderedTasks } from './ordered-tasks.ts';
import { TasksReducer } from './reducer.ts';
import type { TaskQueues } from './tasks.ts';

/** Task queues. */
export const tasks = definePrimitive<TaskQueues, OrderedTasks>({
  reducers: () => [new TasksReducer()],
  client: ({ store }) => new OrderedTasks(store),
  scopes: { tasks: handleWithOptions, openQuestions: byPrefix, queues: byPrefix },
});
