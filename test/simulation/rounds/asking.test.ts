/** `flow.ask` and `round.decide`: what the asker gets for each option. */
import { expect, expectTypeOf, it } from 'vitest';
import * as z from 'zod';
import { majority, majorityVote, plurality, type Round, type RoundRule } from '../../../src/index.ts';
import { count } from '../round-trips/count.ts';
import { court, hourMs, inShort, juror, playing } from './jury.ts';

it('a round says of each participant whether it answered, abstained, failed, is gone or is late', async () => {
  await using scene = await court({ replay: true });
  const { mesh, run, latest, warnings } = scene;
  await mesh.agents.get(juror, 'd').swear();
  await mesh.agents.delete('juror/d');
  const question = { a: { says: [new Date(1)] }, c: { throws: 'Too many requests.' }, e: { afterMs: hourMs } };
  const participants = [
    { id: 'juror/a', weight: 0.5 },
    { agent: 'juror/b' },
    'juror/c',
    'juror/d',
    'juror/e',
    'subject:ada',
  ];
  const round = await run((flow) => flow.ask('verdict', { participants, question, deadlineMs: 5_000 }));
  expect(round).toEqual({
    id: expect.any(String),
    name: 'verdict',
    end: 'deadline',
    answers: [
      { agent: 'juror/a', weight: 0.5, state: 'answered', value: [new Date(1)] },
      { agent: 'juror/b', weight: 1, state: 'abstained' },
      { agent: 'juror/c', weight: 1, state: 'failed', cause: 'Too many requests.' },
      { agent: 'juror/d', weight: 1, state: 'gone', cause: 'It was deleted.' },
      { agent: 'juror/e', weight: 1, state: 'late' },
      { subject: 'ada', weight: 1, state: 'late' },
    ],
  });
  expect(await latest()).toMatchObject({ ...round, question, missing: [] });
  expect(warnings.filter((text) => text.includes('chair/'))).toEqual([]);
});

it('participants can be none, found agents, or the answers of an earlier round', async () => {
  await using scene = await court();
  await scene.mesh.agents.get(juror, '1').swear();
  const rounds = await scene.run(async (flow) => {
    const first = await flow.ask('measure', { participants: await flow.find({ kind: 'juror' }), question: 'a' });
    const again = await flow.ask('measure', { participants: first.answers, question: 'ab' });
    return [first, again, await flow.ask('measure', { participants: [], schema: z.string(), until: plurality() })];
  });
  expect(rounds.map(inShort)).toEqual([[2], [3], []]);
  expect(rounds[2]?.end).toBe('complete');
});

it('an option or a field that cannot be honoured is refused before anybody is asked', async () => {
  await using scene = await court();
  const decide = () => ({ reason: '' });
  const mistakes: [options: object, text: string][] = [
    [{ participants: undefined }, 'participants must be an array'],
    [{ participants: Array(10_001).fill('juror/a') }, 'at most 10000'],
    [{ participants: ['juror/a', { id: 'juror/a' }] }, "participants.1 repeats 'juror/a'"],
    [{ participants: [{ subject: 'ada' }, 'subject:ada'] }, "repeats 'subject:ada'"],
    [{ participants: ['ada'] }, '{ subject } for a person'],
    [{ participants: [null] }, 'exactly one of'],
    [{ participants: [{ id: 'juror/a', subject: 'ada' }] }, 'exactly one of'],
    [{ participants: [{ subject: '' }] }, 'has a subject that must'],
    [{ participants: [{ id: 'juror/a', veto: true }] }, "unknown field 'veto'"],
    [{ participants: [{ id: 'juror/a', capabilities: [], wieght: 2 }] }, "Did you mean 'weight'"],
    [{ participants: [{ id: 'juror/a', weight: 0 }] }, 'finite weight above 0'],
    [{ participants: [{ id: 'juror/a', weight: '2' }] }, 'finite weight above 0'],
    [{ participants: ['a', 'b'].map((subject) => ({ subject, weight: 1e308 })) }, 'infinite'],
    [{ question: () => 1 }, 'it is a function'],
    [{ schema: { type: 'string' } }, 'must be a Standard Schema'],
    [{ deadlineMs: Number.NaN }, 'deadlineMs must be a number'],
    [{ deadline: 5 }, "Did you mean 'deadlineMs'"],
    [{ scope: 'home' }, "no option 'scope'"],
    [{ signal: true }, 'signal must'],
    [{ until: plurality }, 'Call it first'],
    [{ until: { name: 'mine', decide } }, "must have 'needs'"],
    [{ until: { name: 'mine', decide, needs: () => true } }, 'needs must return a number'],
  ];
  for (const [options, text] of mistakes)
    await expect(scene.run((flow) => flow.ask('verdict', { ...playing({ a: {} }), ...options }))).rejects.toThrow(text);
  await expect(scene.run((flow) => flow.step('inside', () => flow.ask('verdict', playing({}))))).rejects.toThrow(
    'inside',
  );
  expect(await scene.mesh.rounds.list()).toEqual([]);
});

