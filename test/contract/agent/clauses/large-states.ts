import assert from 'node:assert/strict';
import type { Clauses } from '../scene.ts';

export const largeStates: Clauses = {
  async 'Small changes of a large state are kept, and deleted with it'({ stage, ada, bo, interlude }) {
    // One state fits into a row, and the other is a large value.
    const cases = [
      [ada, 6_000],
      [bo, 40_000],
    ] as const;
    for (const [agent, length] of cases) {
      await agent.act(['write', 0, length], ['write', 1, 1]);
      await agent.act(['write', 1, 2], ['add', 1]);
      await (await agent.start(['write', 1, 9], ['fail', 'no'])).ends('failed');
    }
    await interlude(ada, bo);
    for (const [agent, length] of cases) {
      assert.deepEqual(await agent.act(['write', 2, 3], ['add', 2]), [[length, 2, 3]]);
      const published = await stage.ask(async (mesh) => {
        for await (const view of mesh.agents.watch(agent.id)) return view;
        return undefined;
      });
      assert.deepEqual(published, { total: 3 });
      await agent.delete();
      assert.deepEqual(await agent.act(['write', 0, length], ['total']), [[length], 0]);
    }
  },
};
