/**
 * The codes in refusals, and their wording. Only the codes enter the agreed state: never rename one, or give it another
 * meaning. Only clients use the texts, so those can change at any time.
 */
import type { ErrorData } from '../../../base/errors.ts';

/** `data.what` of `LIMIT_EXCEEDED`. Each text completes "The validators keep at most 100 …". */
const limits = {
  barriers: 'barriers',
  'barrier-bytes': 'bytes of barriers',
  'bytes-per-machine': 'bytes of one state machine',
  'machine-bytes': 'bytes of state machines',
  runs: 'open workflow runs',
  'run-bytes': 'bytes of workflow runs, half of that for one node',
  'events-per-run': 'events of one node for one run',
  'grant-bytes': 'bytes of locks and claims',
  'grants-per-node': 'locks and claims of one node',
  grants: 'locks and claims',
  'claims-per-node': 'claims on paths of one node',
  'waiting-claims-per-node': 'waiting claims on paths of one node',
  'pattern-size-per-node': 'patterns and characters in claims of one node',
  'pattern-size': 'patterns and characters in claims',
  'bytes-per-claim': 'bytes of one claim',
  'questions-per-task': 'questions of one task',
  'task-bytes': 'bytes of tasks, half of that for one node',
  'quota-bytes': 'bytes of rate limits, half of that for one node',
  'total-bytes': 'bytes of totals, half of that for one node',
  'name-sessions': 'nodes with exclusive names',
  'names-per-node': 'exclusive names of one node',
  names: 'exclusive names',
  'name-bytes': 'bytes of exclusive names',
  maps: 'maps',
  'map-bytes': 'bytes of maps',
  numbers: 'names of counters and sequences',
  proposals: 'open proposals',
  'proposals-per-node': 'open proposals of one node',
  'proposal-bytes-per-node': 'bytes of open proposals of one node',
  'proposal-bytes': 'bytes of open proposals',
  auctions: 'open auctions',
  'auctions-per-node': 'open auctions of one node',
  'auction-bytes': 'bytes of auctions',
  bidders: 'bidders',
  'bidders-per-node': 'bidders of one node',
  'bidder-name-bytes': 'bytes of names of bidders',
} as const;

/** `data.reason` of any refusal. */
const reasons = {
  malformed: ({ kind }: ErrorData) => `it is not a valid '${kind}'`,
  'not-a-command': 'it is not a command',
  'not-a-query': 'it is not a query',
  'not-encoded': 'a value in it cannot be decoded',
  'not-a-participant': 'it is not a participant',
  'name-in-use': 'another node is already waiting under this name',
  'zone-not-expected': 'the barrier expects no participants from this zone',
  'all-arrived': 'all expected participants have already arrived',
  'future-generation': 'that generation of the barrier has not begun',
  'not-a-validator': 'this node is not a validator',
  'later-session': 'a later session of this node has begun',
  'not-a-path': 'that is not a valid path',
  'id-in-use': 'this id belongs to another acquisition',
  'other-owner': 'only claims of one owner can be joined',
  'count-above-permits': 'count is more than permits',
  'invalid-claim': 'the terms of the claim are not valid',
  'misplaced-value': 'an election needs a value, and a lock or semaphore cannot have one',
  'value-too-large': 'the value of the leader is too large',
  'too-far-ahead': 'notBefore is too far in the future',
  'above-capacity': 'it asks for more than the capacity',
  'rate-too-low': 'the rate is too low for the capacity',
  'rejection-with-value': 'a rejection cannot have a value',
  'duplicate-participant': 'a participant is named twice',
  'duplicate-zone': 'a zone is named twice',
  'too-little-weight': 'all participants together have less weight than the rule needs',
  'wrong-reveal': 'the revealed bid does not match the sealed one',
  'one-permit': 'only a semaphore can have more than one permit',
  'reserved-name': 'claims have one reserved name, and nothing else may use it',
  'empty-zone': ({ zone }: ErrorData) => `nobody takes part in zone '${zone}'`,
  'wrong-mechanism': ({ mechanism }: ErrorData) => `there is no such bid in an auction of kind ${mechanism}`,
  'invalid-input': 'the schema of the state machine does not accept it',
  'no-state': 'apply must return { state, result }, and not a promise',
  'unsafe-integer': 'the result would not be a safe integer',
  'lives-elsewhere': 'it lives on another node',
} as const;

export type Limit = keyof typeof limits;
/** The other codes are handled or worded by the client of one primitive. */
export type Reason =
  | keyof typeof reasons
  | ('attempt' | 'generation' | 'homes')
  | ('voted-already' | 'decided' | 'not-the-proposer')
  | ('not-invited' | 'bidding-is-over' | 'still-bidding')
  | ('granted' | 'released' | 'expired' | 'withdrawn' | 'waiting' | 'unknown')
  | 'ended';

/** An unknown code is shown as it is. So is the sentence in a reply that was stored in format 4. */
function worded(
  texts: Readonly<Record<string, string | ((data: ErrorData) => string)>>,
  code: string,
  data: ErrorData,
): string {
  const text = (Object.hasOwn(texts, code) ? texts[code] : undefined) ?? code;
  return typeof text === 'string' ? text : text(data);
}

/** Returns the reason of a refusal, for an error message. */
export const reasonIn = (data: ErrorData): string => worded(reasons, String(data['reason']), data);

/** Returns what a limit counts, for an error message. */
export const limitIn = (data: ErrorData): string => worded(limits, String(data['what']), data);
