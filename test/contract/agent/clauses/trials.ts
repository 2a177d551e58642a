import assert from 'node:assert/strict';
import type { Trial } from '../../../../src/index.ts';
import type { Clauses } from '../scene.ts';

export const trials: Clauses = {
  async 'Another agent can rate a trial later, and correct the rating'({ ada, bo, interlude }) {
    const run = await ada.start(['trial', ['large']], ['wait']);
    await run.waitsFor('event');
    await interlude(ada);
    await run.go();
    const [trial] = (await run.result()) as [Trial<string>];
    assert.equal(trial.value, 'large');
    assert.deepEqual(await bo.act(['rate', trial.id, 'failed'], ['rate', trial.id, 1]), [true, true]);
  },
};
