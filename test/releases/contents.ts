/**
 * What users keep in a mesh. Each `fill…` runs in a release, and returns what it was told. The matching `check…` runs in
 * a later version, finds all of it, and goes on with it. So `fill` uses only what every release has.
 */
import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { setTimeout as pause } from 'node:timers/promises';
import type { defineStateMachine, Mesh } from '../../src/index.ts';
import { outboxOf } from './outbox-work.ts';

export const hourMs = 3_600_000;
export const longWait = { timeoutMs: 120_000 };
const metadata = { capabilities: [] };
const odd = { when: new Date(1_234_567), big: 2n ** 70n, byKey: new Map([[1, 'ü']]), half: 0.5, tenth: 0.1, no: null };

export const defineLedger = (define: typeof defineStateMachine) =>
  define({
    name: 'ledger',
    version: 1,
    initial: (): readonly string[] => [],
    apply: (lines, line: string, { nextToken }) => ({ state: [...lines, line], result: nextToken() }),
    query: (lines, _all: null) => lines,
  });

export interface Node {
  readonly mesh: Mesh;
  /** The package, in the node's version. */
  readonly quorate: typeof import('../../src/index.ts');
  readonly ledger: ReturnType<typeof defineLedger>;
}

export async function until<T>(read: () => T | Promise<T>): Promise<NonNullable<T>> {
  for (const end = performance.now() + longWait.timeoutMs; performance.now() < end; await pause(10)) {
    const found = await read();
    if (found) return found;
  }
  throw new Error(`This never became true: ${read}`);
}

/** For a call that still waits when its process ends. Any other failure ends the process. */
export function leave(waiting: Promise<unknown>): void {
  waiting.catch((error) => assert.equal(error.code, 'STOPPED', error));
}

const variablesOf = ({ variables }: Mesh, tag: string) => ({
  float: variables.float(`${tag}-float`, { default: 0.5, min: 0, max: 2, sync: 'strong' }),
  flag: variables.boolean(`${tag}-flag`, { default: false, sync: 'strong' }),
  model: variables.choice(`${tag}-model`, { choices: ['small', 'large'], default: 'small', sync: 'strong' }),
});
const gate = (tag: string) => ({ id: `${tag}-gate`, participants: ['early', 'late'], leaseMs: hourMs });

/** Uses every primitive under names that start with `tag`. */
async function fill({ mesh, ledger }: Node, tag: string) {
  const { coordination } = mesh;
  await coordination.counter(tag).add(7, longWait);
  await coordination.sequence(tag).next({ count: 10 });
  const map = coordination.map(tag);
  const first = await map.set('kept', 'first');
  const { version } = await map.compareAndSet('kept', first.version, odd);
  await map.set('gone', 1);
  await map.delete('gone');
  // It runs once all validators have started.
  const isMissing = (error: { code: string }) => assert.equal(error.code, 'STATE_MACHINE_MISSING');
  await until(() => coordination.stateMachine(ledger).submit(tag, longWait).catch(isMissing));
  const { float, flag, model } = variablesOf(mesh, tag);
  await Promise.all([float.set(1.25), flag.set(true), model.set('large')]);

  const participants = ['ada', 'bo'].map((agent) => ({ agent, node: mesh.id, zone: 'default' }));
  const vote = { participants, proposal: tag, rule: 'unanimous', deadlineMs: hourMs } as const;
  const deciding = coordination.propose({ id: `${tag}-decided`, ...vote });
  leave(coordination.propose({ id: `${tag}-open`, ...vote }));
  await until(async () => (await coordination.openProposals()).filter(({ id }) => id.startsWith(tag)).length === 2);
  await coordination.vote(`${tag}-open`, { as: 'ada', accept: true, reason: 'why not' });
  for (const as of ['ada', 'bo']) await coordination.vote(`${tag}-decided`, { as, accept: true });
  const certificate = await (await deciding).certificate();

  const as = `${tag}-bidder`;
  await mesh.registry.register(as, () => tag, metadata);
  for (const mechanism of ['english', 'sealedBidFirstPrice'] as const) {
    const auction = await coordination.auction({ id: `${tag}-${mechanism}`, mechanism, resource: tag, bidMs: hourMs });
    await auction.bid(10, { as });
  }

  const barrier = await coordination.barrier(gate(tag));
  await Promise.all(['early', 'late'].map((as) => barrier.arrive({ as, ...longWait })));
  leave(barrier.arrive({ as: 'early', timeoutMs: hourMs }));
  await until(async () => (await barrier.status()).arrivedCount === 1);

  await mesh.registry.register(`${tag}-owner`, () => tag, metadata, { consistency: 'strong' });
  const held = {
    lock: (await coordination.lock(`${tag}-lock`, { leaseMs: hourMs })).token,
    permit: (await coordination.semaphore(`${tag}-permit`, { permits: 3, count: 2, leaseMs: hourMs })).token,
    leader: (await coordination.election(`${tag}-leader`).campaign({ value: tag, leaseMs: hourMs })).token,
  };
  return { tag, node: mesh.id, version, held, certificate };
}
export type Filled = Awaited<ReturnType<typeof fill>>;

