/** `--from-file`: takes a value from a file, because the system limits an argument to about 128 KiB. */
import { readFileSync, statSync } from 'node:fs';
import { messageOf, QuorateError } from '../base/errors.ts';
import { flag, option } from '../control/field.ts';
import type { Operation, Signature } from '../control/operation.ts';

/** JSON may be several times as long as the largest value. */
const maxFileBytes = 256 * 1024 * 1024;

/** Returns the changes that add the flag to an operation's command. The node never sees the flag or the path. */
export function withValueFile({ input, largeField: field }: Operation): Partial<Pick<Signature, 'input' | 'arrange'>> {
  if (field === undefined) return {};
  const help = `the ${field} is the path of a file with JSON or plain text (or /dev/stdin)`;
  return {
    input: { ...input, fromFile: option('--from-file', help, flag) },
    arrange: ({ fromFile, ...typed }) => (fromFile ? { ...typed, [field]: read(String(typed[field] ?? '')) } : typed),
  };
}

function read(file: string): string {
  try {
    const { size } = statSync(file);
    if (size > maxFileBytes) throw new Error(`it has ${size} bytes, and a value can have at most 64 MiB`);
    return new TextDecoder('utf-8', { fatal: true }).decode(readFileSync(file));
  } catch (cause) {
    const message = `'${file}' cannot be read as JSON or text: ${messageOf(cause)}.`;
    throw new QuorateError('INVALID_ARGUMENT', message, { file }, { cause });
  }
}
