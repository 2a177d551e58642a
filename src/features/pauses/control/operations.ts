/** `agents paused`. The commands `agents pause` and `agents unpause` take selections, so they are bulk changes. */

import type { CommandGroup } from '../../../control/command-group.ts';
import { flag, option, timeout } from '../../../control/field.ts';
import { operation } from '../../../control/operation.ts';
import { describePauses } from '../../../control/operations/keyed-agents.ts';
import { collect, lacking, limit, without } from '../../../control/operations/listing.ts';
import { ago, paint, table } from '../../../control/text.ts';
import type { AgentPause, Pause } from '../api/pauses.ts';

function describeAll(pauses: readonly Pause[]): string {
  const rows = pauses.map(({ sort, name, since, by = '', reason = '' }) => [
    `${sort} ${name}`,
    since === undefined ? '' : ago(since, Date.now()),
    by,
    reason,
  ]);
  return rows.length === 0 ? 'Nothing is paused.\n' : table(['PAUSED', 'FOR', 'BY', 'REASON'], rows);
}

const listPauses = operation({
  name: 'agents paused',
  access: 'administration',
  isReading: true,
  summary: 'list the paused kinds and agents, with who paused them and why',
  input: {
    all: option('--all', 'also list the paused workflows and queues', flag),
    limit,
    without,
    timeoutMs: timeout(),
  },
  run: ({ agents }, { all, limit: most, without: homes, ...given }, { signal }) =>
    lacking(homes, (onAbsent) => {
      const options = { ...given, signal, onAbsent };
      return collect<Pause | AgentPause>(all ? agents.allPaused(options) : agents.paused(options), {
        limit: most,
      });
    }),
  text: (pauses, _reader, { all }) =>
    all
      ? describeAll(pauses as Pause[])
      : `${describePauses(pauses as AgentPause[])}${paint.dim('--all adds workflows and queues.')}\n`,
});

export const pauses: CommandGroup = { name: 'agents', section: 'agents', operations: [listPauses] };
