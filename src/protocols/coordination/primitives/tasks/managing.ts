/** The commands that answer, cancel and retry tasks. Any node may send them. */
import type { NodeId } from '../../../../base/identity/node-id.ts';
import { type Answer, done } from '../../machine/context.ts';
import { startOver } from './adding.ts';
import type { CommandOf } from './commands.ts';
import { cancel, spreadFrom } from './dependencies.ts';
import { keepSlot } from './limits.ts';
import { answer, forgetQuestions } from './questions.ts';
import type { TaskStore } from './store.ts';
import { requeue } from './transitions.ts';

export function manage(store: TaskStore, command: CommandOf<'answer' | 'cancel' | 'retry'>, node: NodeId): Answer {
  const task = store.find(command.queue, command.key);
  if (task === undefined || task.state === 'cancelled' || task.state === 'done') return done(false);
  if (command.kind === 'tasks.answer') return answer(store, task, command, node);
  if (command.kind === 'tasks.cancel') {
    keepSlot(store, task);
    cancel(store, task);
    return done(true);
  }
  const hasFailed = task.state === 'failed' && task.after.length === 0;
  if (!hasFailed && task.holder === undefined) return done(false);
  if (startOver(store, task)) return done(true);
  forgetQuestions(store, task);
  requeue(store, task, { failures: 0, losses: 0, notBefore: 0 });
  if (hasFailed) spreadFrom(store, task);
  return done(true);
}
