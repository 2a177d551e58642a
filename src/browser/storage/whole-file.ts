import { messageOf, QuorateError } from '../../base/errors.ts';

/** Does nothing, because directories in a browser are only key prefixes. */
export const makeDirectory = async (_path: string): Promise<void> => undefined;

export function unusable(path: string, cause: unknown): QuorateError {
  if (cause instanceof QuorateError) return cause;
  return new QuorateError('DATA_DIR_UNUSABLE', `${path} cannot be used: ${messageOf(cause)}.`, { path }, { cause });
}
