/** A storage that fills up is a state that everybody sees. */
import { totalmem } from 'node:os';
import { describe, expect, it } from 'vitest';
import { createMesh, type Mesh } from '../../../src/index.ts';
import { quotaFor } from '../../../src/protocols/store/quota/quota-declaration.ts';
import { quiet } from '../../mesh/mesh-nodes.ts';
import { fill, quotaBytes } from './filling.ts';

const storageOf = (mesh: Mesh) => mesh.health().findings.filter(({ check }) => check === 'storage');

describe('one process', () => {
  it('warns from 80 %, refuses from 90 %, stays ready, and says what to delete', async () => {
    const warnings: string[] = [];
    const logger = { ...quiet, warn: (message: string) => void warnings.push(message) };
    await using mesh = await createMesh({ name: 'ada', logger, coordination: { quotaBytes } });
    await mesh.coordination.map('notes').set('a', 'small');
    await fill(mesh, 0.7);
    expect(storageOf(mesh)).toEqual([]);

    await fill(mesh, 0.81);
    const found = expect.stringMatching(/nearly full: .* of 1 MiB \(8\d %\).* map 'pages' \(.*'notes'.* by ada \(/);
    const advice = expect.stringContaining('quorate map delete pages');
    expect(storageOf(mesh)).toMatchObject([{ level: 'warn', found, advice }]);

    await expect(fill(mesh, 1)).rejects.toMatchObject({ code: 'LIMIT_EXCEEDED', data: { what: 'storage' } });
    await expect.poll(() => storageOf(mesh)).toMatchObject([{ level: 'fail' }]);
    expect(mesh.health()).toMatchObject({ alive: true, ready: true });
    expect(warnings.map((text) => text.split(/[:,]/)[0])).toEqual([
      'The storage is nearly full',
      'The storage is full',
    ]);

    const pages = mesh.coordination.map('pages');
    for await (const { key } of pages.entries()) await pages.delete(key);
    expect(await mesh.coordination.storage()).toMatchObject({ level: 'ok', quotaBytes, nodes: [{ node: mesh.id }] });
  });

  it('is full after it has refused a large value, until space is freed', async () => {
    await using mesh = await createMesh({ logger: quiet, coordination: { quotaBytes } });
    const values = mesh.coordination.map('values');
    await expect(values.set('huge', 'x'.repeat(quotaBytes))).rejects.toThrow('never admits');
    await values.set('small', 'x'.repeat(10_000));
    await values.set('large', 'x'.repeat(0.82 * quotaBytes));
    await expect(values.set('more', 'x'.repeat(0.1 * quotaBytes))).rejects.toThrow('is full');
    expect(await mesh.coordination.storage()).toMatchObject({ level: 'full' });
    await values.delete('small');
    expect(await mesh.coordination.storage()).toMatchObject({ level: 'warning' });
  });

  it('has a quota that its memory can hold, and refuses one that is no size', async () => {
    await using mesh = await createMesh();
    const { quotaBytes: found } = await mesh.coordination.storage();
    expect(3 * found).toBeLessThan(totalmem());
    for (const wrong of [1_000, '50GB', 1.5 + 2 ** 20]) {
      const starting = createMesh({ coordination: { quotaBytes: wrong as number } });
      await expect(starting).rejects.toMatchObject({ code: 'INVALID_OPTIONS' });
    }
  });
});

describe('the default quota', () => {
  const onDisk = (freeDiskBytes: number, usedBytes = 0) =>
    quotaFor({ freeDiskBytes, memoryBytes: Number.POSITIVE_INFINITY }, usedBytes);

  it('leaves room for open work in files of twice the size, and does not shrink as they grow', () => {
    expect(onDisk(300e9)).toBe(100e9);
    expect(onDisk(200e9, 50e9)).toBe(100e9);
  });

  it('follows a disk that something else fills', () => {
    expect(onDisk(0, 30e9)).toBe(20e9);
    expect(onDisk(0)).toBe(2 ** 20);
  });

  it('of a page is the smaller of what its disk and its memory allow', () => {
    expect(quotaFor({ freeDiskBytes: 300e9, memoryBytes: 2 ** 30 })).toBe(2 ** 27);
    expect(quotaFor({ freeDiskBytes: 30e6, memoryBytes: 2 ** 30 })).toBe(10e6);
  });
});
