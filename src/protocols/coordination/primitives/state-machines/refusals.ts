/** The refusals of state machines, and their wording. */
import { defineRefusals } from '../../../store/store.ts';

export const { accepted, reasonIn, refused, tooMany } = defineRefusals({
  limits: {
    'bytes-per-machine': 'bytes of one state machine',
    'machine-bytes': 'bytes of state machines',
  },
  reasons: {
    'invalid-input': 'the schema of the state machine does not accept it',
    'no-state': 'apply must return { state, result }, and not a promise',
  },
});
