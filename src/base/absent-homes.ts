import { QuorateError } from './errors.ts';

/** Names homes in a sentence. */
export const homesInWords = (names: readonly string[]): string =>
  names.map((name) => (name === '' ? 'the root' : `the home '${name}'`)).join(', ');

/** The error of a request that needs several homes. */
export const homesAbsent = (absent: readonly string[], advice: string, cause?: unknown): QuorateError =>
  new QuorateError(
    'NO_QUORUM',
    `The validators of ${homesInWords(absent)} did not answer. ${advice}`,
    { absent },
    cause === undefined ? undefined : { cause },
  );
