/** The quota of a real validator, across restarts. */
import { statfsSync } from 'node:fs';
import { expect, test } from 'vitest';
import { directory, node } from './mesh-nodes.ts';

test('follows the disk by default, and changes with the option', async () => {
  const dataDir = await directory();
  const start = (more = {}) => node({ dataDir, coordination: { validators: ['self'], ...more } });
  const chosen = await start({ quotaBytes: 5e6 });
  await expect.poll(async () => (await chosen.coordination.storage()).quotaBytes).toBe(5e6);
  await chosen.stop();

  const byDefault = await start();
  const shareOfDisk = async () => {
    const { bavail, bsize } = statfsSync(dataDir);
    return (await byDefault.coordination.storage()).quotaBytes / (bavail * bsize);
  };
  await expect.poll(shareOfDisk).toBeCloseTo(1 / 3, 1);
});
