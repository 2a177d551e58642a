/** The refusals of counters, sequences and maps, and their wording. */
import { defineRefusals } from '../../../store/store.ts';

export const { accepted, refusalError, refused, tooMany } = defineRefusals({
  limits: {
    maps: 'maps',
    'map-bytes': 'bytes of maps',
    numbers: 'names of counters and sequences',
  },
  reasons: {
    'unsafe-integer': 'the result would not be a safe integer',
  },
});
