import assert from 'node:assert/strict';
import { dayMs } from '../member.ts';
import { type Clauses, eventually } from '../scene.ts';

export const deletion: Clauses = {
  async 'Deleting an agent removes its state, lists, calls, alarms, streams and metadata'(scene) {
    const { stage, name, ada, bo, interlude } = scene;
    const hasNews = async (): Promise<boolean> =>
      (await stage.ask((mesh) => mesh.streams.get(`${ada.id}/news`).info())) !== undefined;
    await ada.act(['add', 1], ['join', name], ['announce', 'hello'], ['alarm', 'remind', { delayMs: 300 * dayMs }, []]);
    await interlude(ada);
    assert.equal(await hasNews(), true);
    await ada.delete();
    assert.equal(await hasNews(), false);
    assert.deepEqual(await stage.ask((mesh) => mesh.workflows.list({ agent: ada.id })), []);
    assert.deepEqual(await bo.act(['find', name]), [[]]);
    assert.deepEqual(await ada.read(), { total: 0, added: [], alarms: [] });
  },

  async 'Deleting an agent frees the locks of its call and its child, and withdraws their proposal'(scene) {
    const { stage, name, ada, bo, cy, interlude } = scene;
    const inner = `${name}-inner`;
    const vote = ['propose', 'unanimous', { [bo.id]: [['wait']] }] as const;
    await ada.start(['lock', name, [['child', 'chore', [['lock', inner, [vote]]]]]]);
    const voting = await bo.invitation();
    const next = await cy.start(['lock', name, [['lock', inner, []]]]);
    await next.waitsFor('lock');
    await interlude(ada, bo, cy);
    await ada.delete();
    await next.ends('done');
    await voting.ends('cancelled');
    await eventually(stage, () => stage.ask((mesh) => mesh.agents.inspect(ada.id)), undefined);
  },

  async 'A deleted agent begins anew'({ ada, interlude }) {
    await ada.act(['add', 1]);
    await ada.start(['add', 2], ['wait']);
    await ada.start(['add', 4]);
    await ada.delete();
    await interlude();
    assert.deepEqual(await ada.act(['add', 8], ['total']), [8]);
  },

  async 'Any member can delete an agent'({ stage, ada, interlude }) {
    await ada.act(['add', 1]);
    await interlude(ada);
    await (stage.askStranger ?? stage.ask)((mesh) => mesh.agents.delete(ada.id));
    assert.equal(await ada.total(), 0);
  },
};
