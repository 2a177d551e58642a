/**
 * The records of the strong agents that run here. A run takes its record after its name, and saves only through it. Its
 * spec keeps the state that it started from, and says with `isRecorded` that the validators have later ones.
 */
import { isQuorateError, QuorateError } from '../../base/errors.ts';
import type { AgentRecords } from '../states/agent-records.ts';
import { recordLeaseMs } from '../states/commands.ts';
import type { RecordHold } from '../states/held-record.ts';
import type { Saved } from '../states/lineage.ts';
import type { SavedStates } from '../states/saved-states.ts';
import type { Run } from './run.ts';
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

  /** Gives the run its record, and returns the saves in it. Throws if another run holds it, or without a quorum. */
  async take(run: Run, signal?: AbortSignal): Promise<readonly Saved[]> {
    const { records, specs, states } = this.#parts;
    const { id, kind, token } = run;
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

  async save(record: RecordHold, state: Uint8Array): Promise<void> {
    try {
      await record.saveEncoded(state);
    } catch (error) {
      if (!isQuorateError(error, 'GRANT_LOST')) throw error;
      throw new QuorateError('NOT_REGISTERED', error.message, error.data, { cause: error });
    }
  }
}

const stillHeld =
  'its last run still holds its state. It starts by itself when that run has ended, or 10 s after its node was lost.';
