/** Fills the storage of a mesh that has the smallest quota. */
import type { Mesh } from '../../../src/index.ts';

export const quotaBytes = 2 ** 20;

/** Writes to the map `pages` until this share of the quota is in use. */
export async function fill({ coordination }: Mesh, share: number): Promise<void> {
  for (let used = 0; used < share * quotaBytes; used = (await coordination.storage()).usedBytes) {
    await coordination.map('pages').set(`at ${used}`, 'x'.repeat(20_000));
  }
}
