import { messageOf, QuorateError } from '../../base/errors.ts';

export function unusable(path: string, cause: unknown): QuorateError {
  if (cause instanceof QuorateError) return cause;
  return new QuorateError('DATA_DIR_UNUSABLE', `${path} cannot be used: ${messageOf(cause)}.`, { path }, { cause });
}
