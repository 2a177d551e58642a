/** Rounds through crashes and deploys, and at their largest. */
import { expect, it } from 'vitest';
import * as z from 'zod';
import { type MeshFlow, majorityVote, medianScore, plurality } from '../../../src/index.ts';
import { checkDeploy } from '../../../src/testing.ts';
import { upTo } from '../messages/probe.ts';
import { court, hourMs, inShort, juror, playing } from './jury.ts';

it('a round goes on when its asker and its hosts are killed at any point', async () => {
  await using scene = await court({ nodes: 3, latency: 2 });
  const { sim, mesh, start, kill } = scene;
  const script = { a: { says: 'X' }, b: { says: 'y' }, c: { says: 'x' }, d: { says: 'X', afterMs: 20 } };
  const options = { ...playing({ ...script, e: { afterMs: hourMs } }), schema: z.string().toLowerCase() };
  const code = async (flow: MeshFlow) => {
    const round = await flow.ask('verdict', { ...options, until: majorityVote() });
    return round.decide(majorityVote()).winner;
  };
  for (const host of ['chair', 'jurors'] as const) {
    await sim.advance(5_000);
    // Each run is a few milliseconds behind the one before, so one kill meets every stage.
    const runs = [];
    for (const index of upTo(16)) runs.push(await start(code, `${host}${index}`));
    await kill(host);
    for (const run of runs) {
      expect(await run.result()).toBe('x');
      const rounds = await Promise.all((await mesh.rounds.list({ run: run.id })).map(({ id }) => mesh.rounds.get(id)));
      expect(rounds).toMatchObject([{ end: 'settled', decisions: [{ outcome: { winner: 'x' } }] }]);
    }
  }
});

it('the next owner checks the answers if one dies inside the schema, and readers wait for that', async () => {
  await using scene = await court({ nodes: 3 });
  let hangs = true;
  const schema = z.number().refine(() => (hangs ? new Promise(() => undefined) : false));
  const run = await scene.start((flow) => flow.ask('verdict', { ...playing({ a: { says: 1 } }), schema }));
  await scene.sim.advance(5_000);
  const { end, answers } = await scene.latest();
  expect([end, answers]).toEqual(['complete', undefined]);
  expect((await run.status()).delay?.message).toContain('checked by its schema');
  hangs = false;
  await scene.kill('chair');
  expect(inShort(await run.result())).toEqual(['failed']);
});

it('a deploy may change all but the name, and a dry run tells which', async () => {
  await using scene = await court({ nodes: 3 });
  const { sim, mesh, chair, codes, start, kill } = scene;
  const slow = playing({ a: { says: 'x'.repeat(5_000), afterMs: 30_000 } });
  const run = await start(async (flow): Promise<unknown> => {
    await flow.ask('verdict', { ...playing({ a: { says: 'A' } }), schema: z.string().toLowerCase() });
    return flow.ask('verdict', slow);
  });
  await sim.advance(5_000);
  const problems = async () => (await checkDeploy(mesh, [chair, juror])).problems;
  codes['a'] = (flow) => flow.ask('other', slow);
  expect(JSON.stringify(await problems())).toContain("was 'round verdict', and the code has 'round other'");
  codes['a'] = async (flow) => {
    const changed = { participants: ['juror/z'], schema: z.number(), until: plurality() };
    const { winner } = (await flow.ask('verdict', changed)).decide(plurality());
    return [winner, inShort(await flow.ask('verdict', changed))];
  };
  expect(await problems()).toEqual([]);
  const [, first] = await mesh.rounds.list();
  const decisions = async () => (await mesh.rounds.get(`${first?.id}`))?.decisions;
  expect(await decisions()).toEqual([]);
  await kill('chair');
  const result = await run.result();
  expect(result).toEqual(['a', inShort(await scene.latest())]);
  expect(await decisions()).toMatchObject([{ outcome: { winner: 'a' } }]);
  expect(await (await run.rerun({ from: 3 })).result()).toEqual(result);
  expect(await mesh.rounds.list()).toHaveLength(2);
});

it('a round stays open for a month, while its asker sleeps', async () => {
  await using scene = await court();
  const { sim, mesh, start, latest } = scene;
  const participants = ['juror/1', 'subject:ada', 'subject:bo'];
  const run = await start((flow) => flow.ask('measure', { participants, question: '', deadlineMs: 31 * 24 * hourMs }));
  const skip = async (days: number): Promise<void> => {
    sim.stepClock(mesh, days * 24 * hourMs);
    await sim.advance(20_000);
  };
  await sim.advance(5_000);
  await skip(30);
  await mesh.rounds.answer((await latest()).id, 2, { subject: 'ada' });
  expect(mesh.registry.lookup('chair/a')).toBeUndefined();
  await skip(1);
  expect(await run.status()).toMatchObject({ state: 'done' });
  expect(inShort(await run.result())).toEqual([1, 2, 'late']);
});

it('answers may be large', async () => {
  await using scene = await court({ nodes: 3 });
  const text = 'a'.repeat(200_000);
  const options = { ...playing({ a: { says: text }, b: { says: [text] } }), schema: z.string().toUpperCase() };
  const { answers } = await scene.run((flow) => flow.ask('verdict', options));
  expect(answers).toMatchObject([{ value: text.toUpperCase() }, { refused: [text] }]);
  expect((await scene.latest()).answers).toEqual(answers);
});

for (const { participants, rounds, tags } of [
  { participants: 70, rounds: 40, tags: [] },
  { participants: 1_000, rounds: 500, tags: ['large'] },
]) {
  it(`${participants} participants answer a question of a megabyte`, { tags }, async () => {
    await using scene = await court({ nodes: 3 });
    const question = 'x'.repeat(1_000_000);
    const jury = upTo(participants).map((key) => `juror/${key}`);
    const median = await scene.run(async (flow) => {
      const round = await flow.ask('measure', { participants: jury, question, schema: z.number() });
      return round.decide(medianScore()).median;
    });
    expect(median).toBe(question.length + (participants - 1) / 2);
    const status = await scene.latest();
    expect(inShort(status)).toEqual(upTo(participants).map((key) => question.length + key));
    expect(status.question === question).toBe(true);
    expect((await scene.mesh.rounds.get(status.id, { largeValues: false }))?.question).toBeUndefined();
  });

  it(`${rounds} rounds are open at once`, { tags }, async () => {
    await using scene = await court();
    const ask = (flow: MeshFlow, says: number) =>
      flow.ask('verdict', { ...playing({ a: { says }, b: { says, afterMs: 5_000 } }), schema: z.number() });
    const run = await scene.start((flow) => Promise.all(upTo(rounds).map((says) => ask(flow, says).then(inShort))));
    await scene.sim.advance(4_000);
    expect(await scene.mesh.rounds.list({ state: 'open', limit: 1_000 })).toHaveLength(rounds);
    expect(await run.result()).toEqual(upTo(rounds).map((says) => [says, says]));
  });
}
