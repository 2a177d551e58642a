import { expect, it } from 'vitest';
import type { Principal } from '../../src/base/access/access.ts';
import { currentChain, type RunScope, runScope } from '../../src/base/run-scope.ts';
import { askedByRun, openRun } from '../../src/control/serving/open-runs.ts';

it('lets a client continue only the chain of a run that it is executing', () => {
  const [ada, bob] = [{ subject: 'ada' }, { subject: 'bob' }] as Principal[];
  const chain = { origin: 'first', since: 1, depth: 2 };
  const place = { tenure: { over: { aborted: false }, chainBelow: () => chain } } as RunScope;
  const opened = runScope.run(place, () => openRun(ada, 'run'));
  expect(askedByRun('run', ada, currentChain)).toBe(chain);
  expect(askedByRun('run', bob, currentChain)).toBeUndefined();
  expect(askedByRun('other', ada, currentChain)).toBeUndefined();
  opened[Symbol.dispose]();
  expect(askedByRun('run', ada, currentChain)).toBeUndefined();
});
