/** The refusals of the journal, and their wording. */
import { defineRefusals } from '../../../protocols/store/client/answers.ts';

export const { refused, tooMany } = defineRefusals({
  limits: {
    runs: 'open workflow runs',
    'run-bytes': 'bytes of workflow runs, half of that for one node',
    'events-per-run': 'events of one node for one run',
  },
  reasons: {
    'later-session': 'a later session of this node has begun',
  },
  handled: ['ended'],
});
