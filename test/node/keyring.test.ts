import { expect, it } from 'vitest';
import { seededRng } from '../../src/base/runtime/clock.ts';
import { afterStep, type Keyring, keyringAtStart, steps } from '../../src/node/gatekeeper/keyring.ts';

it('all nodes accept the keys that the others use, however two rotations interleave', () => {
  for (let seed = 1; seed <= 2_000; seed++) {
    const rng = seededRng(seed);
    const rings = [0, 1].map(() => keyringAtStart('a', undefined));
    const plans = ['b', 'c'].map((key) =>
      steps.flatMap((step) => (rng.float() < 0.5 ? [0, 1] : [1, 0]).map((node) => ({ key, step, node }))),
    );
    while (plans.some((plan) => plan.length > 0)) {
      const plan = plans[rng.float() < 0.5 ? 0 : 1] ?? [];
      const move = plan.shift();
      if (move === undefined) continue;
      const next = afterStep(rings[move.node] as Keyring, move.step, move.key);
      if (next === undefined) plan.length = 0;
      else rings[move.node] = next;
      const fits = rings.every(({ used }) => rings.every(({ accepted }) => accepted.includes(used)));
      expect(fits, `seed ${seed}`).toBe(true);
    }
    expect(keyringAtStart('a', rings[0])).toBe(rings[0]);
    expect(keyringAtStart('z', rings[0]).accepted).toEqual(['z']);
  }
});
