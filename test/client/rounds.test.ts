/** People in rounds. `test/access/isolation.test.ts` keeps them apart. */
import { expect, it, onTestFinished } from 'vitest';
import { verifyRound } from '../../src/certificates.ts';
import { connect } from '../../src/client.ts';
import type { AccessGrant, RoundParticipant } from '../../src/index.ts';
import { openJury } from '../control/operations/jury.ts';
import { failure } from '../mesh/mesh-nodes.ts';
import { served } from './served.ts';

async function scene(jury: readonly RoundParticipant[] = ['judge/sure', { subject: 'ada' }, { subject: 'bob' }]) {
  const { mesh, url, cut } = await served();
  const clientOf = async (
    subject: string,
    rounds: AccessGrant['rounds'] = [{ prefix: '', can: ['answer', 'read', 'audit'] }],
  ) => {
    const client = connect(url, { token: await mesh.access.grant({ subject, rounds }) });
    onTestFinished(() => client.close());
    return client;
  };
  return { mesh, cut, clientOf, ...(await openJury(mesh, jury)) };
}

it('a person corrects a wrong answer, answers once, and sees the others only after the end', async () => {
  const { mesh, cut, clientOf, id, run } = await scene();
  const [{ rounds: ada }, { rounds: bob }] = [await clientOf('ada'), await clientOf('bob')];
  expect(await ada.list()).toMatchObject([{ id, name: 'best draft' }]);
  expect(await ada.get(id)).toMatchObject({ question: 'Which one?', schema: { type: 'string' } });
  expect((await failure(ada.answer(id, 7), 'INVALID_ARGUMENT')).message).toContain('string');
  await failure(ada.answer(id, undefined), 'INVALID_ARGUMENT');
  await ada.answer(id, 'green');
  cut();
  await ada.answer(id, 'green');
  expect((await failure(ada.abstain(id), 'CONFLICT')).message).toContain('cannot be changed');
  expect(await ada.list()).toEqual([]);

  const open = await bob.get(id);
  expect(open.missing).toEqual([{ subject: 'bob', weight: 1 }]);
  expect(JSON.stringify(open)).not.toMatch(/green|blue/);
  await failure(bob.export(id), 'NOT_SETTLED');
  await bob.abstain(id);
  await run.result();
  const { answers } = await bob.get(id);
  expect(answers).toMatchObject([{ value: 'blue' }, { value: 'green' }, { state: 'abstained' }]);
  expect(verifyRound(await bob.export(id), { mesh: `${mesh.status().meshId}` }).answers).toEqual(answers);

  const { rounds: eve } = await clientOf('eve');
  await Promise.all([eve.get(id), eve.export(id), eve.answer(id, 7)].map((asked) => failure(asked, 'NOT_FOUND')));
});

it("a person learns that a judge has failed, and only the asker's side learns why", async () => {
  const { mesh, clientOf, id, run } = await scene(['judge/busy', 'judge/odd', { subject: 'ada' }]);
  const { rounds: ada } = await clientOf('ada');
  await ada.answer(id, 'red');
  await run.result();
  const trust = { mesh: `${mesh.status().meshId}` };
  const [seen, file] = [await ada.get(id), await ada.export(id)];
  expect(seen.answers).toMatchObject([
    { state: 'failed', cause: 'Its error is shown only to the asker.' },
    { state: 'failed', cause: expect.stringContaining('does not fit'), refused: 7 },
    { value: 'red' },
  ]);
  expect(JSON.stringify(seen) + file).not.toContain('429 for');
  expect(verifyRound(file, trust)).toMatchObject({ answers: seen.answers, decisions: [{ isRecomputed: true }] });

  const { rounds: chair } = await clientOf('chair', [{ prefix: `${run.id}/`, can: ['manage'] }]);
  for (const { answers } of [await chair.get(id), verifyRound(await chair.export(id), trust)])
    expect(answers?.[0]).toMatchObject({ cause: '429 for Which one?' });
});

it('each verb opens only its part, and none lets a client answer for another', async () => {
  const { clientOf, id, run } = await scene();
  const manager = await clientOf('chair', [{ prefix: `${run.id}/`, can: ['manage'] }]);
  expect(await manager.rounds.list({ run: run.id })).toMatchObject([{ id }]);
  expect((await manager.rounds.get(id)).answers).toBeUndefined();
  await failure(manager.request('rounds/answer', { id, value: 'red', as: 'ada' }), 'NOT_PERMITTED');
  await failure(manager.rounds.list({ as: 'ada' }), 'NOT_PERMITTED');

  expect(await (await clientOf('ada', [{ prefix: 'other/' }])).rounds.list()).toEqual([]);
  await failure((await clientOf('ada', [{ prefix: '', can: ['read'] }])).rounds.abstain(id), 'NOT_PERMITTED');
  const { rounds: answering } = await clientOf('ada', [{ prefix: '', can: ['answer'] }]);
  await failure(answering.get(id), 'NOT_PERMITTED');
  await answering.answer(id, 'red');
});
