/** Conformance suite for `Barriers`. */
import assert from 'node:assert/strict';
import type { Barrier, BarrierOptions, Barriers } from '../protocols/coordination/primitives/barrier/barrier.ts';
import { eventually, failure, generousMs, type MeshSubject, suite, three } from './suite.ts';

/** A node under test. It must have no registered agents. */
export interface BarrierNode {
  readonly coordination: Barriers;
  readonly zone: string;
}

/** Returns the barrier as three participants see it, spread over the nodes. */
async function meet(
  subject: MeshSubject<BarrierNode>,
  options: Omit<BarrierOptions, 'id'>,
): Promise<[Barrier, Barrier, Barrier]> {
  const [one, two, other] = three(subject).map(({ coordination }) => coordination.barrier({ id: 'b', ...options }));
  return Promise.all([one, two, other] as [Promise<Barrier>, Promise<Barrier>, Promise<Barrier>]);
}

const come = (barrier: Barrier, as: string, signal?: AbortSignal): ReturnType<Barrier['arrive']> =>
  barrier.arrive({ as, timeoutMs: generousMs, ...(signal && { signal }) });

const haveCome = (barrier: Barrier, count: number): Promise<void> =>
  eventually(`${count} have come`, async () => (await barrier.status()).arrivedCount === count);

export const barrierConformance = suite<MeshSubject<BarrierNode>>({
  'no participant passes before all have arrived, and all get the same result': async (subject) => {
    const [a, b, c] = await meet(subject, { participants: ['a', 'b', 'c'] });
    let token = 0;
    for (let generation = 1; generation <= 3; generation++) {
      let passed = false;
      const early = [come(a, 'a'), come(b, 'b')];
      void Promise.race(early).then(() => {
        passed = true;
      });
      await haveCome(c, 2);
      assert.equal(passed, false);
      assert.deepEqual((await c.status()).missing, ['c']);
      const last = await come(c, 'c');
      for (const passage of await Promise.all(early)) assert.deepEqual(passage, last);
      assert.deepEqual([last.generation, last.arrived], [generation, 3]);
      assert.ok(last.token > token);
      token = last.token;
    }
  },

  'a counting barrier accepts any name, and cannot name missing participants': async (subject) => {
    const [a, b, c] = await meet(subject, { participants: 3 });
    const early = come(a, 'x');
    await haveCome(a, 1);
    const { arrived, missing, missingUnnamed } = await b.status();
    assert.deepEqual([arrived, missing, missingUnnamed], [['x'], [], 2]);
    for (const passage of await Promise.all([come(b, 'y'), come(c, 'z')])) assert.deepEqual(passage, await early);
  },

  'a per-zone barrier opens with both the flat and the hierarchical strategy': async ({ nodes }) => {
    const perZone: Record<string, number> = {};
    for (const { zone } of nodes) perZone[zone] = (perZone[zone] ?? 0) + 2;
    for (const strategy of ['flat', 'hierarchical'] as const) {
      const arrivals = nodes.flatMap(({ coordination }, index) =>
        ['x', 'y'].map(async (name) =>
          come(await coordination.barrier({ id: strategy, perZone, strategy }), `${name}${index}`),
        ),
      );
      const passages = await Promise.all(arrivals);
      for (const passage of passages) assert.deepEqual(passage, passages[0]);
      assert.equal(passages[0]?.arrived, 2 * nodes.length);
    }
  },

  'a deadline breaks the generation for all, and the next generation is unaffected': async (subject) => {
    const [a, b, c] = await meet(subject, { participants: ['a', 'b', 'c'], deadlineMs: 1_500 });
    const broken = { reason: 'deadline', missing: ['c'] };
    const early = [come(a, 'a'), come(b, 'b')].map((each) => failure('BARRIER_BROKEN', each, broken));
    const [first, second] = await Promise.all(early);
    assert.deepEqual(first?.data, second?.data);
    const all = await Promise.all([come(a, 'a'), come(b, 'b'), come(c, 'c')]);
    for (const { generation } of all) assert.equal(generation, 2);
  },

  "with onLost 'proceed', participants that arrived by the deadline pass": async (subject) => {
    const [a, b] = await meet(subject, { participants: 3, onLost: 'proceed', minimum: 2, deadlineMs: 1_500 });
    const [first, second] = await Promise.all([come(a, 'a'), come(b, 'b')]);
    assert.deepEqual(first, second);
    assert.deepEqual([first.arrived, first.missingUnnamed], [2, 1]);
  },

  'a timeout or abort withdraws the arrival, and the participant can arrive again': async (subject) => {
    const [a, b, c] = await meet(subject, { participants: 2 });
    await failure('TIMED_OUT', () => a.arrive({ as: 'a', timeoutMs: 200 }));
    const abort = new AbortController();
    const aborted = come(b, 'b', abort.signal);
    await haveCome(c, 1);
    abort.abort(new Error('enough'));
    await assert.rejects(aborted, /enough/);
    await haveCome(c, 0);
    const [first, second] = await Promise.all([come(a, 'a'), come(b, 'b')]);
    assert.deepEqual(first, second);
    assert.equal(first.generation, 1);
  },

  'unknown or duplicate participants, and conflicting or invalid terms, are rejected': async (subject) => {
    const [a] = await meet(subject, { participants: ['a', 'b'] });
    await failure('NOT_PERMITTED', () => a.arrive({ as: 'stranger' }));
    await failure('INVALID_ARGUMENT', () => a.arrive());
    const abort = new AbortController();
    const waiting = come(a, 'a', abort.signal);
    await failure('INVALID_ARGUMENT', () => a.arrive({ as: 'a' }));
    abort.abort();
    await assert.rejects(waiting);
    const [{ coordination }] = subject.nodes;
    const { data } = await failure('ALREADY_EXISTS', () => coordination.barrier({ id: 'b', participants: 2 }));
    assert.ok('existing' in data && 'wanted' in data);
    for (const terms of [
      {},
      { participants: 2, perZone: { z: 2 } },
      { participants: 0 },
      { id: '', participants: 2 },
    ]) {
      await failure('INVALID_ARGUMENT', () => coordination.barrier({ id: 'c', ...terms }));
    }
  },
});
