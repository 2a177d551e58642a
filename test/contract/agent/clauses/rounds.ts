/** Rounds. Where a placement has two zones, `bo` lives apart from `ada` and `cy`. */
import assert from 'node:assert/strict';
import type { RoundStatus } from '../../../../src/index.ts';
import { type Clauses, eventually, type Run, type Stage } from '../scene.ts';

const roundOf = (stage: Stage, run: Run): Promise<RoundStatus | undefined> =>
  stage.ask(async ({ rounds }) => {
    const [round] = await rounds.list({ run: run.id });
    return round && rounds.get(round.id);
  });

export const rounds: Clauses = {
  async 'An answer sees one state beside the actions, and the asker may take part'({ ada, bo, cy, interlude }) {
    await bo.act(['add', 1]);
    const run = await ada.start(['ask', { [ada.id]: [], [bo.id]: [['wait'], ['total']], [cy.id]: [['fail', 'no']] }]);
    const answer = await bo.answer();
    await answer.waitsFor('event');
    await run.waitsFor('round');
    await bo.act(['add', 2]);
    await interlude(ada, bo);
    await answer.go();
    assert.deepEqual(await run.result(), [['abstained', 1, 'failed']]);
  },

  async 'A round waits for a person, and shows no answer until then'({ stage, name: subject, ada, bo, interlude }) {
    const run = await ada.start(['ask', { [bo.id]: [['say', 1]] }, { people: [subject] }]);
    await eventually(stage, async () => (await roundOf(stage, run))?.missing, [{ subject, weight: 1 }]);
    await interlude(ada, bo);
    const round = await roundOf(stage, run);
    assert(round);
    assert.equal(round.answers, undefined);
    await stage.ask((mesh) => mesh.rounds.answer(round.id, 2, { subject }));
    assert.deepEqual(await run.result(), [[1, 2]]);
  },

  async 'A round ends once its winner is certain, and cancels the late answers'({ ada, bo, cy, interlude }) {
    const run = await ada.start([
      'ask',
      { [ada.id]: [['say', true]], [bo.id]: [['wait']], [cy.id]: [['wait'], ['say', true]] },
      { isEarly: true },
    ]);
    const late = await bo.answer();
    const deciding = await cy.answer();
    await deciding.waitsFor('event');
    await interlude(ada, bo, cy);
    await deciding.go();
    assert.deepEqual(await run.result(), [[true, 'late', true]]);
    await late.ends('cancelled');
  },

  async 'A round ends at its deadline, also that of a child'({ ada, bo, interlude }) {
    const run = await ada.start(['child', 'chore', [['ask', { [bo.id]: [['wait']] }, { deadlineMs: 2_000 }]]]);
    await interlude();
    assert.deepEqual(await run.result(), [[['late']]]);
  },

  async 'A participant that is deleted before or during a round is gone'({ ada, bo, cy, interlude }) {
    await cy.act(['add', 1]);
    await cy.delete();
    const run = await ada.start(['ask', { [bo.id]: [['wait']], [cy.id]: [['say', 1]] }]);
    await (await bo.answer()).waitsFor('event');
    await interlude(ada, bo);
    await bo.delete();
    assert.deepEqual(await run.result(), [['gone', 'gone']]);
  },

  async 'Cancelling the asker withdraws its round'({ stage, ada, bo, interlude }) {
    const run = await ada.start(['ask', { [bo.id]: [['wait']] }]);
    const answer = await bo.answer();
    await interlude(ada, bo);
    await run.cancel();
    await answer.ends('cancelled');
    assert.equal((await roundOf(stage, run))?.end, 'withdrawn');
  },
};
