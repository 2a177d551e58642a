/** The refusals of task queues, and their wording. */
import { defineRefusals } from '../../../store/store.ts';

export const { accepted, refused, tooMany } = defineRefusals({
  limits: {
    'questions-per-task': 'questions of one task',
    'answers-per-task': 'answers of one task since its last progress note',
  },
  reasons: {
    'too-far-ahead': 'notBefore is too far in the future',
    'replace-after': 'a task cannot have both replace and after',
  },
  handled: ['expired', 'withdrawn', 'unknown', 'needed', 'overtaken'],
});
