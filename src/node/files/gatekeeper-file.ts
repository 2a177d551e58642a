/** `admission.json` (mode 0600). It exists once a node was excluded, or the network key has changed. */

import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import * as v from 'valibot';
import { QuorateError } from '../../base/errors.ts';
import { adviceOnEdits, checksummed, verified } from '../../storage/checksum.ts';
import type { Cipher } from '../../storage/encryption/cipher.ts';
import { ifThere, replaceWhole, unusable } from '../../storage/whole-file.ts';
import { type GatekeeperFile, recordSchema } from '../gatekeeper/record.ts';

export const gatekeeperName = 'admission.json';

export async function openGatekeeperFile(dataDir: string, cipher?: Cipher): Promise<GatekeeperFile> {
  const path = join(dataDir, gatekeeperName);
  const explain = (error: unknown): never => {
    throw unusable(dataDir, error);
  };
  const stored = await ifThere(readFile(path)).catch(explain);
  const text =
    stored && Buffer.from(cipher === undefined ? stored : (cipher.open(stored, gatekeeperName) ?? [])).toString();
  const parsed = v.safeParse(
    v.optional(v.pipe(v.string(), v.parseJson(), recordSchema)),
    text && (verified(text) ?? ''),
  );
  if (!parsed.success) {
    // The parser's message would quote the keys.
    const message = `${path} is damaged. ${cipher === undefined ? 'Copy it from another node. Or delete' : 'Delete'} it, and start with the current network key: the other validators then tell this node who is excluded.${adviceOnEdits(text ?? '')}`;
    throw new QuorateError('DATA_DIR_UNUSABLE', message, { path });
  }
  const seal = (json: string): string | Uint8Array =>
    cipher?.seal(Buffer.from(json), gatekeeperName) ?? checksummed(json);
  return { stored: parsed.output, save: (record) => replaceWhole(path, seal(JSON.stringify(record))).catch(explain) };
}
