/** The trials of release 9a22271f count once after an upgrade. */
import { expect, test } from 'vitest';
import { hosts } from '../hosts.ts';
import { releasedPackage } from '../releases.ts';
import type { RemoteNode } from '../remote-node.ts';

const expectTrials = (node: RemoteNode, count: number) => expect.poll(() => node.call('trials')).toBe(count);

test('stored trials and those in feeds count once', async () => {
  await using site = await hosts(2);
  const validators = (await site.ids()).slice(0, 1);
  const released = await releasedPackage('9a22271f');
  async function start(host: number, from?: string): Promise<RemoteNode> {
    const node = site.start(host, from, { dataDir: site.dataDirOf(host), coordination: { validators } });
    await node.call('joinTeam', false);
    return node;
  }
  const [validator, member] = await Promise.all([start(0, released), start(1, released)]);
  await validator.call('teach', 30);
  await expectTrials(member, 30);
  await validator.stop();
  // These are only in the member's feed.
  await member.call('teach', 20);
  await member.stop();

  for (const node of await Promise.all([start(0), start(1)])) {
    await expectTrials(node, 50);
    await node.call('checkLearnt');
  }
});
