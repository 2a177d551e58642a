/** Calls and messages that pile up at one agent. Where the kind is eager, they share commits. */
import assert from 'node:assert/strict';
import type { Move } from '../member.ts';
import { type Clauses, eventually } from '../scene.ts';

export const busy: Clauses = {
  async 'Waiting calls and messages keep their order, and one that throws or is cancelled affects no other'(scene) {
    const { stage, ada, bo, cy, interlude } = scene;
    const add = (amount: number, ...more: Move[]): Move => ['send', bo.id, [['add', amount], ...more]];
    const first = await bo.start(['wait']);
    await first.waitsFor('event');
    await bo.start(['add', 1]);
    const failing = await bo.start(['add', 100], ['send', cy.id, [['add', 100]]], ['fail', 'declined']);
    const cancelled = await bo.start(['add', 200]);
    await ada.act(add(2), add(3, ['send', cy.id, [['add', 3]]]), add(4, ['draw']), add(5), add(6));
    const asking = await ada.start(['flow.call', bo.id, [['total']]]);
    await cancelled.cancel();
    await interlude(bo);
    await first.go();
    assert.deepEqual(await asking.result(), [[21]]);
    await failing.ends('failed');
    assert.deepEqual((await bo.read()).added, [1, 2, 3, 4, 5, 6]);
    await eventually(stage, () => cy.total(), 3);
  },
};
