import assert from 'node:assert/strict';
import { dayMs, type Script } from '../member.ts';
import { type Clauses, eventually } from '../scene.ts';

export const alarms: Clauses = {
  async 'An alarm starts its action once'({ stage, ada, interlude }) {
    await ada.act(['alarm', 'remind', { delayMs: 3_000 }, [['add', 1]]]);
    await interlude(ada);
    await eventually(stage, () => ada.read(), { total: 1, added: [1], alarms: [] });
  },

  async 'An alarm is set even if its action throws, and one of the same name replaces it'({ stage, ada, interlude }) {
    const failing = await ada.start(['alarm', 'remind', { delayMs: 300 * dayMs }, [['add', 1]]], ['fail', 'declined']);
    await failing.ends('failed');
    await interlude(ada);
    assert.deepEqual((await ada.read()).alarms, ['remind']);
    await ada.act(['alarm', 'remind', { delayMs: 1 }, [['add', 2]]]);
    await eventually(stage, () => ada.read(), { total: 2, added: [2], alarms: [] });
  },

  async 'A recurring alarm rings until it is deleted'({ stage, ada, interlude }) {
    await ada.act(['alarm', 'tick', { everyMs: 1_000 }, [['add', 1]]]);
    await interlude();
    const before = await ada.total();
    await eventually(stage, async () => (await ada.total()) >= before + 2, true);
    await ada.act(['disarm', 'tick']);
    assert.deepEqual((await ada.read()).alarms, []);
  },

  async 'The action of an alarm can lock, start a child and hold a vote'({ stage, name, ada, bo, interlude }) {
    const work: Script = [
      ['child', 'chore', []],
      ['propose', 'unanimous', { [bo.id]: [['approve']] }],
      ['add', 1],
    ];
    await ada.act(['alarm', 'work', { delayMs: 1 }, [['lock', name, work]]]);
    const voting = await bo.invitation();
    await voting.waitsFor('approval');
    await interlude(bo);
    await voting.approve();
    await eventually(stage, () => ada.total(), 1);
  },
};
