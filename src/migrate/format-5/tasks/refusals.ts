/** The refusals of task queues, and their wording. */
import { defineRefusals } from '../../../protocols/store/client/answers.ts';

export const { refused, tooMany } = defineRefusals({
  limits: {
    'questions-per-task': 'questions of one task',
    'task-bytes': 'bytes of tasks, half of that for one node',
  },
  reasons: {
    'too-far-ahead': 'notBefore is too far in the future',
  },
  handled: ['expired', 'withdrawn', 'unknown'],
});
