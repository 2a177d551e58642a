/** Quorate on a problem: one variable for each seed, on a simulated node. */
import type { Mesh, Variable } from '../../src/index.ts';
import { simulateMesh } from '../../src/testing.ts';
import { at, type Point, type Problem, randomValue, type Setting, times } from './problem.ts';
import { type Random, seeded } from './random.ts';
import { measureRegret, type Outcome } from './regret.ts';

export type Learning = Pick<Variable<unknown>, 'suggest' | 'trial' | 'rate' | 'get'>;

/** A node takes in ratings ten times a second. */
export const batchMs = 110;

/** The default is random, so that it gives no hint. */
function optionsOf(setting: Setting, random: Random) {
  const value = randomValue(setting, random);
  if ('choices' in setting) return { choices: times(setting.choices, String), default: String(value) };
  const { min, max, isLog } = setting;
  return { min, max, default: value, scale: isLog ? 'log' : 'linear' } as const;
}

export function define({ variables }: Mesh, name: string, { space, cost }: Problem, random: Random): Learning {
  const goal = cost && ({ goal: 'lowest', unit: cost.unit } as const);
  const all = space.map((setting) => optionsOf(setting, random));
  if (all.length > 1) {
    const settings = Object.fromEntries(all.map((options, index) => [`setting${index}`, options]));
    return variables.joint(name, { settings, learn: goal });
  }
  const options = { ...at(all, 0), learn: goal ?? true };
  return options.choices === undefined ? variables.float(name, options) : variables.choice(name, options);
}

export function pointOf(value: unknown, { space }: Problem): Point {
  if (space.length === 1) return [Number(value)];
  return space.map((_, index) => Number((value as Record<string, unknown>)[`setting${index}`]));
}

export async function measureQuorate(problem: Problem, seeds: readonly number[]): Promise<Outcome> {
  await using sim = await simulateMesh({ skipIdle: false, nodes: 1, seed: 1 });
  const [mesh] = sim.nodes;
  const random = seeded(0);
  const variables = seeds.map((seed) => define(mesh, `seed${seed}`, problem, random));
  const nameOf = (context: number): string | undefined => (problem.contexts > 1 ? `context${context}` : undefined);

  return await measureRegret(problem, seeds, {
    async ask(firstTrial, context) {
      const requests = times(problem.batch, (offset) => ({
        context: nameOf(context),
        by: problem.reporter?.(firstTrial + offset),
      }));
      const trialsOf = (variable: Learning) => Promise.all(requests.map((request) => variable.trial(request)));
      const trials = await Promise.all(variables.map(trialsOf));
      return {
        points: trials.map((own) => own.map(({ value }) => pointOf(value, problem))),
        async rate(scores) {
          const tickets = trials.flat();
          for (const [index, score] of scores.flat().entries()) {
            if (score !== null) await mesh.variables.rate(at(tickets, index).id, score);
          }
          await sim.advance(batchMs);
        },
      };
    },
    async best(context) {
      const values = await Promise.all(variables.map((variable) => variable.get({ context: nameOf(context) })));
      return values.map((value) => pointOf(value, problem));
    },
  });
}
