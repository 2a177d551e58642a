/** Answers as models write them. */
import { createHash } from 'node:crypto';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { RoundAnswer } from '../../../src/features/rounds/api/round.ts';
import { borda } from '../../../src/features/rounds/rules/borda.ts';
import { majorityVote, plurality } from '../../../src/features/rounds/rules/first-choices.ts';
import { looseKeyOf } from '../../../src/features/rounds/rules/loose-key.ts';
import { medianScore } from '../../../src/features/rounds/rules/median-score.ts';
import { schulze } from '../../../src/features/rounds/rules/schulze.ts';

const vote = (value: unknown, weight = 1): RoundAnswer => ({ agent: 'judge/1', weight, state: 'answered', value });
const votes = (...values: unknown[]): RoundAnswer[] => values.map((value) => vote(value));
const match = 'loose';

describe('loose matching', () => {
  it.each([
    'yes|Yes|YES\n|**Yes.**|**Yes**.|"Yes."|“yes”|`yes`|```\nyes\n```|Ｙｅｓ！|- Yes|## **Yes**|\ufeffyes|_yes_',
    'needs work|Needs_Work|needs-work|NeedsWork|needs\u00a0 work',
    'a|(A)|[[A]]|A.|**(A)**',
    'Option A|Option **A**|option: "a"|option_a',
    "don't ship|Don’t ship!|dont ship",
    'gpt-4|GPT 4|GPT4',
    'C++|**c++**|Ｃ＋＋.',
    '-1.5|−1.5|"-1.5".|－１．５',
    'sí|¡SÍ!|si\u0301',
    'oui|« Oui ! »',
    'да|«Да».|ДА',
    'σωστός|ΣΩΣΤΌΣ',
    'hayır|HAYIR',
    'iyi|İYİ',
    'straße|STRASSE|STRAẞE',
    '方案A|「方案 Ａ」。',
    'ダメ|ﾀﾞﾒ｡',
    'हाँ|हाँ।',
    'نعم|\u200fنعم.',
  ])('joins %j', (spellings) => {
    const all = spellings.split('|');
    expect(plurality({ candidates: all.slice(0, 1), match }).decide(votes(...all)).spoiled).toEqual([]);
  });

  it.each([
    'C|C++|C#|C--|C-|C+|C*',
    '1.5|15|-15|+15|.15|1,5|1 5|1-5|1/5|1:5|15%|$15|<15|1⁵|15"',
    '1e5|1e-5|1 1/2|11/2|(0,1)|[0,1]|x-y|xy|(a+b) * c|a+b * c',
    '15|- 15|١٥|١ ٥|١٫٥|๑๕|๑ ๕|温度-5|温度5',
    '|?|!|*|**|=|!=|👍|👎',
    'si|sí|.NET|net|yes|~~yes~~|not yes|はは|ばば|कल|काल',
  ])('keeps %j apart', (names) => {
    const all = names.split('|');
    expect(plurality({ match }).decide(votes(...all)).ranking).toEqual(all.toSorted());
  });

  it('has the same keys in every release and runtime, because exported rounds rely on them', () => {
    const digest = createHash('sha256');
    for (let code = 0; code <= 0xffff; code++) {
      const one = String.fromCharCode(code);
      digest.update(looseKeyOf(`${one}ab${one}cd 1 ${one}`));
    }
    expect(digest.digest('hex')).toMatchInlineSnapshot(
      `"9b7c8393b63d2a6d4edbade2ec896a99a4a4c443ee062ea91a400dfa1a0443fb"`,
    );
    // Unicode 16 has added these case pairs.
    for (const capital of ['\ua7cb', '\u1c89', '\u{10d50}']) expect(looseKeyOf(capital)).toBe(capital);
  });

  it('gives the winner as it is listed, or else in its usual spelling', () => {
    expect(majorityVote({ candidates: [true, false], match }).decide(votes('True.', true, false)).winner).toBe(true);
    expect(plurality({ match }).decide(votes('yes', 'Yes', 'yes\n', 'no', 'no')).winner).toBe('yes');
    expect(plurality({ match }).decide(votes('Paris', 'Paris', 'paris')).winner).toBe('Paris');
  });

  it('reads rankings and scores, and spoils what is ambiguous', () => {
    const options = { candidates: ['a', 'b'], quorum: 1 } as const;
    const outcome = { winner: 'b', spoiled: [{ cause: "it names 'a' twice" }] };
    for (const rule of [borda(options), schulze(options)])
      expect(rule.decide(votes(['B.', ['A']], ['a', 'A']))).toMatchObject(outcome);
    expect(medianScore(options).decide(votes({ A: 1, B: 2 }, { a: 9, A: 9 }))).toMatchObject(outcome);
    const rule = plurality({ candidates: ['us', 'US'], quorum: 1 });
    expect(rule.decide(votes('US', 'Us'))).toMatchObject({ winner: 'US', spoiled: [{ weight: 1 }] });
  });
});

