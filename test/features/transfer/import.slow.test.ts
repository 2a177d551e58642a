/** What an import does to a running mesh. The contract has undelete and rewind in every kind of home. */
import * as fc from 'fast-check';
import { expect, it, onTestFinished } from 'vitest';
import { importData } from '../../../src/admin.ts';
import { writeWithHints } from '../../../src/control/json-form.ts';
import { createMesh, type Mesh } from '../../../src/index.ts';
import { simulateMesh } from '../../../src/testing.ts';
import { seeds } from '../../simulation/seeds.ts';
import { usersValue } from '../../values.ts';
import { append, cart, cartLine, cartWith, exported } from './shop.ts';

async function shop(kind = cart, seed = 1) {
  const sim = await simulateMesh({ nodes: 3, validators: 1, seed });
  onTestFinished(() => sim.stop());
  const [mesh, host, other] = sim.nodes;
  host.agents.host(kind);
  await sim.advance(2_000);
  return { sim, mesh, host, other, ada: mesh.agents.get(kind, 'ada') };
}

it.each(seeds(3))('brings all data into a new mesh without hosts, seed %i', async (seed) => {
  await using from = await createMesh({ logLevel: 'silent' });
  await using to = await createMesh({ logLevel: 'silent' });
  from.agents.host(cart);
  const long = ['a', 'b', 'c'].map((letter) => letter.repeat(400_000));
  for (const [at, value] of (await fc.sample(usersValue, { seed, numRuns: 30 })).entries()) {
    await from.agents.get(cart, `k${at % 7}`).add(value);
    await from.coordination.map('notes').set(`k${at}`, [value]);
  }
  await from.agents.get(cart, 'k0').add({ cleared: undefined, gaps: [undefined, new Map([[1, undefined]])] });
  for (const value of long) await from.agents.get(cart, 'long').add(value);
  await from.agents.get(cart, 'k1').remind(1e9);
  await from.coordination.counter('sold').add(-seed);
  await from.coordination.sequence('invoices').next();
  await append(from, 'cart/k1/plan', 'Zoë 🐛');
  const lines = await exported(from);
  expect(lines.map(({ type }) => type)).toContain('items');
  const dataOf = async (mesh: Mesh) =>
    (await exported(mesh))
      .filter((line) => 'revision' in line)
      .map((line) => ({ ...line, at: 0, savedAt: 0, revision: 0, undefinedAt: 0 }));

  expect(await importData(to, lines, { dryRun: true })).toMatchObject({ created: 41, problems: [] });
  expect(await dataOf(to)).toEqual([]);
  expect(await importData(to, lines.map(writeWithHints))).toMatchObject({ created: 41, problems: [] });
  expect(await dataOf(to)).toEqual(await dataOf(from));
  for (const mesh of [from, to]) expect(await importData(mesh, lines)).toMatchObject({ unchanged: 41, problems: [] });
  to.agents.host(cart);
  expect(await to.agents.get(cart, 'long').read()).toEqual({ count: 3, added: long });
});

it('replaces only the exported revision, and with force rewinds all but sequences', async () => {
  const { mesh, host, ada } = await shop();
  const { coordination } = mesh;
  const work = async (text: string) => {
    await coordination.map('notes').set('one', text);
    await coordination.counter('sold').add(1);
    await coordination.sequence('invoices').next();
    await append(host, 'plan', text);
  };
  await ada.add('a');
  await work('a');
  const lines = await exported(mesh);
  await ada.remind(1e9);
  await work('b');
  for (const dryRun of [true, false]) {
    const { problems } = await importData(mesh, lines, { dryRun });
    expect(problems.map(({ name, reason }) => `${name} ${reason}`).sort()).toEqual(
      ['cart/ada', 'notes/one', 'plan', 'sold'].map((name) => `${name} changed`),
    );
  }
  await host.documents.open('plan');
  expect(await importData(mesh, lines, { force: true })).toMatchObject({ replaced: 4, problems: [] });
  expect(await importData(mesh, lines)).toMatchObject({ unchanged: 5 });
  expect(await append(host, 'plan', '!')).toBe('a!');
  expect(await coordination.sequence('invoices').next()).toBe(3);
});

