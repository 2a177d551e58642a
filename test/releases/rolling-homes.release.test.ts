/**
 * A root and a home of the last release, with three validators each, are upgraded under load, one node at a time. Each
 * sale counts once, and open votes, locks and a learnt variable come through.
 */
import { expect, test } from 'vitest';
import { hosts } from './hosts.ts';
import { lastRelease, releasedPackage } from './releases.ts';
import type { RemoteNode } from './remote-node.ts';

const root = [0, 1, 2];
const home = [3, 4, 5];

async function upgradeInOrder(order: readonly number[]): Promise<void> {
  await using site = await hosts(6);
  const validators = (await site.ids()).slice(0, 3);
  const nodes: RemoteNode[] = [];
  const processes: RemoteNode[] = [];
  const at = (host: number) => nodes[host] as RemoteNode;
  const start = async (host: number, from?: string) => {
    const options = { dataDir: site.dataDirOf(host), coordination: { validators } };
    nodes[host] = site.start(host, from, { ...options, ...(home.includes(host) && { home: 'eu' }) });
    processes.push(at(host));
    await at(host).call('joinTeam', home.includes(host));
  };
  const statusOf = (host: number) => at(host).call(home.includes(host) ? 'homeStatus' : 'status');
  /** A stable checkpoint needs the same digest from the validators of both releases. */
  const agree = async (group: readonly number[]) => {
    for (const host of group) await expect.poll(async () => (await statusOf(host)).present).toHaveLength(3);
    const executed = Math.max(...(await Promise.all(group.map(statusOf))).map(({ replica }) => replica?.executed ?? 0));
    for (const host of group)
      await expect.poll(async () => (await statusOf(host)).replica?.stable).toBeGreaterThan(executed);
  };

  const released = await releasedPackage(lastRelease);
  await Promise.all([...root, 3].map((host) => start(host, released)));
  await at(3).call('learn');
  await Promise.all([4, 5].map((host) => start(host, released)));
  await at(0).call('openTeamWork', 'old');

  const sales = new Map<string, number>();
  const retired = new Set<RemoteNode>();
  let isSelling = true;
  async function sellAt(till: string): Promise<void> {
    for (let tries = 0, count = 1; isSelling; tries++) {
      const node = at(tries % nodes.length);
      const number = await node.call('sell', { till, key: `sale-${count}` }).catch((error) => {
        if (!retired.has(node)) throw error;
      });
      if (number === undefined) continue;
      expect(number).toBe(count);
      sales.set(till, count++);
    }
  }
  async function upgrade(): Promise<void> {
    await agree(home);
    for (const [turn, host] of order.entries()) {
      retired.add(at(host));
      await at(host)[turn % 3 === 1 ? 'stop' : 'kill']();
      await start(host);
      await agree(home.includes(host) ? home : root);
      if (turn === 2) await at(host).call('openTeamWork', 'mixed');
    }
    for (const tag of ['old', 'mixed']) await at(0).call('finishTeamWork', tag);
    isSelling = false;
  }
  await Promise.all([upgrade(), ...['a', 'b', 'c'].map(sellAt)]);

  for (const [till, count] of sales) {
    expect(await at(1).call('sell', { till, key: 'sale-1' })).toBe(1);
    expect(await at(1).call('sold', till)).toBe(count);
  }
  for (const node of nodes) {
    await node.call('checkLearnt');
    await expect
      .poll(async () => (await node.call('findings')).filter(({ check }) => /upgrade|home/.test(check)))
      .toEqual([]);
  }
  for (const { logged } of processes)
    expect(logged).not.toMatch(/differs from|contradict|malicious|cannot run|has stopped|damaged/);
}

test('the home reaches the new format before the root', { timeout: 900_000 }, () => upgradeInOrder([3, 0, 4, 5, 1, 2]));

test('the root reaches it before the home', { timeout: 900_000, tags: ['large'] }, () =>
  upgradeInOrder([0, 3, 1, 2, 4, 5]),
);
