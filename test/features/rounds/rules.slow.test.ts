import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { RoundAnswer } from '../../../src/features/rounds/api/round.ts';
import { borda } from '../../../src/features/rounds/rules/borda.ts';
import { builtInRule } from '../../../src/features/rounds/rules/built-in.ts';
import { majorityVote, plurality } from '../../../src/features/rounds/rules/first-choices.ts';
import { medianScore } from '../../../src/features/rounds/rules/median-score.ts';
import { lenient } from '../../../src/features/rounds/rules/options.ts';
import { schulze } from '../../../src/features/rounds/rules/schulze.ts';

const vote = (value: unknown, weight = 1): RoundAnswer => ({ agent: 'judge/1', weight, state: 'answered', value });
const votes = (...values: unknown[]): RoundAnswer[] => values.map((value) => vote(value));
const late: RoundAnswer = { agent: 'judge/2', weight: 1, state: 'late' };
const failed: RoundAnswer = { agent: 'judge/3', weight: 1, state: 'failed', cause: '429' };
const abstained: RoundAnswer = { agent: 'judge/4', weight: 1, state: 'abstained' };

describe('the rules of rounds', () => {
  it('add weights exactly, and state how a tie was broken', () => {
    const answers = [vote('b', 0.1), vote('b', 0.2), vote('a', 0.3)];
    expect(plurality().decide(answers).reason).toBe("There is no winner: 'a' and 'b' tie with 0.3 of 0.6 votes.");
    expect(plurality({ tieBreak: 'first' }).decide(answers)).toMatchObject({
      winner: 'a',
      winners: ['a', 'b'],
      reason: "'a' and 'b' tie with 0.3 of 0.6 votes, and 'a' wins as it sorts first.",
    });
    expect(plurality({ candidates: ['b', 'a'] }).decide(answers).winner).toBe('b');
    expect(plurality({ candidates: ['b', 'a'], tieBreak: 'none' }).decide(answers)).not.toHaveProperty('winner');
    expect(majorityVote().decide(answers).winners).toEqual([]);
    expect(plurality().decide([vote('a', 1e300), vote('b', 1e300), vote('b', 5e-324)]).winners).toEqual(['b']);
  });

  it('match loosely if they have candidates', () => {
    expect(plurality({ candidates: ['yes'] }).decide(votes('Yes.')).winner).toBe('yes');
    expect(plurality({ candidates: ['yes'], match: 'exact' }).decide(votes('Yes.')).winner).toBeUndefined();
  });

  it('count the round of a run from before format 12 as that run did', () => {
    const answers = [...votes('b', 'a', 'B'), { ...failed }, { ...failed }, { ...failed }];
    for (const answer of answers) lenient.add(answer);
    expect(plurality().decide(answers).winner).toBe('B');
    expect(plurality({ candidates: ['a', 'b'] }).decide(answers)).toMatchObject({ winner: 'a', spoiled: [{}] });
  });

  it('count a failure for neither side, nor for the quorum', () => {
    const answers = [vote(true), vote(true), failed, failed, late];
    expect(majorityVote({ quorum: 2 }).decide(answers).reason).toBe(
      'true wins with 2 of 2 votes (not counted: 2 failed, 1 late).',
    );
    expect(majorityVote({ quorum: '40%' }).decide(answers).winner).toBe(true);
    expect(majorityVote({ quorum: '40.001%' }).decide(answers).winner).toBeUndefined();
    expect(majorityVote({ quorum: 3 }).decide(answers).reason).toContain('weigh 2, and the quorum is 3');
  });

  it('give Borda points for ties and for candidates that are left out', () => {
    const answers = [vote({ order: ['b'] }, 2), vote({ order: [['a', 'c'], 'b'] })];
    expect(borda({ field: 'order' }).decide(answers).scores).toEqual([
      { candidate: 'b', score: 4 },
      { candidate: 'a', score: 2.5 },
      { candidate: 'c', score: 2.5 },
    ]);
  });

  it('break a Schulze cycle at its weakest win', () => {
    const answers = [vote(['c', 'a', 'b'], 4), vote(['a', 'b', 'c'], 3), vote(['b', 'c', 'a'], 2)];
    expect(schulze().decide(answers)).toMatchObject({ winners: ['c'], ranking: ['c', 'a', 'b'] });
  });

  it('take medians that one judge cannot move far', () => {
    const answers = votes({ a: 1, b: 7 }, { a: 2, b: 8 }, { a: 900, b: 6, invented: 1000 });
    expect(medianScore().decide(answers)).toMatchObject({ winner: 'b', median: 7, ranking: ['b', 'a'] });
    expect(medianScore().decide(votes(0.1, 0.2, Number.NaN)).median).toBe(0.15);
    expect(medianScore().decide([vote(1), vote(2), vote(9, 2.5)]).median).toBe(9);
  });

  it.each([
    [schulze({ candidates: ['a'] }), ['a', 'x'], "'x' is not a candidate"],
    [schulze(), Array.from({ length: 5_000 }, (_, index) => index), 'more than 128'],
    [borda(), ['a', ['b', 'a']], "it names 'a' twice"],
    [borda(), 'a > b', 'is not a list'],
    [plurality(), Number.NaN, 'NaN is not a candidate'],
    [plurality(), [['a', 'b']], 'several first choices'],
    [plurality({ field: 'constructor' }), {}, 'has no field'],
    [medianScore(), JSON.parse('{"__proto__": 1}'), "'__proto__' is not a candidate"],
    [medianScore(), { a: '7' }, "the score of 'a'"],
  ])('name a spoiled answer (%#)', (rule, value, cause) => {
    const spoiled = [{ agent: 'judge/1', weight: 1, cause: expect.stringContaining(cause) }];
    expect(rule.decide([vote(value)])).toMatchObject({ winners: [], spoiled });
  });

  it.each([
    { quorom: 2 },
    { quorum: '101%' },
    { candidates: ['a', 'a'] },
    { tieBreak: 'coin' },
    { field: 1 },
    { match: true },
    { tieBreak: 'majorityJudgment' },
  ])('refuse the options %o', (options) => {
    expect(() => builtInRule({ name: 'borda', options })).toThrow(Object.keys(options)[0]);
  });
});

