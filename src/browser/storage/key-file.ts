/** The key and the epoch of a node in a page. */
import { createIdentity, type Identity } from '../base/identity/identity.ts';
import { read, write } from '../indexed-db.ts';

export async function loadOrCreateIdentity(dataDir: string): Promise<Identity> {
  const file = `${dataDir}/node.key`;
  const kept = await read(file);
  if (kept instanceof Uint8Array) return createIdentity(kept);
  const fresh = createIdentity();
  await write(file, fresh.seed);
  return fresh;
}

/** Returns an epoch higher than all earlier ones, after persisting it. */
export async function nextEpoch(dataDir: string, clock = { wallNow: Date.now }): Promise<number> {
  const file = `${dataDir}/node.epoch`;
  const last = await read(file);
  const epoch = Math.max(typeof last === 'number' ? last + 1 : 0, clock.wallNow());
  await write(file, epoch);
  return epoch;
}
