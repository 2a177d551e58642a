/** Measures memory and wakes while the number of sleeping agents grows. */
import assert from 'node:assert/strict';
import { hash, randomInt } from 'node:crypto';
import { mock } from 'node:test';
import { setTimeout as delay } from 'node:timers/promises';
import { fencedAfter } from '../../src/agents/states/version-vector.ts';
import { encodeLarge } from '../../src/base/encoding/codec.ts';
import { msToStamp } from '../../src/base/runtime/hlc.ts';
import type { Mesh } from '../../src/index.ts';
import { unwrap } from '../../src/protocols/coordination/client/answers.ts';
import { CommandClient } from '../../src/protocols/coordination/client/client.ts';
import { quantile } from '../harness.ts';
import type { Group } from '../storage/group.ts';
import type { Hosts } from './hosts.ts';

const callers = 128;
const writers = 1_024;
const timedWakes = 200;
const patience = { timeoutMs: 60_000 };

const idOf = (n: number): string => `user/${String(n).padStart(8, '0')}`;
/** 200 bytes, which differ for each agent. */
const stateOf = (n: number): string => hash('sha512', String(n)).repeat(2).slice(0, 200);
const labelOf = (size: number): string => (size >= 1e6 ? `${size / 1e6}M` : `${size / 1e3}k`);

async function timed(work: () => Promise<unknown>): Promise<number> {
  const began = performance.now();
  await work();
  return performance.now() - began;
}

/** Runs `work` for each number from `from` up to `to`, so many at once, and returns how many that were in a second. */
async function perSecond(from: number, to: number, atOnce: number, work: (n: number) => Promise<unknown>) {
  let next = from;
  const loop = async (): Promise<void> => {
    while (next < to) await work(next++);
  };
  return ((to - from) * 1_000) / (await timed(() => Promise.all(Array.from({ length: atOnce }, loop))));
}

/** A mesh does not hand out the client that sends its commands, so this watches it send one. */
async function clientOf(mesh: Mesh): Promise<CommandClient> {
  const spy = mock.method(CommandClient.prototype, 'submit');
  await mesh.coordination.counter('commits').add(1);
  const client = spy.mock.calls[0]?.this;
  spy.mock.restore();
  return client instanceof CommandClient ? client : assert.fail('The counter sent no command.');
}

/** Stores the row that a wake, a save and a sleep leave, with one command instead of their three. */
async function writeRecord(client: CommandClient, n: number): Promise<void> {
  const save = { ...fencedAfter([], msToStamp(Date.now())), kind: 'user', state: encodeLarge('A state', stateOf(n)) };
  unwrap(await client.repeat({ kind: 'states.save', id: idOf(n), save, need: 'new' }, patience));
}

/** Returns the processor time of the validators and of this process together. */
async function cpuUs(validators: Group['founders']): Promise<number> {
  const { user, system } = process.cpuUsage();
  const all = await Promise.all(validators.map((one) => one.ask('measure')));
  return all.reduce((sum, one) => sum + one.cpuUs, user + system);
}

async function untilAllSleep(mesh: Mesh): Promise<void> {
  await delay(1_000);
  const lastAt = performance.now() + patience.timeoutMs;
  while (mesh.registry.query({ kind: 'user' }).length > 0) {
    assert.ok(performance.now() < lastAt, 'Some agents do not fall asleep.');
    await delay(100);
  }
}

/** Wakes different agents, drawn from all that there are, and checks the state of each. */
async function wakeFigures(mesh: Mesh, size: number, wakes: number) {
  const drawn = new Set<number>();
  const wake = async (): Promise<void> => {
    let n = randomInt(size);
    while (drawn.has(n)) n = randomInt(size);
    drawn.add(n);
    assert.equal(await mesh.call(idOf(n), null, { method: 'read', ...patience }), stateOf(n));
  };
  const wakesPerSec = await perSecond(0, wakes, callers, wake);
  await untilAllSleep(mesh);
  // In turns, so that both meet the same machine.
  const [wakeMs, commitMs]: [number[], number[]] = [[], []];
  for (let round = 0; round < Math.min(timedWakes, wakes); round++) {
    wakeMs.push(await timed(wake));
    commitMs.push(await timed(() => mesh.coordination.counter('commits').add(1)));
  }
  await untilAllSleep(mesh);
  return {
    wakesPerSec,
    wakeP50Ms: quantile(wakeMs, 0.5),
    wakeP99Ms: quantile(wakeMs, 0.99),
    commitP50Ms: quantile(commitMs, 0.5),
  };
}

export async function sleepFigures(
  { mesh, founders }: Group,
  hosts: Hosts,
  sleeping: number,
  wakes: number,
): Promise<Record<string, number | null>> {
  const client = await clientOf(mesh);
  console.error(
    `${wakes} agents are created by a call that saves. The records of the other ${sleeping - wakes} are written ` +
      "without a wake, each with the command by which a host archives a state ('states.save').",
  );
  const create = (n: number) => mesh.call(idOf(n), stateOf(n), { method: 'write', ...patience });
  const figures: Record<string, number | null> = { sleeping: null, rssMBAt100k: null, rssMBAt1M: null };
  figures['createdByCalls'] = wakes;
  figures['writtenAsRecords'] = sleeping - wakes;
  figures['createsPerSec'] = await perSecond(0, wakes, callers, create);
  await untilAllSleep(mesh);

  let filled = wakes;
  for (const size of [...[100_000, 1_000_000].filter((one) => one < sleeping && one >= 2 * wakes), sleeping]) {
    const before = await cpuUs(founders);
    figures['recordsPerSec'] = await perSecond(filled, size, writers, (n) => writeRecord(client, n));
    figures['cpuUsPerRecord'] = ((await cpuUs(founders)) - before) / (size - filled);
    filled = size;
    Object.assign(figures, await wakeFigures(mesh, size, wakes));
    const validators = await Promise.all(founders.map((one) => one.ask('measure')));
    figures[`rssMBAt${labelOf(size)}`] = Math.max(...validators.map(({ rssMB }) => rssMB));
    figures[`liveMBAt${labelOf(size)}`] = Math.max(...(await Promise.all(founders.map((one) => one.ask('liveMB')))));
    figures[`hostRssMBAt${labelOf(size)}`] = await hosts.rssMB();
  }
  figures['sleeping'] = Number(unwrap(await client.query({ kind: 'states.count', of: 'user' })));
  assert.equal(figures['sleeping'], sleeping);
  return figures;
}
