import { byPrefix, handleWithOptions } from '../../client/scope-rules.ts';
import { definePrimitive } from '../primitive.ts';
import { OrderedTasks } from './ordered-tasks.ts';
import { TasksReducer } from './reducer.ts';
import type { TaskQueues } from './tasks.ts';

/** Task queues. */
export const tasks = definePrimitive<TaskQueues, OrderedTasks>({
  reducers: () => [new TasksReducer()],
  client: ({ tools }) => new OrderedTasks(tools),
  scopes: { tasks: handleWithOptions, openQuestions: byPrefix, queues: byPrefix },
});
