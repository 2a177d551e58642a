/** The fields that features add to the head of a run, and the packing of a head with them. */

import type { Value } from '../../../../base/value.ts';
import { coreFieldsOf, type Run, unpackRun } from './run.ts';

export interface RunField<T = unknown> {
  /** Its position in the stored head, which never changes. A new field takes the first that is free. */
  readonly at: number;
  of(run: Run): T;
  set(run: Run, value: T): void;
  /** Returns what the head stores. */
  packed(run: Run): Value;
}

/** Declares a field, which its part must also list. `unset` is its value in a new run. */
export function runField<T extends Value>(at: number, unset: NoInfer<T>): RunField<T> {
  const of = (run: Run): T => (run.ofFeatures[at] ?? unset) as T;
  function set(run: Run, value: T): void {
    if (value === of(run)) return;
    // The list may be the stored row itself.
    run.ofFeatures = Object.assign(run.ofFeatures.slice(), { [at]: value });
  }
  return { at, of, set, packed: of };
}

/** Declares a field for the id of another run. That of a message's sender is in the head already, so `true` stands for it. */
export function runIdField(at: number): RunField<string | undefined> {
  const stored = runField<string | true | undefined>(at, undefined);
  function of(run: Run): string | undefined {
    const id = stored.of(run);
    // The sender may have changed since the head was read.
    return id === true ? unpackRun(run.number, run.ofFeatures).sender?.run : id;
  }
  function packed(run: Run): Value {
    const id = of(run);
    return id && (id === run.sender?.run || id);
  }
  return { at, of, set: stored.set, packed };
}

/** The fields before `ended`. They are always stored. */
const usualFields = 14;

/** Each step writes the head. So it ends with its last field that is set, and most runs set none of the later ones. */
export function packerOf(added: readonly RunField[]): (run: Run) => readonly Value[] {
  const positions = Array.from({ length: Math.max(0, ...added.map(({ at }) => at + 1)) }, (_, at) => at + 1);
  const ofCore = coreFieldsOf(unpackRun(0, positions));
  const clash = added.find(
    ({ at }, index) => ofCore[at] !== undefined || added.findIndex((one) => one.at === at) < index,
  );
  if (clash !== undefined)
    throw new Error(`Two fields of a run have the position ${clash.at}. Give the new one a free one.`);
  const inOrder = added.toSorted((one, other) => one.at - other.at);
  function allFieldsOf(run: Run): Value[] {
    const fields = coreFieldsOf(run);
    for (const field of inOrder) fields[field.at] = field.packed(run);
    return fields;
  }
  const unset = allFieldsOf(unpackRun(0, []));
  return (run) => {
    const fields = allFieldsOf(run);
    let { length } = fields;
    while (length > usualFields && fields[length - 1] === unset[length - 1]) length -= 1;
    return fields.slice(0, length);
  };
}
