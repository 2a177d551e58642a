import { describe, expect, it, vi } from 'vitest';
import * as Y from 'yjs';
import { createMesh, type Mesh, type SharedDocument } from '../../../src/index.ts';
import { simulateMesh } from '../../../src/testing.ts';

const textOf = (doc: Y.Doc) => doc.getText('body').toString();
const append = (doc: Y.Doc, text: string) => doc.getText('body').insert(doc.getText('body').length, text);
const usersOf = (doc: SharedDocument) =>
  [...doc.awareness.getStates().values()].flatMap((state) => state['user'] ?? []).sort();
const troubleOf = (mesh: Mesh) => mesh.health().findings.find(({ check }) => check === 'documents');
const quiet = () => ({ debug: vi.fn(), info: vi.fn(), warn: vi.fn(), error: vi.fn() });
const megabytes = (count: number, letter = 'x') => letter.repeat(count * 2 ** 20);

describe('documents in one process', () => {
  it('gives each opener a plain Y.Doc of its own, and keeps the content after all have closed', async () => {
    await using mesh = await createMesh();
    const [one, two] = await Promise.all([mesh.documents.open('plan'), mesh.documents.open('plan')]);
    expect(one.constructor).toBe(Y.Doc);
    expect([one.isSynced, one.isLoaded, one.name]).toEqual([true, true, 'plan']);
    append(one, 'Ship');
    one.awareness.setLocalStateField('user', 'ada');
    await one.saved();
    await two.synced();
    expect([textOf(two), usersOf(two)]).toEqual(['Ship', ['ada']]);
    await one.close();
    await one.close();
    expect([one.isDestroyed, usersOf(two)]).toEqual([true, []]);
    append(two, ' it');
    two.destroy();
    await using again = await mesh.documents.open('plan');
    expect(textOf(again)).toBe('Ship it');
  });

  it('takes any text as a name, lists documents, and forgets a closed one', async () => {
    await using mesh = await createMesh();
    const names = ['..', '../x', 'Plan', 'plan', 'a/b', '\0', '\ufeffé', '__proto__', '🙂'.repeat(64)];
    for (const name of names) {
      await using doc = await mesh.documents.open(name);
      append(doc, name);
    }
    for (const name of names) expect(textOf(await mesh.documents.open(name))).toBe(name);
    expect(await mesh.documents.list()).toEqual(
      names.toSorted().map((name) => ({ name, here: 'open', holders: [mesh.id] })),
    );
    await expect(mesh.documents.forget('plan')).rejects.toMatchObject({ code: 'CONFLICT' });
    const doc = await mesh.documents.open('old');
    append(doc, 'gone');
    await doc.close();
    const [first, second, again] = await Promise.all([
      mesh.documents.forget('old'),
      mesh.documents.forget('old'),
      mesh.documents.open('old'),
    ]);
    expect([first, second, textOf(again)]).toEqual([true, false, '']);
    for (const name of ['', 'x'.repeat(257), '\ud800', 7]) {
      await expect(mesh.documents.open(name as string)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
    }
    await expect(mesh.documents.open('x', { waitMS: 1 } as never)).rejects.toThrow("'waitMs'");
  });

  it('goes on after a listener has thrown', async () => {
    const logger = quiet();
    await using mesh = await createMesh({ logger });
    const [one, two] = [await mesh.documents.open('plan'), await mesh.documents.open('plan')];
    const fault = () => {
      throw new Error('my fault');
    };
    one.on('update', fault);
    two.getText('body').observe(fault);
    for (const letter of 'ab') {
      append(one, letter);
      await one.synced();
    }
    expect(textOf(two)).toBe('ab');
    expect(JSON.stringify(logger.error.mock.calls)).toContain('my fault');
  });

  it('reports an edit beyond the size limit, and takes the edits once they fit', { tags: ['large'] }, async () => {
    const logger = quiet();
    await using mesh = await createMesh({ logger });
    const [one, two] = [await mesh.documents.open('plan'), await mesh.documents.open('plan')];
    append(one, `kept${megabytes(65)}`);
    await expect(one.saved()).rejects.toMatchObject({ code: 'PAYLOAD_TOO_LARGE' });
    expect(logger.error).toHaveBeenCalledOnce();
    expect(troubleOf(mesh)?.advice).toContain("'plan' are neither saved nor shared");
    one.getText('body').delete(4, 65 * 2 ** 20);
    await one.synced();
    expect(textOf(two)).toBe('kept');
  });

  it('reports an awareness state that cannot be shared', async () => {
    await using mesh = await createMesh({ logger: quiet() });
    const doc = await mesh.documents.open('plan');
    doc.awareness.setLocalStateField('photo', 'x'.repeat(40_000));
    await doc.saved();
    expect(troubleOf(mesh)).toMatchObject({ level: 'warn', advice: expect.stringContaining('awareness state') });
  });

  it('does not pass off an edit after the close as saved', async () => {
    const logger = quiet();
    await using mesh = await createMesh({ logger });
    const doc = await mesh.documents.open('plan');
    await doc.close();
    append(doc, 'late');
    for (const wait of [doc.saved, doc.synced]) await expect(wait()).rejects.toMatchObject({ code: 'STOPPED' });
    expect(logger.warn.mock.calls[0]?.[0]).toContain('edited after it was closed');
  });

  it('warns that a subdocument is not kept', async () => {
    const logger = { debug: vi.fn(), info: vi.fn(), warn: vi.fn(), error: vi.fn() };
    await using mesh = await createMesh({ logger });
    (await mesh.documents.open('notebook')).getMap('pages').set('first', new Y.Doc());
    expect(logger.warn.mock.calls[0]?.[0]).toContain("'notebook' was given a subdocument");
  });

  it('closes its documents, and their timers, when the mesh stops', async () => {
    const timers = () => process.getActiveResourcesInfo().filter((kind) => kind === 'Timeout').length;
    const mesh = await createMesh();
    const doc = await mesh.documents.open('plan');
    const running = timers();
    const late = mesh.documents.open('late').catch((error) => error.code);
    await mesh.stop();
    expect(doc.isDestroyed).toBe(true);
    expect(timers()).toBeLessThanOrEqual(running - 2); // The mesh's own, and that of y-protocols.
    expect(await late).toSatisfy((result: string | Y.Doc) => result === 'STOPPED' || (result as Y.Doc).isDestroyed);
    await expect(mesh.documents.open('plan')).rejects.toMatchObject({ code: 'STOPPED' });
  });
});

describe('documents in a mesh', () => {
  it('opens with what another node wrote a moment ago, and then follows it', async () => {
    await using mesh = await simulateMesh({ nodes: 3, seed: 1 });
    const [a, b, c] = mesh.nodes;
    const here = await a.documents.open('plan');
    append(here, 'Ship');
    const there = await b.documents.open('plan');
    expect([textOf(there), there.isSynced]).toEqual(['Ship', true]);
    append(there, ' it');
    await there.synced();
    expect(textOf(here)).toBe('Ship it');
    await mesh.advance(100);
    expect(await c.documents.list()).toEqual([{ name: 'plan', here: undefined, holders: [a.id, b.id].sort() }]);
  });

  it('serves a closed copy after a restart of every node', async () => {
    await using mesh = await simulateMesh({ nodes: 3, seed: 2 });
    const doc = await mesh.nodes[0].documents.open('plan');
    append(doc, 'Ship');
    await doc.saved();
    for (const node of mesh.nodes) mesh.crash(node);
    for (const node of mesh.nodes) await mesh.restart(node);
    expect(textOf(await mesh.nodes[2].documents.open('plan'))).toBe('Ship');
    expect(await mesh.nodes[0].documents.list()).toMatchObject([{ here: 'stored' }]);
  });

  it('opens at once offline, and delivers what was written there after it is closed', async () => {
    await using mesh = await simulateMesh({ nodes: 3, seed: 3 });
    const [a, , c] = mesh.nodes;
    const here = await a.documents.open('plan');
    mesh.partition([c]);
    await mesh.advance(30_000);
    const began = mesh.now;
    const there = await c.documents.open('plan');
    expect(mesh.now - began).toBeLessThan(10);
    append(there, 'offline');
    await there.close();
    mesh.heal();
    await mesh.advance(30_000);
    expect(textOf(here)).toBe('offline');
  });

  it('waits no longer than waitMs for a holder that hangs', async () => {
    await using mesh = await simulateMesh({ nodes: 2, seed: 4 });
    const [a, b] = mesh.nodes;
    append(await a.documents.open('plan'), 'Ship');
    await mesh.advance(100);
    mesh.pause(a);
    const doc = await b.documents.open('plan', { waitMs: 200 });
    expect([doc.isSynced, textOf(doc)]).toEqual([false, '']);
    await expect(doc.synced({ timeoutMs: 100 })).rejects.toMatchObject({ code: 'TIMED_OUT' });
    mesh.resume(a);
    await doc.whenSynced;
    expect(textOf(doc)).toBe('Ship');
  });

  it('says so if a live holder cannot be reached, but not while it is offline', async () => {
    await using mesh = await simulateMesh({ nodes: 4, seed: 10 });
    const [a, b] = mesh.nodes;
    for (const node of [a, b]) await node.documents.open('plan');
    mesh.partition([a], [b]);
    await mesh.advance(60_000);
    expect(troubleOf(a)?.advice).toContain('alive but cannot be reached');
    mesh.partition([b]);
    await mesh.advance(30_000);
    expect(troubleOf(a)).toBeUndefined();
  });

  it('shows awareness states while their nodes are there', async () => {
    await using mesh = await simulateMesh({ nodes: 4, seed: 5 });
    const docs = await Promise.all(mesh.nodes.map((node) => node.documents.open('plan')));
    for (const [index, doc] of docs.entries()) doc.awareness.setLocalStateField('user', index);
    const first = docs[0] as SharedDocument;
    await mesh.advance(100_000);
    expect(usersOf(first)).toEqual([0, 1, 2, 3]);
    await docs[1]?.close();
    mesh.crash(mesh.nodes[2]);
    mesh.partition([mesh.nodes[3]]);
    await mesh.advance(12_000);
    expect(usersOf(first)).toEqual([0]);
    mesh.heal();
    await mesh.advance(12_000);
    expect(usersOf(first)).toEqual([0, 3]);
  });

  it('merges a burst, and lets a small edit pass a large one', async () => {
    await using mesh = await simulateMesh({ nodes: 2, seed: 6 });
    const [a, b] = mesh.nodes;
    const open = (name: string) => Promise.all([a.documents.open(name), b.documents.open(name)]);
    const [[large, largeThere], [small, smallThere]] = [await open('large'), await open('small')];
    await mesh.advance(1_000);
    const sent = () => a.status().traffic.bytesSent;
    let before = sent();
    for (let edit = 0; edit < 5_000; edit++) append(small, 'x');
    await small.synced();
    expect(textOf(smallThere).length).toBe(5_000);
    expect(sent() - before).toBeLessThan(10_000);
    before = sent();
    append(large, megabytes(8));
    while (sent() - before < 2 ** 20) await mesh.advance(1);
    append(small, '!');
    append(large, '!');
    await new Promise((resolve) => smallThere.once('update', resolve));
    expect(textOf(largeThere)).toBe('');
    await large.synced();
    expect(textOf(largeThere) === `${megabytes(8)}!`).toBe(true);
  });

  it('keeps little for a reader that hangs, and catches it up afterwards', async () => {
    await using mesh = await simulateMesh({ nodes: 2, seed: 7 });
    const [a, b] = mesh.nodes;
    const [here, there] = [await a.documents.open('board'), await b.documents.open('board')];
    await mesh.advance(1_000);
    mesh.pause(b);
    const before = a.status().traffic.bytesSent;
    for (let edit = 0; edit < 200; edit++) {
      here.getMap('cells').set('one', `${edit}${'x'.repeat(50_000)}`);
      await mesh.advance(1);
    }
    mesh.resume(b);
    await there.synced();
    expect(there.getMap('cells').get('one')).toMatch(/^199x/);
    expect(a.status().traffic.bytesSent - before).toBeLessThan(2 * 2 ** 20);
  });

  it('serves many closed documents at once', async () => {
    await using mesh = await simulateMesh({ nodes: 2, seed: 8 });
    const [a, b] = mesh.nodes;
    const names = Array.from({ length: 200 }, (_, index) => `note ${index}`);
    await Promise.all(
      names.map(async (name) => {
        await using doc = await a.documents.open(name);
        append(doc, name);
      }),
    );
    expect((await Promise.all(names.map((name) => b.documents.open(name)))).map(textOf)).toEqual(names);
  });

  it('finds the holders in other zones from a hybrid device', async () => {
    await using mesh = await simulateMesh({ nodes: [{}, {}, { mode: 'hybrid', zone: 'shop' }] });
    const [office, , till] = mesh.nodes;
    const here = await office.documents.open('plan');
    append(here, 'Ship');
    const there = await till.documents.open('plan');
    expect(textOf(there)).toBe('Ship');
    await mesh.advance(20_000);
    append(there, ' it');
    await there.synced();
    expect(textOf(here)).toBe('Ship it');
  });

  it('reports two halves that are too large together, until one shrinks', { tags: ['large'] }, async () => {
    await using mesh = await simulateMesh({ nodes: 2, seed: 9 });
    const [a, b] = mesh.nodes;
    const [here, there] = [await a.documents.open('plan'), await b.documents.open('plan')];
    await mesh.advance(1_000);
    append(here, megabytes(33, 'a'));
    append(there, megabytes(33, 'b'));
    await expect(here.synced()).rejects.toMatchObject({ code: 'PAYLOAD_TOO_LARGE' });
    await mesh.advance(500);
    for (const node of [a, b]) expect(troubleOf(node)?.advice).toContain('too large');
    for (const doc of [here, there]) doc.getText('body').delete(1, 33 * 2 ** 20 - 1);
    await mesh.advance(20_000);
    expect([...textOf(here)].sort()).toEqual(['a', 'b']);
    expect([troubleOf(a), troubleOf(b), textOf(there)]).toEqual([undefined, undefined, textOf(here)]);
  });
});
