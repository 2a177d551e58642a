/** What the waits have in common that involve a run in another home: a stand-in, or an invited agent's answer. */
import { hash } from 'node:crypto';
import { runIdOf } from '../../../base/access/owned-ids.ts';
import type { Holding } from '../journal/rows/waits.ts';

/** What a run in a home holds while its stand-in takes the thing itself in the root. */
export const throughStandIn: Holding = {
  take: 'standIns.hold',
  since: 8,
  free: 'standIns.free',
  endsWithAnswer: false,
  reportsLoss: false,
};

/** Returns the id of the run in which an agent answers an invitation. `key` identifies the vote or auction in `home`. */
export const invitedRunOf = (agent: string, method: string, home: string, key: string): string =>
  runIdOf(agent, method, hash('sha256', home + key, 'hex').slice(0, 32));
