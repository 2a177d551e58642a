/**
 * `node scripts/mutations-holds.ts [--only NAME] [--dry-run]`: plants a bug in each hold of a run, and checks that
 * `checkRun` names a broken invariant. A test that fails only by its own assertions does not count.
 */
import { parseArgs } from 'node:util';
import { choosingOptions, type Mutation, plantEach, vitest } from './planting.ts';

interface HoldMutation extends Mutation {
  /** A test in which runs get this hold. */
  readonly test: string;
}

const journal = 'work/workflows/journal';

const mutations: readonly HoldMutation[] = [
  {
    name: 'stuck: the node that refuses the run keeps it',
    file: `${journal}/reducer.ts`,
    find: '  release(change, run);\n  if (holds)',
    replace: '  if (holds)',
    test: `${journal}/reducer.property.test.ts`,
  },
  {
    name: 'paused: a cancellation does not end the pause',
    file: `${journal}/rows/entries.ts`,
    find: " || kind === 'cancel') run.isPaused",
    replace: ') run.isPaused',
    test: `${journal}/reducer.property.test.ts`,
  },
  {
    name: 'copying: the hold outlasts the copy',
    file: `${journal}/deferred-work.ts`,
    find: '  run.copying = undefined;\n',
    replace: '',
    test: `${journal}/lineage.test.ts`,
  },
  {
    name: 'suspended: the last answer does not end the suspension',
    file: `${journal}/doubts.ts`,
    find: '  run.isSuspended = false;\n',
    replace: '',
    test: 'simulation/operations/restores.test.ts',
  },
  {
    name: 'parked: no timer wakes the run',
    file: `${journal}/owners.ts`,
    find: 'if (run.parkedUntil !== forEver) context.schedule(',
    replace: 'if (run.parkedUntil === forEver) context.schedule(',
    test: `${journal}/lines.property.test.ts`,
  },
  {
    name: 'inLine: a run that has got a worker stays in its line',
    file: `${journal}/owners.ts`,
    find: '  run.isInLine = false;\n',
    replace: "  if (chosen === 'unserved') run.isInLine = false;\n",
    test: `${journal}/lines.property.test.ts`,
  },
  {
    name: 'agentPaused: an unpause releases no run',
    file: 'features/pauses/validator/part.ts',
    find: '  else releaseSome(change, holderOf(named));\n',
    replace: '',
    test: 'features/pauses/pauses.property.test.ts',
  },
];

const suiteOf = ({ test }: HoldMutation): string[] => [...vitest, `test/${test}`];

plantEach(mutations, {
  ...parseArgs({ options: choosingOptions }).values,
  folder: 'src',
  suites: [[...vitest, ...mutations.map(({ test }) => `test/${test}`)]],
  catch: (mutation, failureOf) => /invariants of a run:\n(.*?): \{/.exec(failureOf(suiteOf(mutation)) ?? '')?.[1],
});
