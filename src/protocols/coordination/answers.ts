/** Interprets the machine's answers: checks the shape of values, and turns refusals into errors. */
import * as v from 'valibot';
import { type ErrorCode, type ErrorData, QuorateError } from '../../errors.ts';
import { decodePayload } from '../../payload.ts';
import type { Value } from '../../value.ts';
import type { Answer } from './machine/context.ts';

/** Error messages for refusals, by code. Where one is missing or returns undefined, the default message is used. */
export type Sentences = Partial<Record<ErrorCode, (data: ErrorData) => string | undefined>>;

const usual: Sentences = {
  LIMIT_EXCEEDED: ({ what, limit }) =>
    `The validators keep at most ${limit} ${what}. Nothing was changed. Remove some, or wait until some have ended.`,
};

/** Replacements for reasons that are hard to read. The reasons themselves are agreed state, and must never change. */
const clearer = new Map([
  ['no participant of this barrier', 'it is not a participant'],
  ['another node waits in this name', 'another node is already waiting under this name'],
  ['nobody is waited for in this zone', 'the barrier expects no participants from this zone'],
  ['a generation that has not begun', 'that generation of the barrier has not begun'],
  ['no value', 'the value of the vote cannot be decoded'],
  ['the proposal is no value', 'the proposal cannot be decoded'],
  ['this id is of another acquisition', 'this id belongs to another acquisition'],
]);

/** Returns the reason of a refusal, for an error message. */
export const reasonIn = ({ reason }: ErrorData): string => clearer.get(String(reason)) ?? String(reason);

/** Returns the value of an answer. Throws a refusal as an error, with the message for its code. */
export function accepted(answer: Answer, sentences: Sentences = {}): Value {
  if (answer.ok) return answer.value;
  throw refusalError(answer, sentences);
}

export function refusalError(
  { code, data }: { readonly code: ErrorCode; readonly data: ErrorData },
  sentences: Sentences,
): QuorateError {
  const sentence = sentences[code]?.(data) ?? usual[code]?.(data);
  if (sentence !== undefined) return new QuorateError(code, sentence, data);
  const reason = typeof data['reason'] === 'string' ? `: ${reasonIn(data)}` : '';
  return new QuorateError(code, `The validators refused this command (${code}${reason}).`, data);
}

/**
 * Parses a value from the validators. Throws `WRONG_VERSION` for an unexpected shape: enough validators agreed on the
 * value, so it is not forged.
 */
export function understood<S extends v.GenericSchema>(schema: S, value: unknown): v.InferOutput<S> {
  const parsed = v.safeParse(schema, value);
  if (parsed.success) return parsed.output;
  throw otherVersion();
}

/** Decodes a stored value; validators store only decodable values. The type `V` is not checked. */
export function decodeStored<V>(bytes: Uint8Array): V {
  const decoded = decodePayload(bytes);
  if (decoded.ok) return decoded.value as V;
  throw otherVersion();
}

export const notSettled = (): QuorateError =>
  new QuorateError('NOT_SETTLED', 'There is nothing to certify: the result is unknown or not final yet.');

export const otherVersion = (): QuorateError =>
  new QuorateError(
    'WRONG_VERSION',
    'This version cannot read the answer of the validators. Run the same version on all nodes.',
  );
