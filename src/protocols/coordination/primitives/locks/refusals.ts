/** The refusals of locks, semaphores, elections and claims, and their wording. */
import { defineRefusals, type ReasonOf } from '../../../store/store.ts';

export const { refusalError, refused, tooMany } = defineRefusals({
  limits: {
    'grant-bytes': 'bytes of locks and claims',
    'grants-per-node': 'locks and claims of one node',
    grants: 'locks and claims',
    'claims-per-node': 'claims on paths of one node',
    'waiting-claims-per-node': 'waiting claims on paths of one node',
    'pattern-size-per-node': 'patterns and characters in claims of one node',
    'pattern-size': 'patterns and characters in claims',
    'bytes-per-claim': 'bytes of one claim',
  },
  reasons: {
    'not-a-path': 'that is not a valid path',
    'id-in-use': 'this id belongs to another acquisition',
    'other-owner': 'only claims of one owner can be joined',
    'count-above-permits': 'count is more than permits',
    'invalid-claim': 'the terms of the claim are not valid',
    'misplaced-value': 'an election needs a value, and a lock or semaphore cannot have one',
    'value-too-large': 'the value of the leader is too large',
    'one-permit': 'only a semaphore can have more than one permit',
    'reserved-name': 'claims have one reserved name, and nothing else may use it',
  },
  handled: ['granted', 'released', 'expired', 'withdrawn', 'waiting', 'unknown', 'restored'],
});

export type Reason = ReasonOf<typeof refused>;
