/** The pause of one agent. All scenes share their kind, so `test/simulation/agents/pauses.test.ts` pauses kinds. */
import assert from 'node:assert/strict';
import type { Clauses } from '../scene.ts';

export const pauses: Clauses = {
  async 'A paused agent stores its calls, answers queries, and goes on in order'({ stage, ada, cy, interlude }) {
    await ada.act(['add', 1]);
    await stage.ask((mesh) => mesh.agents.pause({ id: ada.id }));
    const cancelled = await ada.start(['add', 9]);
    const first = await ada.start(['add', 2]);
    await cy.act(['send', ada.id, [['add', 3]]]);
    await cancelled.cancel();
    await interlude(ada);
    await first.waitsFor('paused');
    assert.equal(await ada.total(), 1);
    await stage.ask((mesh) => mesh.agents.unpause({ id: ada.id }));
    await cy.act(['flow.call', ada.id, [['add', 4]]]);
    assert.deepEqual((await ada.read()).added, [1, 2, 3, 4]);
  },

  async 'The child of a paused agent stops before its next step'({ stage, ada, interlude }) {
    const run = await ada.start(['child', 'chore', [['wait'], ['draw']]]);
    const child = await run.child();
    await child.waitsFor('event');
    await stage.ask((mesh) => mesh.agents.pause({ id: ada.id }));
    await child.go();
    await interlude(ada);
    await child.waitsFor('paused');
    assert.equal((await child.ask((handle) => handle.steps())).length, 1);
    await stage.ask((mesh) => mesh.agents.unpause({ id: ada.id }));
    await run.ends('done');
  },
};
