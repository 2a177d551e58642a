/** `admission.json` (mode 0600). It exists once a node was excluded, or the network key has changed. */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import * as v from 'valibot';
import { QuorateError } from '../../base/errors.ts';
import { ifThere, replaceWhole, unusable } from '../../storage/whole-file.ts';
import { type AdmissionFile, recordSchema } from '../admission/record.ts';

export async function openAdmissionFile(dataDir: string): Promise<AdmissionFile> {
  const path = join(dataDir, 'admission.json');
  const explain = (error: unknown): never => {
    throw unusable(dataDir, error);
  };
  const text = await ifThere(readFile(path, 'utf8')).catch(explain);
  const parsed = v.safeParse(v.optional(v.pipe(v.string(), v.parseJson(), recordSchema)), text);
  if (!parsed.success) {
    // The parser's message would quote the keys.
    const message = `${path} is damaged. Copy it from another node. Or delete it, and start with the current network key: the other validators then tell this node who is excluded.`;
    throw new QuorateError('DATA_DIR_UNUSABLE', message, { path });
  }
  return { stored: parsed.output, save: (record) => replaceWhole(path, JSON.stringify(record)).catch(explain) };
}
