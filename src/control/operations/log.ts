/** Reads the operations log. */

import type { LoggedOperation } from '../../base/access/attribution.ts';
import { takeFirst } from '../../base/collections/take-first.ts';
import type { Mesh } from '../../node/mesh.ts';
import { argument, option, text, timeout } from '../field.ts';
import { operation } from '../operation.ts';
import type { WaitOptions } from '../overview/runs.ts';
import { type NameOf, paint, table } from '../text.ts';
import { lacking, limit, without } from './listing.ts';

const defaultLimit = 100;
/** So many entries are shown with an agent or a run. */
const maxShown = 10;

export const log = operation({
  name: 'log',
  access: 'administration',
  isReading: true,
  summary: 'list who has changed what, and why',
  input: {
    about: argument('[name]', 'only entries about this id, kind or user, or by this operator', text),
    limit: option('--limit <n>', `maximum number of entries (default ${defaultLimit})`, limit),
    without,
    timeoutMs: timeout(),
  },
  async run({ operationsLog }, { limit: most = defaultLimit, without: homes, ...options }, { signal }) {
    const found = await lacking(homes, (onAbsent) =>
      takeFirst(operationsLog.list({ ...options, signal, onAbsent }), most + 1),
    );
    return { entries: found.slice(0, most), hasMore: found.length > most };
  },
  text({ entries, hasMore }, { nameOf }) {
    if (entries.length === 0) return `${paint.dim('There are no entries.')}\n`;
    const more = hasMore ? `${paint.dim('There are older entries. Raise --limit, or give a name.')}\n` : '';
    return describeEntries(entries, nameOf) + more;
  },
});

/** Resolves with the latest entries for one agent or run. */
export const entriesFor = (mesh: Mesh, target: string, options: WaitOptions): Promise<LoggedOperation[]> =>
  takeFirst(mesh.operationsLog.list({ target, ...options }), maxShown);

const timeOf = ({ at }: LoggedOperation): string => `${new Date(at).toISOString().slice(0, 19)}Z`;

export function describeEntries(entries: readonly LoggedOperation[] = [], nameOf: NameOf): string {
  const rows = entries.map((entry) => {
    const { by, node, verb, target, partOf, reason = '' } = entry;
    return [timeOf(entry), by ?? `code on ${nameOf(node)}`, verb, partOf ? `${target}, in ${partOf}` : target, reason];
  });
  return rows.length === 0 ? '' : table(['WHEN', 'WHO', 'WHAT', 'TARGET', 'WHY'], rows);
}

/** Resolves with a sentence about the deletion of an agent, if the log has it. */
export async function deletionOf(mesh: Mesh, agent: string, options: WaitOptions): Promise<string | undefined> {
  const entry = (await entriesFor(mesh, agent, options)).find(({ verb }) => verb === 'agents delete');
  if (entry === undefined) return undefined;
  const { by = `code on the node ${entry.node}`, reason } = entry;
  return `Agent '${agent}' was deleted at ${timeOf(entry)} by ${by}${reason ? ` (${reason})` : ''}.`;
}
