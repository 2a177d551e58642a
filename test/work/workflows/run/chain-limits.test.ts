import { expect, it } from 'vitest';
import type { ChainLimits } from '../../../../src/base/chain.ts';
import { checkChain } from '../../../../src/work/workflows/run/chain-limits.ts';
import type { Tenure } from '../../../../src/work/workflows/run/tenure.ts';

const at = (depth: number, limits?: ChainLimits) => () =>
  checkChain({ run: { limits }, state: { calls: {} } } as Tenure, { origin: 'first', since: 0, depth });

it('a chain without a limit stops once, beyond a depth of 10,000', () => {
  expect(at(10_001)).toThrow('maxDepth (10000)');
  for (const check of [at(10_000), at(10_002), at(10_001, { maxDepth: 20_000 })]) expect(check).not.toThrow();
});
