/**
 * Plans in which the validators change as they do when hosts restart: to other nodes altogether, and back.
 * Every host reads and writes all the while, because an answer is stale only for a moment.
 */
import { type Rng, seededRng } from '../../../src/base/runtime/clock.ts';
import { maxFaulty } from '../../../src/protocols/pbft/group.ts';
import { disturbances, type Fault, type Plan, planFor } from './plan.ts';

/** The validators of each epoch, the founders first. */
const courses: readonly (readonly (readonly number[])[])[] = [
  '0 1 0 1 0',
  '0 1 2 0',
  '0 012 2 012',
  '012 0 012 1',
  '012 3 012',
  '012 345 012',
  '012 312 342 345',
  '01 23 1 01',
  '012 0123 012 3',
  '0123 4567 0123',
  '0123 4 0123',
].map((course) => course.split(' ').map((validators) => [...validators].map(Number)));

const stageMs = 900;

export function handOverPlanFor(seed: number): Plan {
  const rng = seededRng(seed * 2246822519);
  for (let skip = 0; skip < 4; skip++) rng.float();
  const [founders = [], ...later] = courses[rng.below(courses.length)] ?? [];
  const nodes = Math.max(...founders, ...later.flat()) + 1;
  const chaosMs = (later.length + 1) * stageMs;
  const bearsLiars = rng.float() < 0.7;
  const faultyOf = (validators: readonly number[]): number => (bearsLiars ? maxFaulty(validators.length) : 0);
  const changes = later.flatMap((validators, index): Fault[] => {
    const at = (index + 0.5) * stageMs + rng.below(200);
    return [{ kind: 'reconfigure', at, validators, f: faultyOf(validators) }, ...restarts(rng, nodes, at)];
  });
  const { conditions, ...usual } = planFor(seed);
  return {
    ...usual,
    n: founders.length,
    f: faultyOf(founders),
    spares: nodes - founders.length,
    conditions: { ...conditions, loss: conditions.loss / 3, maxDelay: Math.min(conditions.maxDelay, 20) },
    chaosMs,
    faults: [
      { kind: 'load', everyMs: 4 + rng.below(8) },
      ...changes,
      ...usual.faults.filter(({ kind }) => kind === 'badClient'),
      ...(rng.float() < 0.6 ? disturbances(rng, nodes, chaosMs) : []),
    ],
  };
}

/** A node restarts, or is cut off, while a change is on its way. */
function restarts(rng: Rng, nodes: number, changeAt: number): Fault[] {
  const replica = rng.below(nodes);
  const at = changeAt - 200 + rng.below(400);
  const until = at + 20 + rng.below(500);
  const draw = rng.float();
  if (draw < 0.5) return [{ kind: 'crash', replica, at, backAt: until }];
  return draw < 0.75 ? [{ kind: 'partition', side: [replica], symmetric: rng.float() < 0.5, at, until }] : [];
}
