/** The refusals of the journal, and their wording. */
import { defineRefusals } from '../../../protocols/store/store.ts';

export const { accepted, refusalError, refused, tooMany } = defineRefusals({
  limits: {
    'events-per-run': 'events of one node for one run',
  },
  reasons: {
    bulk: 'only a selection starts a bulk change; to repeat one, give its command again',
    cleanup: 'only the deletion of an agent starts its onDelete; to repeat one that has failed, rerun it',
    'agent-paused': "the run's agent or kind is paused, and 'quorate agents unpause' ends that",
    'workflow-paused': "the run's workflow is paused, and 'quorate workflows resume --whole' ends that",
    'result-deleted':
      'a run with this key has ended, and was deleted early because storage was short; it is not repeated, so look up its effect, and use a new key only if it had none',
    'later-session': 'a later session of this node has begun',
    'not-undoable': 'the run was not started as a child that can be undone',
  },
  handled: [
    'ended',
    'open',
    'awaited',
    'copying',
    'spoiled',
    'asked-again',
    'closed',
    'answered',
    'of-round',
    'was-rerun',
  ],
});
