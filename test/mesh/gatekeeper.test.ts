/** Exclusion and the rotation of the network key, over real connections. */
import { stat } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { isOpenToOthers } from '../../src/base/system.ts';
import type { MeshOptions } from '../../src/index.ts';
import { addressOf, directory, meet, node } from './mesh-nodes.ts';

const [oldKey, newKey] = ['a1'.repeat(32), 'b2'.repeat(32)];

it('excludes a member and changes the key, while relayed calls and commands go on', async () => {
  const lines: unknown[] = [];
  const note = (...line: unknown[]): void => void lines.push(line);
  const common = { networkKey: oldKey, discover: false, logger: { debug: note, info: note, warn: note, error: note } };
  const a = await node({ ...common, dataDir: await directory(), coordination: { validators: ['self'] } });
  const member = (options: MeshOptions = {}) => node({ ...common, listen: [], bootstrap: [addressOf(a)], ...options });
  const [ofB, ofBad] = [{ dataDir: await directory() }, { dataDir: await directory() }];
  const [b, c, bad] = [await member(ofB), await member(), await member(ofBad)];
  b.agents.define('echo', () => (message) => message);
  await b.agents.start('echo', { id: 'echo' });
  await meet(a, b, c, bad);
  for (const one of [c, bad]) await expect.poll(() => one.call('echo', 1)).toBe(1);
  const ended = new Promise((resolve) => bad.on('stopped', ({ error }) => resolve(error)));

  let isOver = false;
  const work = async (): Promise<void> => {
    for (let turn = 0; !isOver; turn++) {
      expect(await c.call('echo', turn)).toBe(turn);
      await c.coordination.map('m').set('turn', turn);
    }
  };
  const change = async (): Promise<void> => {
    await a.access.exclude(bad.id);
    expect(await ended).toMatchObject({ code: 'NOT_ALLOWED', data: { reason: 'excluded' } });
    await expect(member(ofBad)).rejects.toThrow('excluded');
    expect(new Set((await a.access.rotateNetworkKey(newKey)).nodes)).toEqual(new Set([a.id, b.id, c.id]));
    isOver = true;
  };
  await Promise.all([work(), change()]);

  await expect(member()).rejects.toMatchObject({ code: 'WRONG_NETWORK_KEY' });
  await expect(member(ofBad)).rejects.toMatchObject({ code: 'WRONG_NETWORK_KEY' });
  await b.stop();
  for (const one of [await member(ofB), await member({ networkKey: newKey })])
    expect(await one.coordination.map('m').get('turn')).toBeDefined();
  expect(isOpenToOthers((await stat(join(ofB.dataDir, 'admission.json'))).mode)).toBe(false);
  expect(JSON.stringify(lines)).toContain('was rotated');
  expect(JSON.stringify(lines)).not.toMatch(new RegExp(`${oldKey}|${newKey}`));
});
