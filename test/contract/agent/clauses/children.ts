import assert from 'node:assert/strict';
import { type Clauses, eventually, Run } from '../scene.ts';

export const children: Clauses = {
  async 'A child returns its result to its parent, whose steps list it'({ stage, ada, interlude }) {
    const run = await ada.start(['child', 'chore', [['wait'], ['child', 'chore', [['say', 7]]]]], ['add', 1]);
    const child = await run.child();
    await child.waitsFor('event');
    await interlude(ada);
    await eventually(stage, async () => (await run.ask((handle) => handle.steps()))[0]?.child, child.id);
    await child.go();
    assert.deepEqual(await run.result(), [[[7]]]);
    assert.equal(await ada.total(), 1);
  },

  async 'A child runs on any node that defines its workflow'({ name, ada, interlude }) {
    const run = await ada.start(['child', 'errand', [['lock', name, [['wait']]]]], ['child', 'errand', [['say', 7]]]);
    const child = await run.child();
    await interlude(ada);
    await child.waitsFor('event');
    await child.go();
    assert.deepEqual((await run.result()).at(-1), [7]);
  },

  async 'A child can have an id below that of its agent'({ stage, ada, interlude }) {
    const id = `${ada.id}/report`;
    await ada.act(['child', 'chore', [['say', 7]], { id }]);
    await interlude(ada);
    assert.deepEqual(await new Run(stage, id).ask((run) => run.result()), [7]);
  },

  async 'A child can have any id'({ stage, name, ada, interlude }) {
    await ada.act(['child', 'chore', [['say', 7]], { id: name }]);
    await interlude(ada);
    assert.deepEqual(await stage.ask((mesh) => mesh.workflows.get(name).result()), [7]);
  },

  async 'The failure of a child fails its parent'({ ada, interlude }) {
    const run = await ada.start(['add', 1], ['child', 'chore', [['wait'], ['fail', 'out of paper']]]);
    const child = await run.child();
    await interlude(ada);
    await child.go();
    await run.ends('failed');
    await run.ask((handle) => assert.rejects(handle.result(), /out of paper/));
    assert.equal(await ada.total(), 0);
  },

  async 'A child is cancelled with its parent, which frees its lock'({ name, ada, bo, interlude }) {
    const run = await ada.start(['child', 'chore', [['lock', name, [['wait']]]]]);
    const child = await run.child();
    await child.waitsFor('event');
    const next = await bo.start(['lock', name, []]);
    await next.waitsFor('lock');
    await interlude(ada, bo);
    await run.cancel();
    await child.ends('cancelled');
    await next.ends('done');
  },

  async 'A child can invite the agent that waits for it'({ ada, interlude }) {
    const run = await ada.start([
      'child',
      'chore',
      [['wait'], ['propose', 'unanimous', { [ada.id]: [['say', true]] }]],
    ]);
    const child = await run.child();
    await interlude(ada);
    await child.go();
    assert.deepEqual(await run.result(), [['accepted']]);
  },
};
