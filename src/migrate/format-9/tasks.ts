/** Up to format 9, a command of an outbox counts as done when its node has sent one with a later epoch. */
import { TasksReducer } from '../../protocols/coordination/primitives/tasks/reducer.ts';
import { type Answer, done } from '../../protocols/store/declare.ts';

export class Format9TasksReducer extends TasksReducer {
  protected override answerOvertaken(): Answer {
    return done();
  }
}
