import { takeFirst } from '../../base/collections/take-first.ts';
import { surveyOf } from '../../base/reporting/activity.ts';
import type { Mesh } from '../../node/mesh.ts';
import { Absence } from './absence.ts';
import { act, unpausingOf, unpausingWorkflow } from './actions.ts';
import type { Application, Pause, PauseRow, WorkPauseRow } from './application-rows.ts';
import { FailureCounter } from './failures.ts';
import type { Overview } from './overview.ts';

const timeoutMs = 2_000;
const maxPauses = 100;
const maxOperations = 5;

export class ApplicationReader {
  readonly #mesh: Mesh;
  readonly #failures: FailureCounter;

  constructor(mesh: Mesh) {
    this.#mesh = mesh;
    this.#failures = new FailureCounter(mesh);
  }

  async readActivity(signal: AbortSignal): Promise<Pick<Application, 'activity'>> {
    const { kinds, silent } = await surveyOf(this.#mesh).activity(signal);
    return { activity: { kinds, silent } };
  }

  /** `runs` and `queues` are those of the overview. Rejects if the validators do not answer. */
  async read({ runs, queues }: Pick<Overview, 'runs' | 'queues'>, signal: AbortSignal): Promise<Application> {
    const mesh = this.#mesh;
    const absence = new Absence(mesh);
    const options = { timeoutMs, signal, onAbsent: absence.onAbsent };
    const unlessAbsent = <T>(reading: Promise<T>): Promise<T | undefined> => absence.or('', reading, undefined);
    const [{ kinds, errors, silent }, pauses = [], operations = []] = await Promise.all([
      surveyOf(mesh).activity(signal),
      unlessAbsent(takeFirst(mesh.agents.allPaused(options), maxPauses)),
      unlessAbsent(takeFirst(mesh.operationsLog.list(options), maxOperations)),
    ]);
    const signs = { errors, runs, operations, absent: absence.names };
    const failures = await unlessAbsent(this.#failures.read(signs, options));
    const failedTasks = await unlessAbsent(this.#failures.readTasks(queues, signs, options));
    return {
      activity: { kinds, silent },
      failures,
      failedTasks,
      pauses: pauses.flatMap(ofAgents),
      workPauses: pauses.flatMap(ofWork),
      operations,
    };
  }
}

function ofAgents({ sort, name, by = '', reason, since = 0 }: Pause): PauseRow[] {
  if (sort !== 'kind' && sort !== 'agent') return [];
  const target = { kind: name.replace(/\/.*/s, ''), id: sort === 'agent' ? name : undefined };
  return [{ ...target, by, reason, since, acts: [unpausingOf(target)] }];
}

function ofWork({ sort, ...pause }: Pause): WorkPauseRow[] {
  if (sort === 'workflow') return [{ sort, ...pause, acts: [unpausingWorkflow(pause.name)] }];
  return sort === 'queue' ? [{ sort, ...pause, acts: [act('Resume', 'tasks resume', { queue: pause.name })] }] : [];
}