it('a schema types, transforms and refuses each answer once, and readers see the same', async () => {
  await using scene = await court({ replay: true });
  let transforms = 0;
  const schema = z.string().transform((text) => {
    transforms += 1;
    return Number(JSON.parse(text));
  });
  const run = await scene.start(async (flow) => {
    const round = await flow.ask('verdict', { ...playing({ a: { says: '7' }, b: { says: 7 }, c: {} }), schema });
    expectTypeOf(round).toEqualTypeOf<Round<number>>();
    await flow.sleep(5_000);
    return round;
  });
  const { answers } = await run.result();
  const refused = { state: 'failed', refused: 7, cause: expect.stringContaining('expected string') };
  expect(answers).toMatchObject([{ value: 7 }, refused, { state: 'abstained' }]);
  expect((await scene.latest()).answers).toEqual(answers);
  expect((await run.steps())[0]).toMatchObject({ kind: 'round', name: 'verdict', result: { answers } });
  expect(transforms).toBe(1);
});

it('a schema that throws fails only that answer', async () => {
  await using scene = await court();
  const validate = async (text: unknown) => ({ value: JSON.parse(String(text)) });
  const schema = { '~standard': { version: 1, vendor: 'test', validate } } as const;
  const round = await scene.run((flow) =>
    flow.ask('verdict', { ...playing({ a: { says: '{' }, b: { says: '1' } }), schema }),
  );
  expect(round.answers).toMatchObject([{ state: 'failed', refused: '{' }, { value: 1 }]);
});

it('until ends a round when the checked answers make the winner certain, and not before', async () => {
  await using scene = await court();
  const { sim, mesh, start, latest } = scene;
  const { participants, question } = playing({
    a: { says: 'YES' },
    b: { says: 'no' },
    c: { says: 5 },
    d: { says: 'yes', afterMs: 5_000 },
    e: { says: 'Yes', afterMs: 10_000 },
    f: { says: 'no', afterMs: hourMs },
  });
  const weighted = participants.map((id) => ({ id, weight: 0.1 }));
  const options = { participants: weighted, question, schema: z.string().toLowerCase(), until: majorityVote() };
  const run = await start((flow) => flow.ask('verdict', options));
  await sim.advance(9_000);
  expect(mesh.registry.lookup('chair/a')).toBeUndefined();
  expect((await latest()).missing).toHaveLength(2);
  const round = await run.result();
  expect([round.end, ...inShort(round)]).toEqual(['settled', 'yes', 'no', 'failed', 'yes', 'yes', 'late']);
  await sim.advance(2_000);
  expect(await mesh.workflows.list({ open: true })).toEqual([]);
});

it('a rule that throws fails the call and withdraws the round, and a rerun asks again', async () => {
  await using scene = await court();
  let isMended = false;
  const until: RoundRule<unknown, { reason: string }> = {
    name: 'first',
    decide: () => ({ reason: '' }),
    needs(answers) {
      if (answers.every(({ state }) => state === 'late')) return 1;
      if (isMended) return 0;
      throw new Error('A fault in the rule.');
    },
  };
  const run = await scene.start((flow) =>
    flow.ask('verdict', { ...playing({ a: {}, b: { afterMs: hourMs } }), until }),
  );
  await expect(run.result()).rejects.toThrow('A fault in the rule.');
  expect((await scene.latest()).end).toBe('withdrawn');
  isMended = true;
  expect(await (await run.rerun()).result()).toMatchObject({ end: 'settled' });
});