const candidates = ['a', 'b'];

it.each([
  [plurality(), ['yes', 'Yes', 'yes\n', 'no', 'no'], "'Yes', 'yes' and 'yes\\n' differ only in case"],
  [majorityVote({ candidates, match: 'exact' }), ['A.'], "'a' and 'A.' differ only in case"],
  [schulze({ candidates }), [candidates, ['x', 'a']], "The candidates do not include 'x'."],
  [schulze({ candidates }), [candidates, ['b']], "Some answers omit 'a',"],
  [borda(), [candidates, ['b', 'x', 'y', 'a']], "omit 'x' and 'y', which counts as last place. Set 'candidates'"],
  [medianScore(), [{ a: 9, b: 2 }, { b: 2 }], "The ranking leaves out 'a',"],
  [medianScore(), [{ a: 9 }, { a: 9, b: 2 }, { a: 1, b: 2 }], "A missing score for 'b' counts as the lowest."],
])('a rule warns by default (%#)', (rule, values, warning) => {
  expect(rule.decide(votes(...values)).reason).toContain(warning);
});

it('a rule does not warn of candidates that were listed apart', () => {
  expect(plurality({ candidates: ['us', 'US'] }).decide(votes('US')).reason).toBe("'US' wins with 1 of 1 votes.");
});

describe('majority judgment', () => {
  const rule = medianScore({ tieBreak: 'majorityJudgment' });

  it('breaks a tie of medians, and says so', () => {
    expect(rule.decide(votes({ a: 8, b: 10 }, { a: 8, b: 8 }, { a: 2, b: 8 }))).toMatchObject({
      winners: ['b'],
      median: 8,
      reason: "'b' and 'a' tie with a median score of 8, and 'b' wins by majority judgment.",
    });
    const { winner, winners } = rule.decide(votes({ a: 1, b: 2 }, { a: 2, b: 1 }));
    expect([winner, winners]).toEqual([undefined, ['a', 'b']]);
  });

  /** The textbook's majority value: takes out the lower median again and again. A missing score is 0. */
  function majorityValue(scores: readonly number[]): string {
    const left = scores.toSorted();
    return scores.map(() => left.splice(Math.floor((left.length - 1) / 2), 1)).join('');
  }

  it('orders equal medians as the textbook does, at any scale of the weights', async () => {
    const score = fc.integer({ min: 1, max: 3 });
    const ballot = fc.record<Record<string, number>>({ a: score, b: score, c: score }, { requiredKeys: ['a', 'b'] });
    const juries = fc.array(fc.tuple(ballot, fc.integer({ min: 1, max: 4 })), { minLength: 1, maxLength: 8 });
    const property = fc.property(juries, fc.constantFrom(1, 8, 10), (jury, divisor) => {
      const answers = jury.map(([scores, weight]) => vote(scores, weight / divisor));
      const of = (name: string) =>
        majorityValue(jury.flatMap(([scores, weight]) => Array(weight).fill(scores[name] ?? 0)));
      const { scores } = medianScore().decide(answers);
      const expected = scores.toSorted((x, y) => y.score - x.score || of(y.candidate).localeCompare(of(x.candidate)));
      expect(rule.decide(answers).scores).toEqual(expected);
    });
    await fc.assert(property, { numRuns: 1_000 });
  });
});
