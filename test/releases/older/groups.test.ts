/** Groups of validators are upgraded while clients work, and lose nothing that was acknowledged. */
import { readFileSync, truncateSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { frameBytes, groupOfLog, headerBytes, readLog } from '../../../src/protocols/pbft/driver/log-frames.ts';
import { unpackCopy } from '../folders.ts';
import { changedValidators, hosts } from '../hosts.ts';
import { lastRelease, releasedPackage } from '../releases.ts';
import type { RemoteNode } from '../remote-node.ts';

const answersBy = (node: RemoteNode, more: number) =>
  expect.poll(() => node.answers.length).toBeGreaterThanOrEqual(node.answers.length + more);

/** Waits until all have made one more checkpoint stable. A validator with another state would log that. */
async function expectOneState(nodes: readonly RemoteNode[]): Promise<void> {
  const [first] = nodes as [RemoteNode];
  const { executed = 0 } = (await first.call('status')).replica ?? {};
  await first.call('count', 128);
  for (const node of nodes) {
    await expect.poll(async () => (await node.call('status')).replica?.stable).toBeGreaterThan(executed);
    expect(node.logged).not.toMatch(/differs from|contradict|malicious|cannot run|has stopped/);
  }
}

/** Cuts a log of d54ad5b0 before its first checkpoint, as a power failure would have. */
function cutBeforeCheckpoint(dataDir: string): void {
  const file = join(dataDir, 'validator/pbft.log');
  const content = readFileSync(file);
  const found = readLog(Uint8Array.from(content), groupOfLog(content) as Uint8Array);
  const records = found.ok ? found.records : [];
  const at = records.findIndex(({ kind }) => kind === 'checkpoint');
  expect(records[at]?.seq).toBe(128);
  truncateSync(
    file,
    records.slice(0, at).reduce((sum, record) => sum + frameBytes(record), headerBytes),
  );
}

describe('validators of d54ad5b0, all stopped and then all started', () => {
  test.each([
    { end: 'kill', batches: 0 },
    { end: 'kill', batches: 200 },
    { end: 'stop', batches: 200 },
  ] as const)('agree, though their logs end at different places ($end after $batches)', async ({ end, batches }) => {
    const from = await releasedPackage('d54ad5b0');
    await using site = await hosts(4);
    const coordination = { validators: await site.ids() };
    const start = (host: number, version?: string) =>
      site.start(host, version, { dataDir: site.dataDirOf(host), coordination });
    const [first, second, third, fourth] = [0, 1, 2, 3].map((host) => start(host, from)) as Four;
    const filled = await first.call('fill', 'all');
    await fourth[end]();
    await first.call('count', batches);
    // The load ends with its process.
    const loading = expect(second.call('load', 'sum')).rejects.toThrow();
    await answersBy(second, 5);
    await Promise.all([first[end](), third[end](), second.kill()]);
    await loading;
    const last = second.answers.at(-1) as Answer;

    const nodes = [0, 1, 2, 3].map((host) => start(host)) as Four;
    if (end === 'kill') await nodes[0].call('checkHeld', filled);
    await nodes[0].call('check', filled);
    const { sum, token } = await nodes[3].call('afterLoad', 'sum');
    expect([last.sum, last.sum + 1]).toContain(sum);
    expect(token).toBeGreaterThan(last.token);
    expect(await nodes[2].call('count', 0)).toBe(batches);
    await expectOneState(nodes);
  });

  test.each([1, 2])('agree if only %i of them wrote their last checkpoint', async (written) => {
    const from = await releasedPackage('d54ad5b0');
    await using site = await hosts(4);
    const coordination = { validators: await site.ids() };
    const start = (host: number, version?: string) =>
      site.start(host, version, { dataDir: site.dataDirOf(host), coordination });
    const old = [0, 1, 2, 3].map((host) => start(host, from)) as Four;
    const replicaOf = async (node: RemoteNode) => (await node.call('status')).replica;
    await old[1].call('beRefused');
    const sum = await old[0].call('count', 100);
    // These change nothing, so the cut loses nothing that matters.
    while (((await replicaOf(old[0]))?.executed ?? 0) < 128) await old[0].call('count', 0);
    for (const node of old) await expect.poll(async () => (await replicaOf(node))?.stable).toBe(128);
    await Promise.all(old.map((node) => node.stop()));
    for (let host = written; host < 4; host++) cutBeforeCheckpoint(site.dataDirOf(host));

    const nodes = [0, 1, 2, 3].map((host) => start(host)) as Four;
    expect(await nodes[3].call('count', 1)).toBe(sum + 1);
    await expectOneState(nodes);
  });

  test('hand their state to a founder that never ran that release', async () => {
    const from = await releasedPackage('d54ad5b0');
    await using site = await hosts(4);
    const coordination = { validators: await site.ids() };
    const start = (host: number, version?: string) =>
      site.start(host, version, { dataDir: site.dataDirOf(host), coordination });
    const old = [0, 1, 2].map((host) => start(host, from));
    await old[0]?.call('count', 150);
    await Promise.all(old.map((node) => node.kill()));
    // Without the newcomer, there is no quorum.
    const nodes = [0, 1, 3].map((host) => start(host));
    await expect.poll(async () => (await nodes[2]?.call('status'))?.replica?.executed).toBeGreaterThan(150);
    expect(await nodes[2]?.call('count', 1)).toBe(151);
    await expectOneState(nodes);
  });

  test('remember who has become a validator, also without the founder', async () => {
    await using site = await hosts(4);
    const { written, now } = unpackCopy(changedValidators.name, site.folder);
    const { filled, group, epoch, added } = written as Awaited<ReturnType<typeof changedValidators.write>>;
    const coordination = { changes: 'trust' };
    const start = (host: number) => site.start(host, undefined, { dataDir: site.dataDirOf(host), coordination }, now);
    const [second, third, member] = [1, 2, 3].map(start) as Four;
    expect(await member.call('count', 1)).toBe(11);
    await second.call('check', filled);
    const status = await third.call('status');
    expect(status).toMatchObject({ group, validators: expect.arrayContaining(added) });
    expect(status.epoch).toBeGreaterThanOrEqual(epoch);
    await expectOneState([second, third]);
  });
});

const hasThree = async (node: RemoteNode) => (await node.call('status')).present.length === 3;

test.each(['stop', 'kill'] as const)(
  'three hosts of bfe389bf with default options all %s under load, and start again',
  async (end) => {
    const from = await releasedPackage('bfe389bf');
    await using site = await hosts(3);
    const old = [0, 1, 2].map((host) => site.start(host, from)) as Four;
    for (const node of old) await expect.poll(() => hasThree(node)).toBe(true);
    const filled = await old[1].call('fill', 'all');
    await old[0].call('fillWork');
    await old[1].call('fillRows', 50);
    await old[0].call('count', 130);
    // The load ends with its process.
    const loading = expect(old[2].call('load', 'sum')).rejects.toThrow();
    await answersBy(old[2], 5);
    await Promise.all(old.map((node) => node[end]()));
    await loading;
    const last = old[2].answers.at(-1) as Answer;

    let nodes = [0, 1, 2].map((host) => site.start(host, undefined)) as Four;
    const { sum, token } = await nodes[2].call('afterLoad', 'sum');
    expect([last.sum, last.sum + 1]).toContain(sum);
    expect(token).toBeGreaterThan(last.token);
    await nodes[1].call('check', filled);
    await expectOneState(nodes);
    // Now they start from rows.
    await Promise.all(nodes.map((node) => node.kill()));
    nodes = [0, 1, 2].map((host) => site.start(host, undefined)) as Four;
    for (const node of nodes) await node.call('checkRows', 50);
    await nodes[0].call('checkWork');
    expect(await nodes[2].call('count', 0)).toBe(130 + 128);
    for (const node of nodes) expect(node.logged).not.toMatch(/differs from|cannot run|has stopped|damaged/);
  },
);

test.each(['bfe389bf', '40d65591', 'ca58568b', '9a22271f'] as const)(
  'validators of %s go on without one that comes back later',
  async (release) => {
    const from = await releasedPackage(release);
    await using site = await hosts(3);
    const validators = await site.ids();
    const start = (host: number, version?: string) =>
      site.start(host, version, { dataDir: site.dataDirOf(host), coordination: { validators, changes: 'trust' } });
    const old = [0, 1, 2].map((host) => start(host, from)) as Four;
    await old[2].call('count', 5);
    await Promise.all(old.map((node) => node.kill()));
    const [first, second] = [start(0), start(1)];
    expect(await second.call('count', 1)).toBe(6);
    await first.kill();
    const late = start(2);
    expect(await late.call('count', 1)).toBe(7);
    await expectOneState([second, late]);
  },
);

/** `rolling-upgrade.test.ts` names its validators. Here the mesh chooses them. */
test('three hosts of the last release with default options are upgraded one at a time under load', async () => {
  const from = await releasedPackage(lastRelease);
  await using site = await hosts(4);
  const nodes = [0, 1, 2].map((host) => site.start(host, from));
  for (const node of nodes) await expect.poll(() => hasThree(node)).toBe(true);
  const filled = await (nodes[1] as RemoteNode).call('fill', 'all');
  // This one stays with the release, and is no validator.
  const client = site.start(3, from, { discover: false });
  const loading = client.call('load', 'sum');

  for (const [host, old] of nodes.entries()) {
    await answersBy(client, 20);
    const { id } = await old.call('status');
    await (host === 1 ? old.kill() : old.stop());
    const upgraded = site.start(host, undefined);
    nodes[host] = upgraded;
    expect((await upgraded.call('status')).id).toBe(id);
    await expect.poll(() => hasThree(upgraded)).toBe(true);
    // Both versions sign the same checkpoint.
    await expectOneState(nodes);
    const waitedFor = async () => {
      const finding = (await (nodes[0] as RemoteNode).call('findings')).find(({ check }) => check === 'upgrade');
      return finding?.found.split(': ')[1]?.split(', ').length ?? 0;
    };
    await expect.poll(waitedFor).toBe(nodes.length - 1 - host);
  }
  await answersBy(client, 20);
  await client.call('stopLoad');
  await loading;

  const { answers } = client;
  expect(answers.map(({ sum }) => sum)).toEqual(answers.map((_, index) => index + 1));
  expect(answers.filter(({ token }, index) => token <= (answers[index - 1]?.token ?? 0))).toEqual([]);
  const [first, second] = nodes as Four;
  await second.call('check', filled);
  expect((await first.call('afterLoad', 'sum')).sum).toBe(answers.length);
});

type Four = [RemoteNode, RemoteNode, RemoteNode, RemoteNode];
type Answer = RemoteNode['answers'][number];