/** A process that stops gives these back, and one that was killed does once it takes another lock. */
async function checkHeld({ mesh: { id, coordination } }: Node, { tag, held }: Filled): Promise<void> {
  for (const [name, token] of Object.entries(held)) {
    const holders = (await coordination.inspect(`${tag}-${name}`, longWait))?.holders ?? [];
    assert.deepEqual(
      holders.map((holder) => [holder.node, holder.token]),
      [[id, token]],
    );
  }
  assert.equal((await coordination.election(`${tag}-leader`).leader())?.value, tag);
  const barrier = await coordination.barrier(gate(tag));
  assert.equal((await barrier.arrive({ as: 'late', ...longWait })).arrived, 2);
  await coordination.vote(`${tag}-open`, { as: 'bo', accept: true });
  const { accepted, votes } = await coordination.decision(`${tag}-open`);
  assert.deepEqual([accepted, votes[0]?.reason], [true, 'why not']);
}

async function check({ mesh, ledger }: Node, { tag, node, version, held }: Filled): Promise<void> {
  const { coordination } = mesh;
  assert.equal(mesh.id, node);
  assert.equal(await coordination.counter(tag).add(1, longWait), 8);
  assert.equal(await coordination.sequence(tag).next(), 11);
  assert.deepEqual(await Array.fromAsync(coordination.map(tag).entries()), [{ key: 'kept', value: odd, version }]);
  assert.ok((await coordination.stateMachine(ledger).query(null)).includes(tag));
  const variables = Object.values(variablesOf(mesh, tag));
  await until(() => variables.every(({ agreed }) => agreed !== undefined));
  assert.deepEqual(
    variables.map(({ value }) => value),
    [1.25, true, 'large'],
  );
  assert.equal((await coordination.decision(`${tag}-decided`)).value, tag);
  const as = `${tag}-owner`;
  await mesh.registry.register(as, () => tag, metadata, { consistency: 'strong' });
  const english = await coordination.joinAuction(`${tag}-english`);
  await assert.rejects(english.bid(10, { as }), { code: 'CONFLICT' });
  await english.bid(11, { as });
  const sealed = await coordination.inspectAuction(`${tag}-sealedBidFirstPrice`);
  assert.deepEqual(sealed.bids, [{ agent: `${tag}-bidder`, node }]);
  assert.ok((await (await coordination.barrier(gate(tag))).status()).generation >= 2);
  await using lock = await coordination.lock(`${tag}-lock`, longWait);
  assert.ok(lock.token > held.leader);
}

/** Runs commands one after the other, each in its own batch. 128 of them reach a checkpoint. Returns the sum. */
async function count({ mesh }: Node, times: number): Promise<number> {
  const counter = mesh.coordination.counter('count');
  for (let done = 0; done < times; done++) await counter.add(1, longWait);
  return counter.add(0, longWait);
}

/** Leaves a refusal among the stored replies. Release d54ad5b0 worded it differently. */
async function beRefused({ mesh }: Node): Promise<void> {
  const counter = mesh.coordination.counter('full');
  await counter.add(Number.MAX_SAFE_INTEGER, longWait);
  await assert.rejects(counter.add(1, longWait), { code: 'LIMIT_EXCEEDED' });
}

function defineWork(mesh: Mesh, by: string) {
  mesh.agents.define('keeper', ({ state, save }) => ({ get: () => state, set: (value: string) => save(value) }));
  return mesh.workflows.define('job', async (flow) => {
    const first = await flow.step('first', () => by);
    await flow.approve('go-on', null);
    return first;
  });
}

/** What came with release bfe389bf: agents with saved state, workflows, tasks. */
async function fillWork({ mesh }: Node): Promise<void> {
  const run = await defineWork(mesh, 'earlier').start(null, { id: 'run' });
  for await (const { waitsFor } of run.watch()) if (waitsFor.length > 0) break;
  await mesh.agents.start('keeper', { id: 'keeper' });
  await mesh.call('keeper', 'saved', { method: 'set', ...longWait });
  await mesh.coordination.tasks('queue').add({ key: 'open', input: odd });
}

async function checkWork({ mesh }: Node): Promise<void> {
  const job = defineWork(mesh, 'later');
  // Nobody starts the agent again: the mesh remembers that it should run.
  await until(() => mesh.registry.lookup('keeper')?.node === mesh.id);
  assert.equal(await mesh.call('keeper', null, { method: 'get', ...longWait }), 'saved');
  const run = await job.start(null, { id: 'run' });
  await run.approve('go-on', { approved: true, by: 'ada' });
  assert.equal(await run.result(), 'earlier');
  assert.deepEqual((await mesh.coordination.tasks('queue').take(longWait))?.input, odd);
}

const entryOf = (index: number) => `${index}`.padEnd(20_000, `${index}`);

/** Fills a map with entries of 20 kB, and a queue with as many tasks. */
async function fillRows({ mesh: { coordination } }: Node, entries: number): Promise<void> {
  const indexes = Array.from({ length: entries }, (_, index) => index);
  await Promise.all(indexes.map((index) => coordination.map('rows').set(`${index}`, entryOf(index), longWait)));
  const tasks = indexes.map((input) => ({ key: `${input}`, input }));
  await coordination.tasks('rows').add(tasks, longWait);
}

