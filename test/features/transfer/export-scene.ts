/** A kind with all that an export carries. */
import type { ExportedLine } from '../../../src/admin.ts';
import { defineAgent, type Value } from '../../../src/index.ts';

export const kindOf = (name: string, options: { readonly home?: 'byKey' | 'spread' } = {}) =>
  defineAgent({
    name,
    ...options,
    clients: ['set'],
    state: { cents: 0, note: null as Value },
    metadata: ({ cents }) => ({ isRefund: cents < 0 }),
    actions: {
      set: ({ state }, fields: { cents?: number; note?: Value }) => void Object.assign(state, fields),
      /** Keeps `cents` equal to the length of the list. */
      write({ state, lists }, { keep, items }: { keep?: number; items: string[] }) {
        const log = lists.get('log');
        if (keep !== undefined) log.truncate(keep);
        state.cents = log.push(...items);
      },
      remind: ({ alarms }, { name, note }: { name: string; note: Value }) =>
        alarms.set(name, { at: Date.UTC(2100, 0), method: 'set', input: { note }, attempts: 3 }),
      wait: ({ flow }) => flow.approve('go'),
    },
  });

export const order = kindOf('order');

export const ofType = <Type extends ExportedLine['type']>(lines: readonly ExportedLine[], type: Type) =>
  lines.filter((line): line is ExportedLine & { type: Type } => line.type === type);

export const idsIn = (lines: readonly ExportedLine[]): string[] => ofType(lines, 'agent').map(({ id }) => id);

export const missingIn = (lines: readonly ExportedLine[]): string[] =>
  ofType(lines, 'omitted').flatMap(({ what, isMissing }) => (isMissing ? what : []));
