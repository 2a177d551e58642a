import assert from 'node:assert/strict';
import { type Clauses, eventually } from '../scene.ts';

export const search: Clauses = {
  async 'A search finds agents by what they have committed'({ stage, name, ada, bo, cy, interlude }) {
    await ada.act(['join', name]);
    await bo.act(['join', name]);
    const joining = await cy.start(['join', name], ['wait']);
    await joining.waitsFor('event');
    await interlude(ada, bo, cy);
    assert.deepEqual(await ada.act(['find', name]), [[ada.id, bo.id].sort()]);
    await bo.act(['join', 'another']);
    await joining.go();
    const found = async (): Promise<string[]> => {
      const { agents } = await stage.ask((mesh) => mesh.agents.find({ custom: { team: name } }));
      return agents.map(({ id }) => id);
    };
    await eventually(stage, found, [ada.id, cy.id].sort());
  },

  async 'A replay finds the same agents'({ name, ada, bo, cy, interlude }) {
    await bo.act(['join', name]);
    const run = await ada.start(['find', name], ['wait']);
    await run.waitsFor('event');
    await cy.act(['join', name]);
    await interlude(ada);
    await run.go();
    assert.deepEqual(await run.result(), [[bo.id]]);
  },

  async 'Any member can inspect an agent'({ stage, ada, interlude }) {
    await ada.act(['add', 3]);
    await interlude(ada);
    const details = await (stage.askStranger ?? stage.ask)((mesh) => mesh.agents.inspect(ada.id));
    assert.deepEqual([details?.state, details?.lists], [{ total: 3, team: '', lines: [] }, { added: 1 }]);
  },
};
