/** The refusals of quotas and totals, and their wording. */
import { defineRefusals } from '../../../store/store.ts';

export const { accepted, refused, tooMany } = defineRefusals({
  limits: {
    'quota-bytes': 'bytes of rate limits, half of that for one node',
    'total-bytes': 'bytes of totals, half of that for one node',
  },
  reasons: {
    'above-capacity': 'it asks for more than the capacity',
    'other-period': 'it names a period that does not contain the agreed time',
    'rate-too-low': 'the rate is too low for the capacity',
  },
});
