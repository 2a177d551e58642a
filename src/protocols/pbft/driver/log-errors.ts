/** The errors of a validator's log, each with what the operator should do. */
import { codeOf } from '../../../base/catching.ts';
import { isError, messageOf, QuorateError } from '../../../base/errors.ts';

export const outOfDescriptors = ['EMFILE', 'ENFILE'] as const;

/** Reports whether the system has refused a call, which may work later. A file or folder that is gone stays gone. */
export const canPass = (error: unknown): boolean =>
  /^E(?!NOENT$|NOTDIR$)[A-Z]+$/.test(codeOf(error) ?? '') || (isError(error) && canPass(error.cause));

const reasons: Readonly<Record<string, string>> = {
  ENOSPC: 'the disk is full. Free some space',
  EDQUOT: "the user's disk quota is used up. Free some space",
  EFBIG: 'the system does not let the file grow further. Raise the limit (ulimit -f)',
  EIO: 'the disk reported an error. Replace the disk when it does so again',
  EMFILE: 'this process has too many files open. Raise the limit (ulimit -n)',
  ENFILE: 'the system has too many files open. Raise its limit',
  EACCES: 'this user may not read and write it. Change its owner or mode',
  EPERM: 'this user may not read and write it. Change its owner or mode',
  EROFS: 'the file system is read-only. Make it writable',
  ERR_ACCESS_DENIED: 'the permission model of Node.js forbids writing or syncing it. Remove --permission',
};

/** Wraps an error in `DATA_DIR_UNUSABLE` with the system's error code. Returns a `QuorateError` unchanged. */
export function unwritableLog(file: string, error: unknown): QuorateError {
  if (error instanceof QuorateError) return error;
  const code = codeOf(error);
  const said = messageOf(error);
  const why = (code === undefined ? undefined : reasons[code]) ?? said;
  const message = `The log of this validator, ${file}, cannot be written: ${why}${canPass(error) ? '' : ', then start again'}. All acknowledged records are in the file. This validator does not vote until then.`;
  return new QuorateError('DATA_DIR_UNUSABLE', message, { file, code }, { cause: error });
}

export function damagedLog(file: string, { offset, why }: { offset: number; why: string }): QuorateError {
  return new QuorateError(
    'DATA_DIR_UNUSABLE',
    `The log of this validator, ${file}, cannot be used: at byte ${offset} ${why}. Without the log, this validator could contradict its earlier votes. Put the file back exactly as it was when this validator last ran, because an older copy lacks votes too. Otherwise an only validator needs a backup, and any other a new seat from its peers.`,
    { file, offset, reason: why },
  );
}
