/** Locks, semaphores and barriers. */
import assert from 'node:assert/strict';
import type { Move } from '../member.ts';
import { type Clauses, eventually, type Stage } from '../scene.ts';

const arrivals = (stage: Stage, id: string, participants: readonly string[]): Promise<number> =>
  stage.ask(async (mesh) => {
    const barrier = await mesh.coordination.barrier({ id, participants });
    return (await barrier.status()).arrivedCount;
  });

export const turns: Clauses = {
  async 'A lock stays with its call, and passes on with a higher token'({ stage, name, ada, bo, interlude }) {
    const first = await ada.start(['lock', name, [['wait']]]);
    await first.waitsFor('event');
    const second = await bo.start(['lock', name, []]);
    await second.waitsFor('lock');
    await interlude(ada, bo);
    assert.equal((await stage.ask((mesh) => mesh.coordination.inspect(name)))?.free, 0);
    await second.waitsFor('lock');
    await first.go();
    const [earlier] = await first.result();
    const [later] = await second.result();
    assert(Number(earlier) < Number(later));
  },

  async 'A wait that times out or is cancelled takes no lock'({ stage, name, ada, bo, cy, interlude }) {
    const holder = await ada.start(['lock', name, [['wait']]]);
    await holder.waitsFor('event');
    const hasty = await bo.start(['try', [['lock', name, [], { timeoutMs: 200 }]]], ['wait']);
    const cancelled = await cy.start(['lock', name, []]);
    await hasty.waitsFor('event');
    await cancelled.waitsFor('lock');
    await interlude(ada, bo, cy);
    await cancelled.cancel();
    await holder.go();
    await eventually(stage, () => stage.ask((mesh) => mesh.coordination.inspect(name)), undefined);
    await hasty.go();
    assert.deepEqual(await hasty.result(), ['TIMED_OUT']);
  },

  async 'A semaphore admits several, and a call that fails or is cancelled frees its permit'(scene) {
    const { stage, name, ada, bo, cy, interlude } = scene;
    const hold: Move = ['semaphore', name, 2, [['wait'], ['fail', 'out of memory']]];
    const failing = await ada.start(hold);
    const cancelled = await bo.start(hold);
    await failing.waitsFor('event');
    await cancelled.waitsFor('event');
    const third = await cy.start(['semaphore', name, 2, []]);
    await interlude(ada, bo, cy);
    await third.waitsFor('lock');
    await cancelled.cancel();
    await third.ends('done');
    await failing.go();
    await failing.ends('failed');
    await eventually(stage, () => stage.ask((mesh) => mesh.coordination.inspect(name)), undefined);
  },

  async 'A barrier opens when all have arrived, and again for other participants'({ name, ada, bo, cy, interlude }) {
    const pair: Move = ['arrive', name, [ada.id, bo.id]];
    const trio: Move = ['arrive', name, [ada.id, bo.id, cy.id]];
    const early = await ada.start(pair);
    await early.waitsFor('barrier');
    await interlude(ada);
    assert.deepEqual(await bo.act(pair), [2]);
    assert.deepEqual(await early.result(), [2]);
    assert.deepEqual(await Promise.all([ada.act(trio), bo.act(trio), cy.act(trio)]), [[3], [3], [3]]);
  },

  async 'A cancelled call withdraws its arrival'({ stage, name, ada, bo, interlude }) {
    const pair = [ada.id, bo.id];
    const run = await ada.start(['arrive', name, pair]);
    await eventually(stage, () => arrivals(stage, name, pair), 1);
    await interlude(ada);
    await run.cancel();
    await eventually(stage, () => arrivals(stage, name, pair), 0);
    assert.deepEqual(await bo.act(['try', [['arrive', name, pair, { timeoutMs: 200 }]]]), ['TIMED_OUT']);
  },

  async "A call can use `scope: 'home'`"({ stage, name, ada, interlude }) {
    const terms = { scope: 'zone' } as const;
    await ada.act(['join', name]);
    const run = await ada.start(
      ['lock', name, [['wait']], terms],
      ['arrive', name, [ada.id], terms],
      ['propose', 'unanimous', { [ada.id]: [['say', true]] }, terms],
      ['auction', 'sealedBidFirstPrice', { [ada.id]: [['say', 5]] }, terms],
      ['find', name, terms],
    );
    await run.waitsFor('event');
    await interlude(ada);
    assert.equal(await stage.ask((mesh) => mesh.coordination.inspect(name)), undefined);
    await run.go();
    assert.deepEqual((await run.result()).slice(1), [1, 'accepted', { winner: ada.id, price: 5 }, [ada.id]]);
  },
};
