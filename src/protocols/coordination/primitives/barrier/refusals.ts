/** The refusals of barriers, and their wording. */
import { defineRefusals } from '../../../store/store.ts';

export const { accepted, refusalError, reasonIn, refused, tooMany } = defineRefusals({
  limits: {
    barriers: 'barriers',
    'barrier-bytes': 'bytes of barriers',
  },
  reasons: {
    'name-in-use': 'another node is already waiting under this name',
    'zone-not-expected': 'the barrier expects no participants from this zone',
    'all-arrived': 'all expected participants have already arrived',
    'future-generation': 'that generation of the barrier has not begun',
  },
  handled: ['attempt', 'generation', 'homes'],
});
