import assert from 'node:assert/strict';
import { visitorOf } from '../member.ts';
import { type Clauses, eventually, Scene } from '../scene.ts';

export const expiry: Clauses = {
  async 'An idle agent expires if its kind asks for that, unless it has open work'({ stage, name, interlude }) {
    const { ada, cy } = new Scene(Object.create(stage, { kind: { value: visitorOf(stage.kind) } }), name);
    const isStored = async (id: string) => (await stage.ask((mesh) => mesh.agents.inspect(id))) !== undefined;
    const open = await cy.start(['add', 1], ['wait']);
    await open.waitsFor('event');
    // A run would expire with its agent, so this waits for the call itself.
    await stage.ask((mesh) => ada.on(mesh).act([['add', 2]]));
    await interlude();
    await eventually(stage, () => isStored(ada.id), false);
    assert.deepEqual(await ada.read(), { total: 0, added: [], alarms: [] });
    await open.waitsFor('event');
    await cy.delete();
  },

  async 'An agent that is deleted or expires cleans up once, with its last state'({ stage, name, bo, interlude }) {
    const { ada, cy } = new Scene(Object.create(stage, { kind: { value: visitorOf(stage.kind) } }), name);
    const join = (one: typeof ada, amount: number) =>
      stage.ask((mesh) =>
        one.on(mesh).act(
          [
            ['add', amount],
            ['join', bo.id],
          ],
          { idempotencyKey: 'join' },
        ),
      );
    await join(ada, 1);
    await join(cy, 2);
    await ada.delete();
    await interlude();
    await eventually(stage, async () => (await bo.read()).added.toSorted(), [1, 2]);
  },
};
