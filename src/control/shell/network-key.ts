/**
 * Reads the mesh's pre-shared key from a file or the environment, and never prints it. It is not accepted as an
 * argument, because other users can see arguments and shells keep them in their history.
 */
import { readFileSync, type Stats, statSync } from 'node:fs';
import { decodeText } from '../../base/encoding/text.ts';
import { messageOf, QuorateError } from '../../base/errors.ts';
import { isKeyExposed } from '../../base/system.ts';

export const networkKeyVariable = 'QUORATE_NETWORK_KEY';

/** Throws `KEY_INVALID` for a file that cannot be read, does not hold a valid key, or can be read by other users. */
export function readNetworkKey(file: string | undefined, env: NodeJS.ProcessEnv = process.env): string | undefined {
  if (file === undefined) {
    const key = env[networkKeyVariable]?.trim();
    if (key === undefined || key === '') return undefined;
    return networkKeyIn(key, `the environment variable ${networkKeyVariable}`);
  }
  let text: string;
  let stats: Stats;
  try {
    text = decodeText(readFileSync(file), file);
    stats = statSync(file);
  } catch (cause) {
    const why = messageOf(cause).replace(/\.$/, '');
    throw new QuorateError('KEY_INVALID', `The network key file cannot be read: ${why}.`, { file }, { cause });
  }
  if (isKeyExposed(stats)) {
    throw new QuorateError(
      'KEY_INVALID',
      `Other users of this machine can read the network key file ${file}, and join with it. Run: chmod 600 ${file}`,
      { file },
    );
  }
  return networkKeyIn(text, file);
}

/** Throws `KEY_INVALID` if the text is not a key. */
export function networkKeyIn(text: string, source: string): string {
  const key = text.trim();
  if (/^[0-9a-fA-F]{64}$/.test(key)) return key;
  throw new QuorateError(
    'KEY_INVALID',
    `The network key in ${source} is not valid: it must have 64 hex digits, and has ${key.length} characters. Make one with 'quorate keygen --network'.`,
    { length: key.length },
  );
}
