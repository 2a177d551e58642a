/** Puts the recent errors of one node, or of all, into a finding. Pure. */
import { shellTerm } from '../terms.ts';
import type { ErrorGroup } from './activity.ts';
import { duration } from './figures.ts';
import { type Finding, warn } from './finding.ts';
import { printable } from './printable.ts';
import { nameOfWorkflow } from './run-names.ts';

const maxNamed = 3;

/** `groups` are the errors of the last `ms`, the largest first. There is at least one. */
export function ofErrors(groups: readonly ErrorGroup[], ms: number): Finding {
  const { sort, name } = groups[0] as ErrorGroup;
  const about = { sort, name };
  const named = groups.slice(0, maxNamed).map(describe).join('; ');
  const found = `in the last ${duration(ms)}, ${named}${groups.length > maxNamed ? '; and more' : ''}`;
  const term = groups.every((group) => group.name === name) ? `${shellTerm(sort, name)} ` : '';
  const advice = `The log has the stack. Count them with: quorate workflows list ${term}state=failed --since 1h --count-by error,release`;
  return { ...warn('failures', printable(found), printable(advice)), about };
}

function describe({ count, workflow, release, error }: ErrorGroup): string {
  const runs = `${count} ${count === 1 ? 'run' : 'runs'} of ${nameOfWorkflow(workflow)}`;
  return `${runs}${release === undefined ? '' : ` (${release})`} failed: ${error}`;
}
