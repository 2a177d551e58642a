/** A method of an agent takes one message. A reference would drop any further argument that is not its options. */

import { QuorateError } from './errors.ts';

const isOptions = (given: unknown): boolean =>
  typeof given === 'object' && given !== null && !(Symbol.iterator in given || given instanceof Date);

/** Takes the arguments after the message. */
export const hasExtraArgument = (options: unknown, further: readonly unknown[]): boolean =>
  (options !== undefined && !isOptions(options)) || further.some((one) => one !== undefined);

export function extraArgument(method: string): QuorateError {
  const text = `'${method}' got an argument that cannot arrive: a method of an agent takes one message, and then options. Put the values into one object: ${method}({ first, second }).`;
  return new QuorateError('INVALID_ARGUMENT', text, { reason: 'extra-argument' });
}
