/**
 * The call of an alarm may wait in a mailbox while a handler deletes or postpones the alarm. So the call names itself
 * in `from`, and when its turn comes, the agent's node asks the validators whether it still rings.
 */
import * as v from 'valibot';
import type { AgentId } from '../../base/value.ts';
import { type CommandClient, parseReply } from '../../protocols/store/store.ts';
import type { Homes } from '../homes/homes.ts';
import { accepted } from './commands.ts';

/** No agent can have such an id. */
const sender = /^quorate\talarm\t(\d{1,16})$/;

/** Returns the `from` of a call. The key of its task ends with its token. */
export const senderOfAlarm = (key: string): string => `quorate\talarm\t${key.slice(key.lastIndexOf('#') + 1)}`;

/** Returns the token of the call, if the sender is an alarm. */
export function callOfSender(from: string): number | undefined {
  const token = sender.exec(from)?.[1];
  return token === undefined ? undefined : Number(token);
}

/** Resolves with whether the handler is to run. Undefined if the message is not an alarm. */
export function confirmAlarm(homes: Homes, agent: AgentId, from: string): Promise<boolean> | undefined {
  const token = callOfSender(from);
  return token === undefined ? undefined : ring(homes, agent, token);
}

async function ring(homes: Homes, agent: AgentId, token: number): Promise<boolean> {
  const { client } = (homes.known(agent) ?? (await homes.find(agent))).store;
  const answer = await client.repeat({ kind: 'schedules.ring', token });
  return parseReply(v.boolean(), accepted(answer));
}

/** Tells the validators that a call has failed for good, or has started a run. */
export async function followCall(client: CommandClient, key: string, run?: string): Promise<void> {
  const token = callOfSender(senderOfAlarm(key));
  if (token !== undefined) await client.repeat({ kind: 'schedules.follow', token, run });
}