const candidates = ['c', 'a', 'b'];
const ranking = fc.oneof(
  fc.shuffledSubarray([...candidates, 'x']),
  fc.constantFrom(candidates, [['a', 'b'], 'c'], ['C.', 'b']),
);
const scores = fc.oneof(fc.nat(2), fc.dictionary(fc.constantFrom(...candidates, 'x', 'A'), fc.nat(3)));

const majorityJudgment = (options: object) => medianScore({ ...options, tieBreak: 'majorityJudgment' });

describe.each([
  { make: majorityVote<string>, value: ranking, clear: 'a' },
  { make: plurality<string>, value: ranking, clear: 'a' },
  { make: borda<string>, value: ranking, clear: ['a'] },
  { make: schulze<string>, value: ranking, clear: ['a'] },
  { make: medianScore<string>, value: scores, clear: { a: 2, b: 1 } },
  { make: majorityJudgment, value: scores, clear: { a: 2, b: 1 } },
])('$make.name', ({ make, value, clear }) => {
  const weight = fc.constantFrom(0.1, 0.2, 0.3, 1, 1, 2.5);
  const answer = fc.oneof(
    { weight: 6, arbitrary: fc.tuple<[unknown, number]>(value, weight).map((given) => vote(...given)) },
    { weight: 1, arbitrary: fc.constantFrom(failed, late, abstained) },
  );
  const rounds = fc.array(answer, { maxLength: 9 });
  const rules = fc
    .record(
      {
        candidates: fc.constant(candidates),
        quorum: fc.constantFrom(2, '60%' as const),
        match: fc.constant('loose' as const),
      },
      { requiredKeys: [] },
    )
    .map((options) => make(options));

  it('gives the same outcome in any order, and from its name and options', async () => {
    const orders = rounds.chain((all) =>
      fc.tuple(fc.constant(all), fc.shuffledSubarray(all, { minLength: all.length })),
    );
    await fc.assert(
      fc.property(rules, orders, (rule, [answers, shuffled]) => {
        const { spoiled, ...outcome } = rule.decide(answers);
        expect(builtInRule(rule)?.decide(shuffled)).toEqual({
          ...outcome,
          spoiled: expect.arrayContaining([...spoiled]),
        });
      }),
    );
  });

  it('needs valid answers from more than half of the weight that has not abstained', () => {
    const winnerOf = (...others: RoundAnswer[]) => make({}).decide([...votes(clear, clear), ...others]).winner;
    expect(winnerOf(failed, abstained, abstained, abstained)).toBe('a');
    expect(winnerOf(failed, late)).toBeUndefined();
    expect(winnerOf(vote(null, 2))).toBeUndefined();
  });

  it('gives a reason whatever the answers are', async () => {
    const anything = fc.anything({ withBigInt: true, withMap: true, withNullPrototype: true, withSparseArray: true });
    await fc.assert(
      fc.property(rules, fc.array(anything), (rule, values) => {
        expect(rule.decide(votes(...values)).reason).toMatch(/\.$/);
      }),
    );
  });

  it('needs nothing only if the winner is certain, and never more than settles it', async () => {
    const property = fc.property(rules, rounds, (rule, answers) => {
      const onlyFirst = (count: number): RoundAnswer[] =>
        answers.map((one, index) => (index < count ? one : { ...late, weight: one.weight }));
      const resultOf = (given: RoundAnswer[]): unknown => {
        const outcome = rule.decide(given);
        return outcome.winner ?? ('median' in outcome && outcome.median);
      };
      const needs = Array.from({ length: answers.length + 1 }, (_, count) => rule.needs?.(onlyFirst(count)));
      for (const [count, needed] of needs.entries()) {
        if (needed === 0) expect(resultOf(onlyFirst(count))).toBe(resultOf(answers));
        const settledAt = needs.indexOf(0, count);
        if (settledAt === -1) continue;
        const responses = answers.slice(count, settledAt).filter(({ state }) => state !== 'late');
        expect(needed).toBeLessThanOrEqual(responses.reduce((tenths, one) => tenths + one.weight * 10, 0) / 10);
      }
    });
    await fc.assert(property, { numRuns: 500 });
  });

  it('settles a clear round early, and asks for half of the weight at first', () => {
    const rule = make({ candidates });
    expect(rule.needs?.([...votes(clear, clear, clear), late, late])).toBe(0);
    expect(rule.needs?.(Array.from({ length: 1_000 }, () => late))).toBe(500);
  });
});