it('an abort, a lost race and a cancellation withdraw the round', async () => {
  await using scene = await court();
  const { sim, mesh, start, run } = scene;
  const slow = playing({ a: { afterMs: hourMs } });
  const stopping = new AbortController();
  const aborted = await start((flow) => flow.ask('verdict', { ...slow, signal: stopping.signal }).catch(String));
  await sim.advance(500);
  stopping.abort();
  expect(await aborted.result()).toContain('AbortError');
  await expect(run((flow) => flow.ask('verdict', { ...slow, signal: stopping.signal }))).rejects.toThrow('abort');
  const racing = await start((flow) =>
    flow.race([flow.ask('verdict', slow), flow.sleep(3_000)]).then(() => flow.event('go')),
  );
  const cancelled = await start((flow) => flow.ask('verdict', slow), 'b');
  await sim.advance(5_000);
  await cancelled.cancel();
  await sim.advance(2_000);
  expect((await mesh.rounds.list()).map(({ end }) => end)).toEqual(['withdrawn', 'withdrawn', 'withdrawn']);
  expect(await mesh.workflows.list({ open: true })).toMatchObject([{ id: racing.id }]);
});

it('a paused run asks nobody', async () => {
  await using scene = await court();
  const run = await scene.start((flow) =>
    flow.event('go').then(() => flow.ask('verdict', playing({ a: { says: 1 } }))),
  );
  await run.pause();
  await run.signal('go');
  await scene.sim.advance(3_000);
  expect(await scene.mesh.rounds.list()).toEqual([]);
  await run.resume();
  expect(inShort(await run.result())).toEqual([1]);
});

it('each decision is recorded once, also a large one and that of a run which then fails', async () => {
  await using scene = await court();
  const reason = 'x'.repeat(300_000);
  const run = await scene.start(async (flow) => {
    const round = await flow.ask('verdict', playing({ a: { says: 'b' } }));
    (round.answers as unknown[]).length = 0;
    round.decide(plurality({ quorum: 1 }));
    round.decide({ name: 'odd', decide: () => ({ reason: '', next: () => 1 }) });
    await flow.sleep(5_000);
    round.decide(plurality({ quorum: 1 }));
    round.decide({ name: 'long', decide: () => ({ reason }) });
    round.decide(majority([] as never) as never);
  });
  const first = { rule: 'plurality', options: { quorum: 1 }, outcome: { winner: 'b' } };
  await scene.sim.advance(3_000);
  expect((await scene.latest()).decisions).toMatchObject([first]);
  await expect(run.result()).rejects.toThrow('use majorityVote()');
  expect((await scene.latest()).decisions).toMatchObject([first, { rule: 'long', outcome: { reason } }]);
  expect(scene.warnings).toContainEqual(expect.stringContaining("rule 'odd' is not recorded"));
});

it('a step exports the decision that its run has just made', async () => {
  await using scene = await court({ nodes: 3 });
  const file = await scene.run(async (flow) => {
    const round = await flow.ask('verdict', playing({ a: { says: 'b' } }));
    round.decide(plurality());
    return flow.step('export', () => scene.mesh.rounds.export(round.id));
  });
  expect(JSON.parse(file).decisions).toHaveLength(1);
});

it('a decision takes no commit, a schema takes one, and neither takes a read', async () => {
  await using scene = await court({ nodes: 3, latency: 1 });
  const costOf = async (schema: z.ZodString | undefined, decides: boolean) => {
    const { commands, queries } = await count(() =>
      scene.run(async (flow) => {
        const round = await flow.ask('verdict', { ...playing({ a: { says: 'b' } }), schema });
        if (decides) round.decide(plurality());
      }),
    );
    expect(Object.keys(queries).filter((kind) => /^rounds|journal.read/.test(kind))).toEqual([]);
    return Number(commands['journal.append']);
  };
  await scene.sim.advance(5_000);
  await scene.run((flow) => flow.ask('verdict', playing({ a: {} })));
  const plain = await costOf(undefined, false);
  expect([await costOf(undefined, true), await costOf(z.string(), true)]).toEqual([plain, plain + 1]);
});
