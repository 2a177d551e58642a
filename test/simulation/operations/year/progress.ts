/** Once faults end, all work finishes, or health names it. */
import type { WorkflowStatus } from '../../../../src/index.ts';
import type { Deployment } from '../deployment.ts';
import { ask, during } from './callers.ts';

/** Health names a run that has waited for a minute, and looks every ten seconds. */
const patienceMs = 100_000;
const lookMs = 5_000;

/** Waits for the runs that are open now, in all homes. That includes calls, children, invitations and stand-ins. */
export async function checkProgress(d: Deployment): Promise<void> {
  const goesOn = during(d, patienceMs);
  const openRuns = () => ask(d, (mesh) => mesh.workflows.list({ open: true, limit: 1_000 }), goesOn);
  const isNamed = ({ id }: WorkflowStatus): boolean =>
    d.programs.some(({ health }) => health?.findings.some(({ found }) => found.includes(`'${id}'`)));
  let left = await openRuns();
  const due = new Set(left.map(({ id }) => id));
  while (!left.every(isNamed) && goesOn()) {
    await d.sleep(lookMs);
    left = (await openRuns()).filter(({ id }) => due.has(id));
  }
  for (const run of left) {
    if (isNamed(run)) d.record.count('runs that health named');
    else
      d.record.violated('progress', `'${run.id}' does not finish, and health does not name it: ${run.delay?.message}`);
  }
}
