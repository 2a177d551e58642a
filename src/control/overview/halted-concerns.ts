/** The concerns about work that should be moving and is not: one for each cause, the oldest first. Pure. */
import type { Finding, HaltedWork } from '../../base/reporting/finding.ts';
import { byCause, ofHalted } from '../../base/reporting/halted.ts';
import { nameOfWorkflow } from '../../base/reporting/run-names.ts';
import { plural } from '../text.ts';
import type { Concern } from './overview.ts';

function titleOf({ sort, name, count }: HaltedWork): Pick<Concern, 'what' | 'about'> {
  const is = count === 1 ? 'is' : 'are';
  if (sort === 'queue') return { what: `No worker takes the tasks of ${name}`, about: { sort, id: name } };
  if (sort === 'task')
    return { what: `${plural(count, 'task')} of ${name} ${is} halted`, about: { sort: 'queue', id: name } };
  if (sort === 'tick') return { what: `Schedule ${name} is halted`, about: { sort: 'schedule', id: name } };
  return { what: `${plural(count, 'run')} of ${nameOfWorkflow(name)} ${is} halted` };
}

/** `findings` may be those of several nodes. */
export function ofHaltedWork(findings: readonly Finding[]): Concern[] {
  const causes = byCause(findings.flatMap(({ check, halted = [] }) => (check === 'halted' ? halted : [])));
  return causes.flatMap((cause) =>
    ofHalted([cause]).map(({ found, advice }): Concern => {
      const why = `${found.replace(/^[a-z]/, (letter) => letter.toUpperCase())}.`;
      return { sort: 'broken', about: { sort: 'run', id: cause.example }, ...titleOf(cause), why, advice };
    }),
  );
}
