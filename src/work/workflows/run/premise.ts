/** A *premise* is a value that a run stores before its first call begins, so that its replays start from the same. */
import { encodeLarge } from '../../../base/encoding/codec.ts';
import type { Value } from '../../../base/value.ts';
import { decoded } from '../failures.ts';
import type { Written } from '../journal/commands.ts';
import type { Execution } from './execution.ts';

const premiseNote = 'premise';

/** The value must not change afterwards. */
export function setPremise(execution: Execution, value: Value): void {
  const note = (): Written => ({ kind: 'began', name: premiseNote, value: encodeLarge('The state', value) });
  execution.tell({ type: 'premise', note });
}

/** Resolves with what this execution or an earlier one has given to `setPremise`. */
export async function premiseOf({ state, journal }: Execution): Promise<Value> {
  const { entries, premise } = state;
  const index = entries.findIndex(
    ({ kind, call, name }) => kind === 'began' && call === undefined && name === premiseNote,
  );
  return decoded(index < 0 ? premise?.().value : await journal.valueAt(index));
}
