import { join } from 'node:path';
import { expect, it, vi } from 'vitest';
import { restoreFromArchive } from '../../src/node/backup/from-archive.ts';
import { GroupValues } from '../../src/protocols/store/values/group-values.ts';
import { cuttingWithin, largeDataBytes, noise, same } from '../protocols/store/values/samples.ts';
import { directory, node } from './mesh-nodes.ts';

it('a value that is stored in large chunks is read and restored', async () => {
  using upload = vi.spyOn(GroupValues.prototype, 'upload');
  const largestChunk = () => Math.max(...upload.mock.lastCall![0].data.values().map(({ length }) => length));
  const root = await directory();
  const [archive, timeoutMs, value] = [join(root, 'archive'), 120_000, noise(3_000_000)];
  const plain = await node({ archive, dataDir: join(root, 'a'), coordination: { validators: ['self'], timeoutMs } });
  const writer = await node({ bootstrap: plain.status().addresses, coordination: { timeoutMs } });

  await writer.coordination.map('files').set('small', value);
  expect(largestChunk()).toBe(12 * 1024);
  {
    using _ = cuttingWithin(largeDataBytes);
    await writer.coordination.map('files').set('large', value);
    expect(largestChunk()).toBe(31 * 1024);
  }
  expect(same((await plain.coordination.map('files').get('large'))?.value, value)).toBe(true);

  await writer.stop();
  await expect.poll(() => plain.status().coordination.archive?.lagMs).toBe(0);
  await plain.stop();
  const dataDir = join(root, 'b');
  expect((await restoreFromArchive(archive, dataDir, { full: true })).losses).toEqual([]);
  const restored = await node({ dataDir, coordination: { timeoutMs } });
  expect(same((await restored.coordination.map('files').get('large'))?.value, value)).toBe(true);
});
