/**
 * Long work with steering, compaction and nested sub-agents, through crashes, stops and deploys. No finished model call
 * is repeated, and no message is lost or doubled. `long-turns/checker.ts` has all rules.
 */
import { expect, it } from 'vitest';
import { seeds, size } from '../seeds.ts';
import { brokenIn } from './long-turns/checker.ts';
import { play } from './long-turns/world.ts';

it.each(seeds(6))('steered work loses and repeats nothing, seed %i', async (seed) => {
  const world = await play(seed, { steps: size(40, 200), isSingle: false, planted: undefined });
  expect(brokenIn(world)).toEqual({});
});

it.each(seeds(2))('one long turn loses and repeats nothing, seed %i', async (seed) => {
  const steps = size(70, 200);
  const world = await play(seed, { steps, isSingle: true, planted: undefined });
  expect(brokenIn(world)).toEqual({});
  const answers = world.history.filter(({ role }) => role === 'assistant');
  expect(answers.map(({ parts }) => parts.filter(({ type }) => type === 'step-start').length)).toEqual([steps]);
});

it.each([
  ['summary outside of a step', 'no finished summary is repeated'],
  ['no steering', 'the model reads a message in its next call'],
  ['manager unprotected', "the user never reads the manager's question"],
] as const)('the checker finds a planted fault: %s', { tags: ['large'] }, async (planted, rule) => {
  const world = await play(1, { steps: 100, isSingle: planted !== 'no steering', planted });
  expect(Object.keys(brokenIn(world))).toContain(rule);
});
