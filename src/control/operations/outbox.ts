/** Lists the entries that a node has stored until it can send them. */
import { latestDate } from '../../base/value.ts';
import { flag, option } from '../field.ts';
import { operation } from '../operation.ts';
import { ago, paint, table, until } from '../text.ts';

export const outbox = operation({
  name: 'outbox',
  access: 'administration',
  isReading: true,
  summary: 'list messages that wait for a connection',
  input: { all: option('--all', 'also list entries that were recently applied or failed', flag) },
  async run(mesh, { all }) {
    const found = Map.groupBy(await Array.fromAsync(mesh.outbox.list()), ({ state }) => state);
    const { kept = [], applied = [], failed = [] } = Object.fromEntries(found);
    const entries = all ? [...kept, ...failed, ...applied] : kept;
    return { kept: kept.length, failed: failed.length, applied: applied.length, entries };
  },
  text({ kept, failed, applied, entries }, _, { all }) {
    const rows = entries.map(({ to, state, keptAt, keptUntil, error = '' }) => {
      return [
        to,
        state,
        ago(keptAt, Date.now()),
        state === 'kept' && keptUntil < latestDate ? until(keptUntil) : '',
        error,
      ];
    });
    const lately =
      failed + applied === 0 ? '' : `; lately ${applied} applied, ${failed} failed${all ? '' : ' (--all)'}`;
    const drawn = rows.length === 0 ? '' : table(['TO', 'STATE', 'SINCE', 'DROPPED IN', 'ERROR'], rows);
    return `${drawn}${paint.dim(`${kept === 0 ? 'Nothing waits' : `${kept} kept`}${lately}.`)}\n`;
  },
  json: ({ entries }) => entries,
});
