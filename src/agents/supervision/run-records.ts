/**
 * The records of the strong agents that run here. A run takes its record after its name, and saves only through it. Its
 * spec keeps the state that it started from, and says with `isRecorded` that the validators have later ones.
 */
import { isQuorateError, QuorateError } from '../../base/errors.ts';
import type { AgentRecords } from '../states/agent-records.ts';
import { recordLeaseMs } from '../states/commands.ts';
import type { RecordHold } from '../states/held-record.ts';
import { includes, type Saved } from '../states/lineage.ts';
import type { SavedStates } from '../states/saved-states.ts';
import type { Run } from './run.ts';
import { nextRun } from './spec.ts';
import type { WrittenSpecs } from './written-specs.ts';

export interface RunRecordsParts {
  readonly records: AgentRecords;
  readonly specs: WrittenSpecs;
  readonly states: SavedStates;
}

export class RunRecords {
  readonly #parts: RunRecordsParts;

  constructor(parts: RunRecordsParts) {
    this.#parts = parts;
  }

  /** A node of an earlier release reads states only from specs. Beside one, they stay there unless they have left. */
  isWanted(run: Run): boolean {
    const { specs } = this.#parts;
    if (run.token === undefined) return false;
    return run.record !== undefined || specs.mayStore || specs.newest(run.id)?.spec.isRecorded === true;
  }

  /**
   * Gives the run its record, and returns the saves in it. Returns undefined while the validators keep no records.
   * Throws if they do not answer, or if another run holds it.
   */
  async take(run: Run, signal?: AbortSignal): Promise<readonly Saved[] | undefined> {
    const { records, specs, states } = this.#parts;
    const { id, kind, token } = run;
    if (!(await records.areKept({ signal, timeoutMs: recordLeaseMs }))) return undefined;
    const holding = await records.hold(
      { id, of: kind, mode: 'supervised', token },
      { signal, timeoutMs: recordLeaseMs },
    );
    if (holding.outcome !== 'taken') throw new QuorateError('CONFLICT', stillHeld, { id });
    try {
      const spec = specs.newest(id)?.spec;
      if (spec?.term === run.term && spec.host === specs.self && !spec.isRecorded)
        specs.write(id, spec, { isRecorded: true });
    } catch (error) {
      void holding.record.release();
      throw error;
    }
    run.keep(holding.record);
    return holding.saves.map((save) => states.savedOf(save));
  }

  /** Returns false, and saves nothing, while the validators keep no records. Throws as `AgentContext.save`. */
  async save(run: Run, state: Uint8Array): Promise<boolean> {
    try {
      const record = run.record ?? (await this.#takeLate(run));
      await record?.saveEncoded(state);
      return record !== undefined;
    } catch (error) {
      if (!isQuorateError(error, 'GRANT_LOST')) throw error;
      throw new QuorateError('NOT_REGISTERED', error.message, error.data, { cause: error });
    }
  }

  /** A run that began during an upgrade takes its record at its first save afterwards. */
  async #takeLate(run: Run): Promise<RecordHold | undefined> {
    const { specs } = this.#parts;
    const { id } = run;
    const saves = await this.take(run);
    const { record, saved } = run;
    if (saves === undefined || record === undefined) return undefined;
    const spec = specs.newest(id)?.spec;
    const isCurrent = spec?.term === run.term && spec.host === specs.self;
    if (saved !== undefined && saves.every((other) => includes(saved, other))) {
      record.replace([saved], saved.stored?.bytes);
      return record;
    }
    // Its next run starts from what the record has.
    void record.release();
    if (isCurrent) specs.write(id, spec, { term: nextRun(spec.term) });
    return record;
  }
}

const stillHeld =
  'its last run still holds its state. It starts by itself when that run has ended, or 10 s after its node was lost.';
