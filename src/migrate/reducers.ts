/** Which reducers each earlier format has, and how their state becomes rows. */

import * as v from 'valibot';
import type { Value } from '../base/value.ts';
import { CounterReducer, SequenceReducer } from '../protocols/coordination/primitives/atoms/number-reducers.ts';
import { BarrierReducer } from '../protocols/coordination/primitives/barrier/reducer.ts';
import { StateMachinesReducer } from '../protocols/coordination/primitives/state-machines/reducer.ts';
import { storeRules } from '../protocols/store/declare.ts';
import { rulesOf } from '../protocols/store/machine/formats.ts';
import { FormatNotLoadedError, isOnRows, type Reducers } from '../protocols/store/machine/machine.ts';
import type { AnyReducer } from '../protocols/store/machine/reducer.ts';
import type { Converter } from '../protocols/store/machine/row-reducer.ts';
import type * as Format5 from './format-5/reducers.ts';
import { convertBarriers, MemoryBarriers } from './format-6/barriers.ts';
import { convertLocks, MemoryLockReducer } from './format-6/locks.ts';
import { convertNumbers, MemoryNumberReducer } from './format-6/numbers.ts';
import { convertProposals, MemoryProposals } from './format-6/proposals.ts';
import { convertQuotas, MemoryQuotas } from './format-9/quotas.ts';
import { Format9TasksReducer } from './format-9/tasks.ts';
import { convertTotals, MemoryTotals } from './format-9/totals.ts';
import { formatMachines } from './format-machine.ts';

/** Returns the reducers that were in memory up to format 6, and are on rows since. */
const inMemoryUpTo6 = (today: Reducers): AnyReducer[] => [
  ...today.flatMap((one) => (one instanceof BarrierReducer ? [new MemoryBarriers(one.verify)] : [])),
  new MemoryProposals(),

  new MemoryLockReducer(),
  new MemoryNumberReducer(new CounterReducer()),
  new MemoryNumberReducer(new SequenceReducer()),
];

let format5: typeof Format5 | undefined;

/** Loads the code of format 5. A simulation does so first, because virtual time would run on meanwhile. */
export async function loadMigrations(): Promise<void> {
  format5 ??= await import('./format-5/reducers.ts');
}

/** Replaces a reducer of format 5 in the founding state, of which every node takes a snapshot. */
function notLoaded(name: string, empty?: Value): AnyReducer {
  const fail = (): never => {
    throw new FormatNotLoadedError(5);
  };
  const any = v.looseObject({ kind: v.string() });
  const methods = { apply: fail, query: fail, restore: fail, snapshot: () => empty };
  return { name, maxStateBytes: 0, commands: any, queries: any, ...methods };
}

const inMemoryUpTo5 = (): AnyReducer[] =>
  format5?.reducers() ?? [notLoaded('journal'), notLoaded('map', []), notLoaded('tasks')];

/** By the name of the reducer. */
export const converters: Record<string, Converter> = {
  barrier: convertBarriers,
  counter: convertNumbers(new CounterReducer()),
  grant: convertLocks,
  journal: (...state) => format5?.converters.journal(...state),
  map: (...state) => format5?.converters.map(...state),
  proposals: convertProposals,
  quotas: convertQuotas,
  sequence: convertNumbers(new SequenceReducer()),
  tasks: (...state) => format5?.converters.tasks(...state),
  totals: convertTotals,
};

/** Returns the reducers of a format, given fresh ones of today. */
export function inFormat(format: number, today: Reducers): Reducers {
  for (const machines of today.filter((reducer) => reducer instanceof StateMachinesReducer)) {
    machines.define(formatMachines);
    machines.hasReservedSlots = format >= 7;
    machines.hasManyMachines = rulesOf(format)(storeRules.manyMachines);
  }
  if (format >= 10) return today;
  const upTo9 = [new Format9TasksReducer(), new MemoryQuotas(), new MemoryTotals()];
  const in9 = today.map((one) => upTo9.find(({ name }) => name === one.name) ?? one);
  if (format >= 7) return in9;
  const in6 = replaced(in9, inMemoryUpTo6(today));
  if (format === 6) return in6;
  return replaced(in6, inMemoryUpTo5()).filter((reducer) => !isOnRows(reducer));
}

const replaced = (reducers: Reducers, former: readonly AnyReducer[]): Reducers => [
  ...former,
  ...reducers.filter(({ name }) => former.every((one) => one.name !== name)),
];
