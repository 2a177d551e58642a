/** `agents.paused` and `allPaused`, which list the pauses of all homes. */

import type * as v from 'valibot';
import { kindsArguments } from '../../../agents/arguments.ts';
import { checkCall } from '../../../base/checks/arguments.ts';
import { type Home, type Homes, servedBy } from '../../../work/homes/homes.ts';
import { distinct, merged } from '../../../work/homes/listing.ts';
import { kindAbove } from '../../../work/host-lists.ts';
import type { AgentPause, ListPausesOptions, Pause } from '../api/pauses.ts';
import { pausedIn } from './reading.ts';

export const allSorts: readonly Pause['sort'][] = ['kind', 'agent', 'workflow', 'queue'];

export const agentPausesIn = (homes: Homes, given?: ListPausesOptions): AsyncIterable<AgentPause> =>
  ofAgents(pausesOf(homes.all(), ['kind', 'agent'], checkCall('paused', kindsArguments, given)));

export function allPausesIn(homes: Homes, given?: ListPausesOptions): AsyncIterable<Pause> {
  // A zone has queues even while no kind has a home.
  const all = homes.isAlone ? [homes.root] : distinct([...homes.all(), ...servedBy(homes)]);
  return pausesOf(all, allSorts, checkCall('allPaused', kindsArguments, given));
}

async function* pausesOf(
  homes: readonly Home[],
  sorts: readonly Pause['sort'][],
  { onAbsent, ...options }: v.InferOutput<typeof kindsArguments>,
): AsyncGenerator<Pause, void> {
  const orderOf = ({ sort, name }: Pause): string => `${sorts.indexOf(sort)}${name}`;
  const inHome = async function* ({ store }: Home): AsyncGenerator<Pause, void> {
    for (const sort of sorts) yield* pausedIn(store, sort, options);
  };
  let last: string | undefined;
  for await (const pause of merged(homes, inHome, orderOf, onAbsent)) {
    if (orderOf(pause) !== last) yield pause;
    last = orderOf(pause);
  }
}

async function* ofAgents(pauses: AsyncIterable<Pause>): AsyncGenerator<AgentPause, void> {
  for await (const pause of pauses) yield toAgentPause(pause);
}

export const toAgentPause = ({ sort, name, by = '', reason, since = 0 }: Pause): AgentPause => ({
  kind: kindAbove(name) || name,
  id: sort === 'agent' ? name : undefined,
  by,
  reason,
  since,
});
