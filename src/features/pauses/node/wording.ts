/** Puts a pause into words, for health and for the status of a run. */

import { agentBehind } from '../../../base/access/owned-ids.ts';
import type { ExplainHold } from '../../../work/workflows/handles/delay-reader.ts';
import { delay } from '../../../work/workflows/handles/delays.ts';
import type { Delay } from '../../../work/workflows/wait-kind.ts';
import { type StoredPause, sortOf } from '../validator/commands.ts';
import { readPause } from './reading.ts';

export const targetInWords = (target: string): string => `${sortOf(target)} '${target}'`;

export const whoAndWhy = ({ by, reason }: Pick<StoredPause, 'by' | 'reason'>): string =>
  `${by ? ` by ${by}` : ''}${reason ? ` (${reason})` : ''}`;

/** Users choose ids, and operators paste this command into a shell. So a name that would need quotes becomes `NAME`. */
export const unpauseCommand = (target: string): string =>
  `quorate agents unpause ${sortOf(target) === 'kind' ? 'kind' : 'id'}=${/^\w[\w./:@-]*$/.test(target) ? target : 'NAME'}`;

export const explainPause: ExplainHold = async ({ id, state }, otherwise, reader) => {
  const read = () =>
    reader.once(`pause of run ${id}`, () => readPause(reader.store, { of: 'run', id }, reader.options));
  if (state === 'paused') {
    const { pause, isAlone } = await read();
    if (isAlone) return otherwise;
    return pause ? delayOf(pause) : delay('agent', 'Its agent was unpaused, and the older runs go on first.');
  }
  // A call without a host stays `waiting` during a pause. It needs no host until the pause ends, so it needs no repair.
  const agent = agentBehind(id);
  if (agent === undefined || !otherwise?.needsRepair || otherwise.kind === 'queued') return otherwise;
  const { pause } = await reader.once(`pause of agent ${agent}`, read);
  return pause ? delayOf(pause) : otherwise;
};

function delayOf(pause: StoredPause): Delay {
  const { target, changedAt } = pause;
  const when = new Date(changedAt).toISOString();
  return delay(
    'paused',
    `Its ${targetInWords(target)} was paused at ${when}${whoAndWhy(pause)}. It goes on after '${unpauseCommand(target)}'.`,
  );
}