it('waits for an action, and then finds what that has changed', async () => {
  const { mesh, ada } = await shop();
  await ada.add('a');
  const edited = (await exported(mesh)).map((line) => (line.type === 'agent' ? { ...line, lists: [] } : line));
  await ada.addSlowly.start(2_000);
  expect((await importData(mesh, edited)).problems).toMatchObject([{ reason: 'changed' }]);
  await ada.addSlowly.start(2_000);
  expect(await importData(mesh, [cartLine('ada', [])])).toMatchObject({ replaced: 1 });
  const { id } = await ada.addSlowly.start(60_000);
  const { problems } = await importData(mesh, [cartLine('ada', ['x'])]);
  expect(problems).toMatchObject([{ reason: 'busy', message: expect.stringContaining(id) }]);
});

it('replaces a paused agent, whose waiting calls then see the new state', async () => {
  const { sim, mesh, ada } = await shop();
  await ada.add('a');
  await mesh.agents.pause({ kind: 'cart' });
  const waiting = await ada.add.start('b');
  expect(await importData(mesh, [cartLine('ada', ['x', 'y'])])).toMatchObject({ replaced: 1, problems: [] });
  await sim.advance(2_000);
  expect((await ada.read()).count).toBe(2);
  await mesh.agents.unpause({ kind: 'cart' });
  expect(await waiting.result()).toBe(3);
});

it('undeletes, tells watchers, and rings an overdue alarm once', async () => {
  const { sim, mesh, ada } = await shop(cartWith({}));
  await ada.add('a');
  await ada.remind(5_000);
  const lines = await exported(mesh);
  await mesh.agents.delete(ada.id);
  const views = mesh.agents.watch(ada.id)[Symbol.asyncIterator]();
  expect((await views.next()).value).toBe(0);
  await sim.advance(10_000);
  expect(await importData(mesh, lines)).toMatchObject({ created: 1, overdueAlarms: 1 });
  expect((await views.next()).value).toBeGreaterThan(0);
  await sim.advance(5_000);
  expect(await importData(mesh, lines)).toMatchObject({ repeated: 1, overdueAlarms: 0, failed: 0 });
  await sim.advance(5_000);
  expect(await ada.read()).toEqual({ count: 2, added: ['a', 'rung'] });
});

it('has an older state migrated', async () => {
  const migrate = ({ dozens }: { dozens: number }) => ({ count: 12 * dozens });
  const { mesh, ada } = await shop(cartWith({ stateVersion: 2, migrate }));
  await importData(mesh, [{ ...cartLine('ada', []), stateVersion: 1, state: { dozens: 2 } }]);
  expect(await ada.add('a')).toBe(25);
});

it('names a supervised agent while it runs, and its eventual saves do not come back', async () => {
  const { sim, mesh, host } = await shop();
  host.agents.define('tally', ({ state, save }) => ({ read: () => state, save: (next: string[]) => save(next) }), {
    merge: (own: string[] | undefined, others: string[]) => [...own!, ...others],
  });
  await host.agents.start('tally', { id: 'one' });
  await mesh.call('one', ['old'], { method: 'save' });
  await sim.advance(1_000);
  const lines = [{ type: 'agent', id: 'one', kind: 'tally', state: ['new'] }];
  expect((await importData(mesh, lines)).problems).toMatchObject([{ reason: 'busy' }]);
  await mesh.agents.stop('one');
  expect((await importData(mesh, lines)).problems).toEqual([]);
  await mesh.agents.start('tally', { id: 'one' });
  expect(await mesh.call('one', undefined, { method: 'read' })).toEqual(['new']);
});

