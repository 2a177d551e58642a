/** What a client must be granted for the messages of the runs that it serves. */

import type { Principal } from '../../../base/access/access.ts';
import { needToServe, type ServedNeed } from '../../../base/served-calls.ts';

/** A client that may serve a kind can already see and change all of its agents. Any other is a stranger to them. */
export const isStranger = (client: Principal | undefined, agent: string): boolean =>
  client?.may(needToServe('kind', agent.split('/', 1)[0])) === false;

/** A message may be sent while no host can say what its kind opens to clients, so the grant must name the action. */
export function needsOfMessage(client: Principal | undefined, agent: string, method: string): ServedNeed[] {
  if (!isStranger(client, agent)) return [];
  const refusal = `This token allows no message to '${method}' of agent '${agent}'. Ask for a grant with 'serve' on its kind, or with 'call' on the agent and that action in 'methods'. The latter opens no action of 'serverOnly'.`;
  return [{ verb: 'call', resource: 'agents', name: agent, part: method, mustBeNamed: true, refusal }];
}
