/** A node in a process of its own, on a host of its own: registers, unregisters and calls what it is told, and says what it knows. */

import { randomBytes } from 'node:crypto';
import { setImmediate } from 'node:timers/promises';
import type { MeshOptions } from 'quorate';
import { createMesh } from 'quorate';
import { ignoring } from '../../src/base/catching.ts';

export interface Question {
  /** Registers and unregisters this many agents, and leaves every fiftieth. */
  readonly change?: number;
  /** Calls the agent `office`. The report says whether that has answered. */
  readonly call?: boolean;
  /** Holds a lock while it sends and fetches bulk of every kind. The report says whether it still does. */
  readonly haul?: boolean;
}
export interface Report {
  readonly agents: number;
  readonly isAnswered: boolean;
  readonly isHeld: boolean;
  readonly addresses: readonly string[];
}

const { hasOffice, hasMirror, ...options } = JSON.parse(process.argv[2] ?? '') as MeshOptions & {
  readonly hasOffice: boolean;
  readonly hasMirror: boolean;
};
const silent = (): void => undefined;
const mesh = await createMesh({
  ...options,
  logger: { debug: silent, info: silent, warn: silent, error: console.error },
});
if (hasMirror) await mesh.registry.register('mirror', (message) => message);
if (hasOffice) await mesh.registry.register('office', () => true);

/** Each part alone would fill a link of 1 Mbit/s for longer than the lease. */
async function haulUnderLock(): Promise<boolean> {
  const [map, patient] = [mesh.coordination.map<Uint8Array>('photos'), { timeoutMs: 60_000 }];
  const lock = await mesh.coordination.lock('till', { ...patient, leaseMs: 4_000 });
  const bytes = (length: number): Uint8Array => new Uint8Array(randomBytes(length));
  const keys = Array.from({ length: 20 }, (_, key) => `${key}`);
  await Promise.all([
    mesh.call('mirror', bytes(600_000), patient),
    ...keys.map((key) => map.set(key, bytes(30_000), patient)),
  ]);
  await Promise.all(keys.map((key) => map.get(key, patient)));
  return lock.held;
}

let changes = 0;
process.on('message', async ({ change = 0, call, haul }: Question) => {
  for (const until = changes + change; changes < until; changes += 2) {
    const agent = await mesh.registry.register(`${mesh.id}-${changes}`, silent);
    if (changes % 100 !== 0) await agent.unregister();
    else await setImmediate(); // Otherwise the node answers nobody until the loop ends.
  }
  const isAnswered = call === true && (await mesh.call('office', null).catch(ignoring('NOT_DELIVERED'))) === true;
  const isHeld = haul === true && (await haulUnderLock());
  const { addresses } = mesh.status();
  process.send?.({ agents: mesh.registry.count(), isAnswered, isHeld, addresses } satisfies Report);
});
process.on('disconnect', () => process.exit());
process.send?.({ address: mesh.status().addresses[0] });
