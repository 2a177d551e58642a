/** Who may vote, bid and arrive for a participant. A plain agent lives on one node. A stored one moves, as people do. */
import * as v from 'valibot';
import { ignoring } from '../../../base/catching.ts';
import { type NodeId, noNode } from '../../../base/identity/node-id.ts';
import type { AgentId } from '../../../base/value.ts';
import { type CommandContext, knownNode, personPrefix, type Voice } from '../../store/declare.ts';
import type { OrderingOptions } from '../../store/options.ts';
import { parseReply, type Store, unwrap } from '../../store/store.ts';
import type { Invitee } from './invitee.ts';

export type Speaker = Pick<CommandContext, 'client' | 'voiceOf'>;

export const isPerson = (id: string): boolean => id.startsWith(personPrefix);

/** `named` is the node that the terms give for the participant, if they name participants. */
export function speaksFor({ client, voiceOf }: Speaker, id: string, named: NodeId | undefined): boolean {
  const voice = voiceOf(id);
  if (voice?.hosts !== undefined) return voice.hosts.includes(client);
  if (named === client) return true;
  // The record of an agent in another home is out of sight. Any member could take it, so any may speak.
  if (voice === undefined) return (named ?? noNode) === noNode;
  return isPerson(id) ? (named ?? noNode) === noNode : voice.holder === client;
}

/** Leaves what is no invitee as it is, for the caller's schema to refuse. */
export function idOf(invitee: Invitee): AgentId {
  if (typeof invitee !== 'object' || invitee === null) return invitee;
  if ('subject' in invitee && typeof invitee.subject === 'string') return personPrefix + invitee.subject;
  return ('id' in invitee ? invitee.id : invitee) as AgentId;
}

/** Whether a participant may be on any node, or on none. */
export const roams = (store: Store, id: string): boolean =>
  typeof id === 'string' && (isPerson(id) ? store.locate(id) === undefined : store.sleepers?.has(id) === true);

/** Returns the node to name for a participant, as far as this one knows it. */
export const nodeOf = (store: Store, id: string): NodeId | undefined =>
  store.sleepers?.mayBeElsewhere(id) ? undefined : store.locate(id)?.node;

const voiceSchema = v.optional(v.object({ holder: v.optional(knownNode), hosts: v.optional(v.array(knownNode)) }));

/** Resolves with undefined for a plain agent, and in a group whose format has no voices. */
export async function fetchVoice(store: Store, id: string, options?: OrderingOptions): Promise<Voice | undefined> {
  if (!roams(store, id)) return undefined;
  const answer = await store.client.query({ kind: 'voice', agent: id }, options).catch(ignoring('WRONG_VERSION'));
  const voice = answer && parseReply(voiceSchema, unwrap(answer));
  const hasVoice = voice !== undefined || (answer !== undefined && store.sleepers?.mayBeElsewhere(id));
  return hasVoice ? { holder: voice?.holder, hosts: voice?.hosts } : undefined;
}

/** Invites those of the participants that may be asleep. Resolves when each has it, or `signal` aborts. */
export async function invite(
  { sleepers }: Store,
  agents: readonly AgentId[],
  to: 'vote' | 'bid',
  id: string,
  signal: AbortSignal,
): Promise<void> {
  // Node.js warns of many listeners on one signal.
  await Promise.all(agents.map((one) => sleepers?.has(one) && sleepers.invite(one, to, id, AbortSignal.any([signal]))));
}
