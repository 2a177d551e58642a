/** A node of the released commit has lower limits. Exceeding them fails that call alone, and says why. */
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { beforeAll, expect, it, onTestFinished } from 'vitest';
import type { createMesh, MeshOptions } from '../../src/index.ts';
import { beside, quiet } from '../mesh/mesh-nodes.ts';
import { pollUntil } from '../mesh/poll.ts';
import { releasedPackage } from './releases.ts';

let createReleased: typeof createMesh;

beforeAll(async () => {
  const entry = pathToFileURL(join(await releasedPackage('bfe389bf'), 'dist/index.js'));
  createReleased = (await import(/* @vite-ignore */ entry.href)).createMesh;
}, 900_000);

async function mixed(options: MeshOptions = {}) {
  const old = await createReleased({ mode: 'cluster', logger: quiet, ...options });
  onTestFinished(() => old.stop());
  const present = await beside([old], options);
  const gate = Promise.withResolvers<string>();
  const handler = {
    size: (text: string) => text.length,
    make: ([length]: [number]) => 'x'.repeat(length),
    wait: () => gate.promise,
  };
  await old.registry.register('old', handler);
  await present.registry.register('present', handler);
  await pollUntil(() => old.registry.count() === 2 && present.registry.count() === 2);
  return { old, present, letGo: () => gate.resolve('done') };
}

const large = 'x'.repeat(5_000_000);
const bulky = 'x'.repeat(100_000);
const message = expect.stringContaining('earlier release');

it('too large a message, reply or item fails alone', async () => {
  const { old, present, letGo } = await mixed();
  const waiting = [present.call('old', bulky, { method: 'wait' }), old.call('present', bulky, { method: 'wait' })];
  const tooLarge = { code: 'PAYLOAD_TOO_LARGE', message };
  await expect(present.call('old', large, { method: 'size' })).rejects.toMatchObject(tooLarge);
  await expect(Array.fromAsync(present.stream('old', large, { method: 'size' }))).rejects.toMatchObject(tooLarge);
  const failed = { code: 'HANDLER_FAILED', message, data: { code: 'PAYLOAD_TOO_LARGE' } };
  const make = { method: 'make' };
  await expect(old.call('present', [large.length], make)).rejects.toMatchObject(failed);
  await expect(old.call('present', [large.length, bulky], make)).rejects.toMatchObject(failed);
  await expect(Array.fromAsync(old.stream('present', [large.length], make))).rejects.toMatchObject(failed);
  expect(await old.call('present', [bulky.length], make)).toBe(bulky);
  letGo();
  expect(await Promise.all(waiting)).toEqual(['done', 'done']);
});

it('a limit that the program has raised holds for both versions', async () => {
  const { old, present } = await mixed({ calls: { maxMessageBytes: 8_000_000 } });
  expect(await present.call('old', large, { method: 'size' })).toBe(large.length);
  expect(await old.call('present', large, { method: 'size' })).toBe(large.length);
});

it('the release gets 64 streams, and the next is refused', async () => {
  const { present, letGo } = await mixed();
  const streams = Array.from({ length: 65 }, () => Array.fromAsync(present.stream('old', null, { method: 'wait' })));
  await expect(Promise.race(streams)).rejects.toMatchObject({ message, data: { reason: 'stream-limit' } });
  letGo();
  expect((await Promise.allSettled(streams)).filter(({ status }) => status === 'fulfilled')).toHaveLength(64);
});
