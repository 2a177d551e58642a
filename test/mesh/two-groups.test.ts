/** Two nodes that each founded a group of validators, under one mesh name, and meet. */
import { readFile } from 'node:fs/promises';
import { expect, test } from 'vitest';
import { importData } from '../../src/admin.ts';
import { fromJson } from '../../src/control/json.ts';
import { defineAgent } from '../../src/index.ts';
import { beside, directory, eventsOf, failure, node, quiet } from './mesh-nodes.ts';
import { pollUntil } from './poll.ts';

const cart = defineAgent({
  name: 'cart',
  state: { items: 0 },
  actions: { add: ({ state }) => ++state.items },
});

test('everybody is told, one group grants nothing more, and its node joins the other when asked', async () => {
  const alone = { mesh: 'laptops', coordination: { validators: ['self' as const] } };
  const first = await node({ ...alone, dataDir: await directory() });
  await first.coordination.counter('builds').add(1);
  const dataDir = await directory();
  const second = await node({ ...alone, dataDir });
  await second.coordination.counter('builds').add(10);
  await second.agents.host(cart).get('ada').add();
  await second.workflows.start('ship', { order: 7 }, { id: 'parcel' });
  const told = [first, second].map((mesh) => eventsOf(mesh, 'rivalValidators'));

  // Who knows both brings them together, and follows the group that stands.
  const friend = await beside([first, second], { mesh: 'laptops' });
  for (const mesh of [first, second]) await pollUntil(() => mesh.status().coordination.rival !== undefined);
  expect(told.map((events) => events.map(({ stands }) => stands))).toEqual([[false], [true]]);
  const refused = await failure(second.coordination.lock('door', { timeoutMs: 500 }), 'REJECTED');
  expect(refused.data).toMatchObject({ reason: 'two-groups', validators: [first.id] });
  expect(await second.coordination.counter('builds').get()).toBe(10);
  expect(await friend.coordination.counter('builds').add(1)).toBe(2);

  const { group } = first.coordination.validators.list();
  for (const mesh of [first, second]) {
    const advice = expect.stringContaining(`quorate validators follow ${group.slice(0, 8)}`);
    expect(mesh.health()).toMatchObject({ ready: false, findings: [{ check: 'agreement', advice }] });
  }
  await failure(second.coordination.validators.follow(group), 'NOT_PERMITTED');

  const former = second.coordination.validators.list().group;
  await second.stop();
  const warnings: string[] = [];
  const logger = { ...quiet, warn: (message: string) => void warnings.push(message) };
  const joined = await beside([first], { mesh: 'laptops', dataDir, logger });
  await pollUntil(() => joined.status().coordination.rival?.stands === true);
  await failure(joined.coordination.validators.follow('0'.repeat(8)), 'INVALID_ARGUMENT');
  expect(await joined.coordination.validators.follow(group.slice(0, 8))).toBe(group);
  expect(await joined.coordination.counter('builds').add(1)).toBe(3);
  await pollUntil(() => first.health().ready && joined.health().ready);
  expect(warnings.filter((message) => message.includes('follows another group of validators'))).toHaveLength(1);
  const file = `${dataDir}/given-up-${former.slice(0, 8)}.jsonl`;
  await pollUntil(() => warnings.some((message) => message.includes(file)));
  const lines = (await readFile(file, 'utf8'))
    .trim()
    .split('\n')
    .map((line) => fromJson(line) as { type: string });
  expect(lines).toContainEqual(expect.objectContaining({ type: 'counter', name: 'builds', value: 10 }));
  expect(lines).toContainEqual(
    expect.objectContaining({ run: { id: 'parcel', workflow: 'ship', input: { order: 7 } } }),
  );
  await importData(joined, lines.filter(({ type }) => type !== 'counter') as never);
  expect(await joined.agents.host(cart).get('ada').add()).toBe(2);
  // Also as a validator, although it has the log of its former group.
  await first.coordination.validators.add(joined.id);
  await pollUntil(() => joined.status().coordination.replica !== undefined);
  await pollUntil(() => joined.coordination.validators.list().validators.length === 2);
  expect(await joined.coordination.counter('builds').add(1)).toBe(4);
});

test('a node that remembers a group whose validators are gone follows another one only when asked, at any member', async () => {
  const founder = { mesh: 'laptops', coordination: { validators: ['self' as const] } };
  const dataDir = await directory();
  const former = await node({ ...founder, dataDir: await directory() });
  const client = await beside([former], { mesh: 'laptops', dataDir });
  expect(await client.coordination.counter('builds').add(1)).toBe(1);
  await client.stop();
  await former.stop();

  const present = await node({ ...founder, dataDir: await directory() });
  const again = await beside([present], { mesh: 'laptops', dataDir });
  await failure(again.coordination.counter('builds').add(10), 'REJECTED');
  await failure(again.coordination.validators.follow(again.coordination.validators.list().group), 'NO_QUORUM');
  await present.coordination.validators.follow(present.coordination.validators.list().group);
  await pollUntil(() => again.status().coordination.rival === undefined);
  expect(await again.coordination.counter('builds').add(10)).toBe(10);
});

test('a node whose group gave way to one that has ended by now goes on with its own', async () => {
  const founder = { mesh: 'laptops', coordination: { validators: ['self' as const] } };
  const passing = await node({ ...founder, dataDir: await directory() });
  await passing.coordination.counter('builds').add(1);
  const dataDir = await directory();
  const own = await node({ ...founder, dataDir });
  await own.coordination.counter('builds').add(10);
  await beside([passing, own], { mesh: 'laptops' });
  await pollUntil(() => own.status().coordination.rival?.stands === true);
  await passing.stop();
  await own.stop();

  const again = await node({ mesh: 'laptops', dataDir });
  expect(await again.coordination.counter('builds').add(1)).toBe(11);
});

test('a node that has followed another group gets its own data back when it founds its group again', async () => {
  const founder = { mesh: 'laptops', coordination: { validators: ['self' as const] } };
  const dataDir = await directory();
  const own = await node({ ...founder, dataDir });
  await own.coordination.counter('builds').add(10);
  await own.stop();
  const other = await node({ ...founder, dataDir: await directory() });
  const following = await beside([other], { mesh: 'laptops', dataDir });
  await pollUntil(() => following.status().coordination.rival !== undefined);
  await following.coordination.validators.follow(other.coordination.validators.list().group);
  await pollUntil(() => other.status().coordination.rival === undefined);
  expect(await following.coordination.counter('builds').add(1)).toBe(1);
  await following.stop();
  await other.stop();

  const again = await node({ ...founder, dataDir });
  expect(await again.coordination.counter('builds').get()).toBe(10);
});

test('a group that has decided nothing gives way, although it is the older one', async () => {
  const founder = { mesh: 'laptops', coordination: { validators: ['self' as const] } };
  const dataDir = await directory();
  const blank = await node({ ...founder, dataDir });
  const client = await beside([blank], { mesh: 'laptops' });
  expect(await client.coordination.counter('builds').get()).toBe(0);
  await blank.stop();
  const used = await node({ ...founder, dataDir: await directory() });
  await used.coordination.counter('builds').add(98);

  const again = await beside([used, client], { mesh: 'laptops', dataDir });
  expect(await again.coordination.counter('builds').get()).toBe(98);
  await pollUntil(() => client.status().coordination.group === used.status().coordination.group);
  expect(await client.coordination.counter('builds').add(1)).toBe(99);
});
