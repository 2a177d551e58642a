/** The refusals of exclusive names, and their wording. */
import { defineRefusals } from '../../../store/store.ts';

export const { accepted, refused, tooMany } = defineRefusals({
  limits: {
    'name-sessions': 'nodes with exclusive names',
    'names-per-node': 'exclusive names of one node',
    names: 'exclusive names',
    'name-bytes': 'bytes of exclusive names',
  },
});
