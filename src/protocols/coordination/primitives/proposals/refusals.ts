/** The refusals of proposals, and their wording. */
import { defineRefusals, type ReasonOf } from '../../../store/store.ts';

export const { accepted, refusalError, refused, tooMany } = defineRefusals({
  limits: {
    proposals: 'open proposals',
    'proposals-per-node': 'open proposals of one node',
    'proposal-bytes-per-node': 'bytes of open proposals of one node',
    'waiting-runs': 'runs that wait for one decision',
    'proposal-bytes': 'bytes of open proposals',
  },
  reasons: {
    'rejection-with-value': 'a rejection cannot have a value',
    'duplicate-participant': 'a participant is named twice',
    'duplicate-zone': 'a zone is named twice',
    'too-little-weight': 'all participants together have less weight than the rule needs',
    'empty-zone': ({ zone }) => `nobody takes part in zone '${zone}'`,
  },
  handled: ['voted-already', 'decided', 'not-the-proposer'],
});

export type Reason = ReasonOf<typeof refused>;
