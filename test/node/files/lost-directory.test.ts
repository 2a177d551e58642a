import { renameSync } from 'node:fs';
import { expect, it, vi } from 'vitest';
import { createMesh } from '../../../src/index.ts';
import { pollUntil } from '../../mesh/poll.ts';
import { newPath } from '../../storage/owners.ts';

const logger = { debug() {}, info() {}, warn() {}, error() {} };

it.each([true, false])(
  'a node that has lost its directory confirms nothing, and says why (discover: %s)',
  async (discover) => {
    vi.stubEnv('QUORATE_STATE_DIR', newPath());
    const dataDir = newPath();
    const start = () =>
      createMesh({ mode: 'cluster', dataDir, discover, logger, coordination: { validators: ['self'] } });
    await using mesh = await start();
    const onStopped = vi.fn();
    mesh.on('stopped', onStopped);
    await mesh.coordination.map('till').set('a', 1);

    renameSync(dataDir, `${dataDir}-moved`);
    await expect(mesh.coordination.map('till').set('b', 2)).rejects.toMatchObject({ code: 'STOPPED' });
    await pollUntil(() => onStopped.mock.calls.length > 0);
    expect(onStopped.mock.lastCall).toMatchObject([{ error: { code: 'DATA_DIR_UNUSABLE', data: { reason: 'lost' } } }]);
    const advice = expect.stringContaining(`lost its data directory ${dataDir}`);
    expect(mesh.health()).toMatchObject({ alive: false, ready: false, findings: [{ advice }] });

    renameSync(`${dataDir}-moved`, dataDir);
    await using again = await start();
    expect(await again.coordination.map('till').get('a')).toMatchObject({ value: 1 });
  },
);
