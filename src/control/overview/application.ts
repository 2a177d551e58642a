/** Reads the parts of the overview that are about the application: its activity, failures, pauses and operators. */
import { ignoring } from '../../base/catching.ts';
import { takeFirst } from '../../base/collections/take-first.ts';
import { surveyOf } from '../../base/reporting/activity.ts';
import type { Mesh } from '../../node/mesh.ts';
import { Absence } from './absence.ts';
import { unpausingOf } from './actions.ts';
import type { Application } from './application-rows.ts';
import { FailureCounter } from './failures.ts';
import type { RunRow } from './overview.ts';

const timeoutMs = 2_000;
const maxPauses = 100;
const maxOperations = 5;

export class ApplicationReader {
  readonly #mesh: Mesh;
  readonly #failures: FailureCounter;

  constructor(mesh: Mesh) {
    this.#mesh = mesh;
    this.#failures = new FailureCounter(mesh.workflows);
  }

  async readActivity(signal: AbortSignal): Promise<Pick<Application, 'activity'>> {
    const { kinds, silent } = await surveyOf(this.#mesh).activity(signal);
    return { activity: { kinds, silent } };
  }

  /** `runs` are those of the overview. Rejects if the validators do not answer. */
  async read(runs: readonly RunRow[], signal: AbortSignal): Promise<Application> {
    const mesh = this.#mesh;
    const absence = new Absence(mesh);
    const options = { timeoutMs, signal, onAbsent: absence.onAbsent };
    // A mesh that has not finished its upgrade stores none of this.
    const ifStored = <T>(reading: Promise<T>): Promise<T | undefined> =>
      absence.or('', reading.catch(ignoring('WRONG_VERSION')), undefined);
    const [{ kinds, errors, silent }, pauses = [], operations = []] = await Promise.all([
      surveyOf(mesh).activity(signal),
      ifStored(takeFirst(mesh.agents.paused(options), maxPauses)),
      ifStored(takeFirst(mesh.operationsLog.list(options), maxOperations)),
    ]);
    const failures = await ifStored(this.#failures.read({ errors, runs, operations, absent: absence.names }, options));
    return {
      activity: { kinds, silent },
      failures,
      pauses: pauses.map((pause) => ({ ...pause, acts: [unpausingOf(pause)] })),
      operations,
    };
  }
}
