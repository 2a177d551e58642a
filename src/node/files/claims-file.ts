/** The file in which a restore or a recovery tells each new group whether it may take the head of the archive. */

import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import * as v from 'valibot';
import type { Claim } from '../../protocols/store/archive/head.ts';
import { checksummed, verified } from '../../storage/checksum.ts';
import { ifThere, replaceWhole, unusable } from '../../storage/whole-file.ts';

/** By the id of the group. */
type Claims = Readonly<Record<string, Claim>>;

export const claimsName = 'archive-claims';
const schema = v.pipe(
  v.string(),
  v.parseJson(),
  v.record(v.string(), v.union([v.number(), v.picklist(['any', 'copy'])])),
);

export const writeClaims = (dataDir: string, claims: Claims): Promise<void> =>
  replaceWhole(join(dataDir, claimsName), checksummed(JSON.stringify(claims)));

/** A damaged file claims nothing. Health then says that the group is a copy, unless it has the head already. */
export async function readClaims(dataDir: string): Promise<Claims> {
  const file = join(dataDir, claimsName);
  const text = await ifThere(readFile(file, 'utf8')).catch((error: unknown) => Promise.reject(unusable(file, error)));
  const parsed = v.safeParse(schema, verified(text ?? ''));
  return parsed.success ? parsed.output : {};
}
