/**
 * The codes in refusals, and their wording. Only the codes enter the agreed state: never rename one, or give it another
 * meaning. Only clients use the texts, so those can change at any time. A primitive's own codes are in its folder.
 */
import type { ErrorData } from '../../../base/errors.ts';

export type Texts<Code extends string = string> = Readonly<Record<Code, string | ((data: ErrorData) => string)>>;

export interface Wording<Limit extends string = string, Reason extends string = string> {
  /** `data.what` of `LIMIT_EXCEEDED`. Each text completes "The validators keep at most 100 …". */
  readonly limits?: Texts<Limit>;
  /** `data.reason` of any refusal. */
  readonly reasons?: Texts<Reason>;
}

/** The reasons that the machine gives, or several primitives. */
const commonReasons = {
  malformed: ({ kind }: ErrorData) => `it is not a valid '${kind}'`,
  'not-a-command': 'it is not a command',
  'not-a-query': 'it is not a query',
  'not-encoded': 'a value in it cannot be decoded',
  'not-a-participant': 'it is not a participant',
  'not-a-validator': 'this node is not a validator',
  'not-a-host': ({ kind }: ErrorData) => `this node is not among the hosts of '${kind}'`,
  'other-home': ({ kind }: ErrorData) =>
    `the kind '${kind}' has a home, and this belongs to another group than the root. Run this release, with that kind's home in its definition`,
  'home-dissolved': ({ home }: ErrorData) =>
    `the home '${home}' has been forgotten, and stores nothing more. See 'quorate doctor' on one of its nodes`,
  'client-limit': 'its subject has reached a limit',
  'sender-backlog': 'the messages that its action has sent nearly fill the storage',
  revoked: 'the work of its subject has been ended',
  'lives-elsewhere': 'it lives on another node',
  'value-expired': 'a large value in it is no longer reserved',
  'value-released': 'the value was replaced or deleted while it was being read. Read it again',
  'not-listed': 'the validators are still listing the open waits after an upgrade. Try again',
  'not-folded': 'the state has patches, which the validators are about to fold. Try again',
} as const;

/** The quota. Clients have a sentence of their own for it. */
export type CommonLimit = 'storage';

export type CommonReason = keyof typeof commonReasons;

/** An unknown code is shown as it is. So is a sentence, which a stored reply may have in place of a code. */
function worded(texts: Texts, code: string, data: ErrorData): string {
  const text = (Object.hasOwn(texts, code) ? texts[code] : undefined) ?? code;
  return typeof text === 'string' ? text : text(data);
}

/** Returns the reason of a refusal, for an error message. */
export const reasonIn = (data: ErrorData, { reasons }: Wording): string =>
  worded({ ...commonReasons, ...reasons }, String(data['reason']), data);

/** Returns what a limit counts, for an error message. */
export const limitIn = (data: ErrorData, { limits = {} }: Wording): string =>
  worded(limits, String(data['what']), data);
