/** Ties the codes that a reducer may refuse with to the texts that its handles show. */
import type { ErrorCode, ErrorData, QuorateError } from '../../../base/errors.ts';
import type { Value } from '../../../base/value.ts';
import type { Answer, Details } from '../machine/context.ts';
import { reasonIn, type Wording } from '../machine/refusals.ts';
import { type ErrorMessages, type Refusal, refusalError, unwrap } from './answers.ts';

export interface Refusals<Limit extends string, Reason extends string> {
  /** For the reducer: returns a refusal. */
  refused(code: ErrorCode, data?: Details<Reason, Limit>): Answer;
  /** For the reducer: returns a `LIMIT_EXCEEDED` refusal. */
  tooMany(what: Limit, limit: number, about?: Details<Reason, Limit>): Answer;
  /** For handles: returns the value of an answer, or throws its refusal as an error. */
  accepted(answer: Answer, messages?: ErrorMessages): Value;
  refusalError(refusal: Refusal, messages: ErrorMessages): QuorateError;
  reasonIn(data: ErrorData): string;
}

/** The reasons that a `refused` function takes. */
export type ReasonOf<Refused extends (code: ErrorCode, data: never) => Answer> = NonNullable<
  NonNullable<Parameters<Refused>[1]>['reason']
>;

/**
 * Declares the refusals of one primitive. Its reducer can then use only these codes and the common ones. `handled`
 * lists the reasons that need no text here, because the handles act on them or word them in their own messages.
 */
export function defineRefusals<
  Limit extends string = never,
  Reason extends string = never,
  Handled extends string = never,
>(wording: Wording<Limit, Reason> & { readonly handled?: readonly Handled[] }): Refusals<Limit, Reason | Handled> {
  return {
    refused: (code, data = {}) => ({ ok: false, code, data }),
    tooMany: (what, limit, about) => ({ ok: false, code: 'LIMIT_EXCEEDED', data: { ...about, what, limit } }),
    accepted: (answer, messages) => unwrap(answer, messages, wording),
    refusalError: (refusal, messages) => refusalError(refusal, messages, wording),
    reasonIn: (data) => reasonIn(data, wording),
  };
}
