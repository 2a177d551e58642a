/** A node in a process of its own, on a host of its own: registers, unregisters and posts what it is told, and says what it knows. */

import { randomBytes } from 'node:crypto';
import { setImmediate } from 'node:timers/promises';
import type { MeshOptions } from 'quorate';
import { createMesh } from 'quorate';

export interface Question {
  /** Registers and unregisters this many agents, and leaves every fiftieth. */
  readonly change?: number;
  /** Puts so many messages for the agent `office` into the outbox. */
  readonly post?: number;
  /** Lets the handler of `office` end, which `isSlow` holds up. */
  readonly release?: boolean;
  /** Holds a lock while it sends and fetches bulk of every kind. The report says whether it still does. */
  readonly haul?: boolean;
  readonly stop?: boolean;
}
export interface Report {
  readonly agents: number;
  /** What the agent `office` was told here. */
  readonly heard: readonly number[];
  readonly kept: number;
  readonly isHeld: boolean;
  readonly addresses: readonly string[];
}

const { hasOffice, hasMirror, isSlow, ...options } = JSON.parse(process.argv[2] ?? '') as MeshOptions & {
  readonly hasOffice: boolean;
  readonly hasMirror: boolean;
  readonly isSlow: boolean;
};
const silent = (): void => undefined;
const mesh = await createMesh({
  ...options,
  logger: { debug: silent, info: silent, warn: silent, error: console.error },
});
const heard: number[] = [];
const released = Promise.withResolvers<void>();
if (hasMirror) await mesh.registry.register('mirror', (message) => message);
if (hasOffice) {
  await mesh.registry.register('office', async (number: number) => {
    heard.push(number);
    if (isSlow) await released.promise;
  });
}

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
process.on('message', async ({ change = 0, post = 0, release, haul, stop }: Question) => {
  if (release) released.resolve();
  if (stop) {
    await mesh.stop();
    process.exit();
  }
  for (const until = changes + change; changes < until; changes += 2) {
    const agent = await mesh.registry.register(`${mesh.id}-${changes}`, silent);
    if (changes % 100 !== 0) await agent.unregister();
    else await setImmediate(); // Otherwise the node answers nobody until the loop ends.
  }
  for (let number = 0; number < post; number++) await mesh.outbox.cast('office', number);
  // Only the device posts. The list of another node needs the office to answer in time, while that is kept busy.
  const posted = options.mode === 'hybrid' ? await Array.fromAsync(mesh.outbox.list()) : [];
  const kept = posted.filter(({ state }) => state === 'kept').length;
  const isHeld = haul === true && (await haulUnderLock());
  const { addresses } = mesh.status();
  process.send?.({ agents: mesh.registry.count(), heard, kept, isHeld, addresses } satisfies Report);
});
process.on('disconnect', () => process.exit());
process.send?.({ address: mesh.status().addresses[0] });
