/** Puts a pause into words, for health and for the status of a run. */

import { agentBehind } from '../../../base/access/owned-ids.ts';
import type { ExplainHold } from '../../../work/workflows/handles/delay-reader.ts';
import { delay } from '../../../work/workflows/handles/delays.ts';
import type { Delay } from '../../../work/workflows/wait-kind.ts';
import type { Pause } from '../api/pauses.ts';
import type { StoredPause } from '../validator/commands.ts';
import { readPause, toPause } from './reading.ts';

type Named = Pick<Pause, 'sort' | 'name'>;

export const targetInWords = ({ sort, name }: Named): string => `${sort} '${name}'`;

export const whoAndWhy = ({ by, reason }: Pick<Pause, 'by' | 'reason'>): string =>
  `${by ? ` by ${by}` : ''}${reason ? ` (${reason})` : ''}`;

const unpausing = {
  kind: 'agents unpause kind=',
  agent: 'agents unpause id=',
  workflow: 'workflows resume --whole --where workflow=',
  queue: 'tasks resume ',
} as const;

/** Users choose ids, and operators paste this command into a shell. So a name that would need quotes becomes `NAME`. */
export const unpauseCommand = ({ sort, name }: Named): string =>
  `quorate ${unpausing[sort]}${/^\w[\w./:@-]*$/.test(name) ? name : 'NAME'}`;

export const explainPause: ExplainHold = async ({ id, state, workflow }, otherwise, reader) => {
  const read = () =>
    reader.once(`pause of run ${id}`, () => readPause(reader.store, { of: 'run', id }, reader.options));
  if (state === 'paused') {
    const { pause, isAlone } = await read();
    if (isAlone) return otherwise;
    return pause ? delayOf(pause) : delay('agent', 'Its pause has ended, and the older runs go on first.');
  }
  // A run that no node serves stays `waiting` during a pause. It needs none until the pause ends, so it needs no repair.
  if (!otherwise?.needsRepair || otherwise.kind === 'queued') return otherwise;
  const { pause } = await reader.once(`pause of ${JSON.stringify([agentBehind(id), workflow])}`, read);
  return pause ? delayOf(pause) : otherwise;
};

function delayOf(stored: StoredPause): Delay {
  const pause = toPause(stored);
  const when = new Date(stored.changedAt).toISOString();
  return delay(
    'paused',
    `Its ${targetInWords(pause)} was paused at ${when}${whoAndWhy(pause)}. It goes on after '${unpauseCommand(pause)}'.`,
  );
}
