/** `agents paused`. The commands `agents pause` and `agents unpause` take selections, so they are bulk changes. */

import type { CommandGroup } from '../../../control/command-group.ts';
import { timeout } from '../../../control/field.ts';
import { operation } from '../../../control/operation.ts';
import { describePauses } from '../../../control/operations/keyed-agents.ts';
import { collect, lacking, limit, without } from '../../../control/operations/listing.ts';

const listPauses = operation({
  name: 'agents paused',
  access: 'administration',
  isReading: true,
  summary: 'list the paused kinds and agents, with who paused them and why',
  input: { limit, without, timeoutMs: timeout() },
  run: ({ agents }, { limit: most, without: homes, ...options }, { signal }) =>
    lacking(homes, (onAbsent) => collect(agents.paused({ ...options, signal, onAbsent }), { limit: most })),
  text: describePauses,
});

export const pauses: CommandGroup = { name: 'agents', section: 'agents', operations: [listPauses] };