/** Reads the map from this node's own replica, once that has caught up. */
async function checkRows({ mesh: { coordination } }: Node, entries: number): Promise<void> {
  const map = coordination.map('rows');
  const mark = await map.set('mark', 0, longWait);
  const local = { consistency: 'local', ...longWait } as const;
  await until(() => coordination.status().replica && coordination.status().copying === undefined);
  await until(async () => (await map.get('mark', local))?.version === mark.version);
  for (let index = 0; index < entries; index++) {
    assert.equal((await map.get(`${index}`, local))?.value, entryOf(index));
    assert.equal((await coordination.tasks('rows').get(`${index}`, longWait))?.input, index);
  }
}

const largeValue = (outputLength = 8e6) => new Uint8Array(createHash('shake256', { outputLength }).digest());

async function fillValue({ mesh }: Node, bytes?: number): Promise<void> {
  await mesh.coordination.map('values').set('large', largeValue(bytes), longWait);
}

async function checkValue({ mesh }: Node, bytes?: number): Promise<void> {
  const found = await mesh.coordination.map<Uint8Array>('values').get('large', longWait);
  assert.equal(Buffer.compare(found?.value ?? new Uint8Array(), largeValue(bytes)), 0);
}

/** For a hybrid node that reaches no other. */
async function fillZone({ mesh }: Node) {
  await mesh.coordination.counter('parts', { scope: 'zone' }).add(5, longWait);
  const { key } = await outboxOf(mesh).cast('office', odd, { keepMs: hourMs });
  return { node: mesh.id, key };
}

const countInZone = ({ mesh }: Node) => mesh.coordination.counter('parts', { scope: 'zone' }).add(1, longWait);

async function checkZone({ mesh }: Node, { node, key }: Awaited<ReturnType<typeof fillZone>>): Promise<void> {
  assert.equal(mesh.id, node);
  assert.equal(await mesh.coordination.counter('parts', { scope: 'zone' }).get(longWait), 5);
  assert.deepEqual(
    (await Array.fromAsync(mesh.coordination.tasks(`outbox/${node}`, { scope: 'zone' }).list())).map(
      (entry) => entry.key,
    ),
    [key],
  );
  const { promise, resolve } = Promise.withResolvers<unknown>();
  await mesh.registry.register('office', (message) => resolve(message));
  assert.deepEqual(await promise, odd);
}

/** Votes to add a validator, and returns once the change is in force. */
async function addValidator({ mesh }: Node, node: string): Promise<void> {
  const { validators } = mesh.coordination;
  await validators.add(node as Mesh['id'], longWait);
  await until(() => validators.list().validators.includes(node as Mesh['id']));
}

async function removeValidator({ mesh }: Node, node: string): Promise<void> {
  const { validators } = mesh.coordination;
  await validators.remove(node as Mesh['id'], longWait);
  await until(() => !validators.list().validators.includes(node as Mesh['id']));
}

const status = async ({ mesh }: Node) => ({ id: mesh.id, ...mesh.coordination.status() });

/** Only a node whose health is watched asks who is not upgraded. */
async function notUpgraded({ mesh }: Node): Promise<string[]> {
  mesh.health();
  return [...(mesh.coordination.status().notUpgraded ?? [])];
}

/** Returns once the archive has all that this validator has executed, and the only copy of some value. */
async function awaitArchive({ mesh }: Node): Promise<void> {
  await until(() => {
    const { archive, coldBytes = 0 } = mesh.coordination.status();
    return archive?.lagMs === 0 && coldBytes > 0;
  });
}

const findings = async ({ mesh }: Node) => mesh.health().findings;
const members = async ({ mesh }: Node) => mesh.membership.members();

/** Adds to a counter and takes a lock in turns, and reports each answer, until `stopLoad`. */
let isLoading = false;
async function load({ mesh }: Node, name: string): Promise<void> {
  isLoading = true;
  while (isLoading) {
    const sum = await mesh.coordination.counter(name).add(1, longWait);
    await using lock = await mesh.coordination.lock('contended', { leaseMs: 5_000, ...longWait });
    process.send?.({ answered: { sum, token: lock.token } });
  }
}
async function stopLoad(): Promise<void> {
  isLoading = false;
}

/** Returns the counter of `load`, and a new token. */
async function afterLoad({ mesh }: Node, name: string) {
  await using lock = await mesh.coordination.lock('contended', longWait);
  return { sum: await mesh.coordination.counter(name).get(longWait), token: lock.token };
}

export const contentSteps = {
  fill,
  checkHeld,
  check,
  count,
  beRefused,
  fillWork,
  checkWork,
  fillZone,
  checkZone,
  countInZone,
  fillRows,
  checkRows,
  fillValue,
  checkValue,
  addValidator,
  removeValidator,
  load,
  stopLoad,
  afterLoad,
  status,
  notUpgraded,
  awaitArchive,
  findings,
  members,
};