// The other rows of an erasure expire after an hour.
it.each([
  ['ada', 3_700_000],
  ['https://id.example/ada', 1_000],
])('does not revive %s, but keeps her data since she came back', async (user, laterMs) => {
  await using sim = await simulateMesh({ nodes: 1 });
  const [mesh] = sim.nodes;
  mesh.agents.host(cart);
  const own = mesh.agents.get(cart, user);
  await own.add('secret');
  await mesh.coordination.map('profiles').set(encodeURIComponent(user), 'secret');
  await append(mesh, `diaries/${user}/1`, 'secret');
  const shared = { ...cartLine('team', []), subject: user, alarms: [{ name: 'add', everyMs: 1e9, subject: user }] };
  const before = [...(await exported(mesh)), shared];
  // The erasure finds nothing, and must count all the same.
  await mesh.agents.delete(own.id);
  await mesh.coordination.map('profiles').delete(encodeURIComponent(user));
  await mesh.documents.delete(`diaries/${user}/1`);
  await mesh.access.erase(user);
  await sim.advance(laterMs);
  expect(await importData(mesh, before, { force: true })).toMatchObject({ erased: 3, created: 1, failed: 0 });
  expect(JSON.stringify(await exported(mesh))).not.toMatch(/secret|\bada\b|everyMs/);

  await own.add('back');
  const after = await exported(mesh);
  await mesh.agents.delete(own.id);
  expect(await importData(mesh, [...after, ...before])).toMatchObject({ erased: 3, created: 1, failed: 0 });
  expect((await own.read()).added).toEqual(['back']);
  const namesakes = [{ ...cartLine(`${user}/1`, []), subject: 'bo' }, cartLine(`${user}/2`, [])];
  expect(await importData(mesh, namesakes)).toMatchObject({ created: 1, problems: [{ line: 2, reason: 'erased' }] });
});

it('writes into the home of each name, once the kind has a home', async () => {
  await using sim = await simulateMesh({ nodes: [{}, { home: 'east' }], validators: 1 });
  const [mesh, east] = sim.nodes;
  await sim.advance(8_000);
  const lines = [
    { ...cartLine('east/ada', ['a']), home: 'east' },
    { type: 'entry', map: 'zone/east/stock', key: 'tea', value: 3 },
  ];
  expect(await importData(mesh, lines)).toMatchObject({ created: 1, problems: [{ line: 1, reason: 'refused' }] });
  const kind = cartWith({ home: 'byKey' });
  east.agents.host(kind);
  await sim.advance(8_000);
  expect(await importData(mesh, lines)).toMatchObject({ created: 1, unchanged: 1 });
  expect(await east.agents.get(kind, 'east/ada').add('b')).toBe(2);
  expect(await east.coordination.map('stock', { scope: 'home' }).get('tea')).toMatchObject({ value: 3 });
});

it.each(seeds(5))('shows callers a whole agent while importers and hosts crash, seed %i', async (seed) => {
  const { sim, mesh, ada } = await shop(cart, seed);
  const torn: unknown[] = [];
  let isOver = false;
  const keepCalling = async (): Promise<void> => {
    for (let turn = 0; !isOver; turn++) {
      if (turn % 10 === 0) await ada.add('call', { timeoutMs: 60_000 });
      const [read] = await Promise.allSettled([ada.read()]);
      if (read.status === 'fulfilled' && read.value.count !== read.value.added.length) torn.push(read.value);
      await sim.advance(5);
    }
  };
  const calling = keepCalling();
  let interrupted = 0;
  for (const [round, delayMs] of (await fc.sample(fc.nat(40), { seed, numRuns: 6 })).entries()) {
    const lines = [cartLine('ada', Array(round + 1).fill(round))];
    const stopping = new AbortController();
    const first = Promise.allSettled([importData(sim.nodes[2], lines, { signal: stopping.signal })]);
    await sim.advance(delayMs);
    const victim = sim.nodes[1 + (round % 2)] as Mesh;
    sim.crash(victim);
    stopping.abort();
    const restarted = await sim.restart(victim);
    if (round % 2 === 0) restarted.agents.host(cart);
    interrupted += Number((await first)[0].status === 'rejected');
    expect((await importData(mesh, lines, { waitMs: 30_000 })).problems).toEqual([]);
    expect((await ada.read()).added.filter((item) => item !== 'call')).toEqual(lines[0]?.lists[0]?.items);
  }
  isOver = true;
  await calling;
  expect(torn).toEqual([]);
  expect(interrupted).toBeGreaterThan(0);
});
