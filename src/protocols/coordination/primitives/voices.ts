/** Who may vote, bid and arrive for a participant. A plain agent lives on one node. A stored one moves, as people do. */
import * as v from 'valibot';
import { whenSettled } from '../../../base/catching.ts';
import { QuorateError } from '../../../base/errors.ts';
import { type NodeId, noNode } from '../../../base/identity/node-id.ts';
import { untilAborted } from '../../../base/runtime/waiting.ts';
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
  // The record of an agent in another home is out of sight, so the sending node checks itself (`requireHost`).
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

/** Resolves when `roams` also knows the participants whose hosts this node has not heard of, if there are any. */
export function learnKinds({ sleepers }: Store, ids: readonly string[]): Promise<unknown> | undefined {
  const learning = ids.flatMap((id) => (typeof id === 'string' && !isPerson(id) && sleepers?.learn(id)) || []);
  return learning.length === 0 ? undefined : Promise.all(learning);
}

/** Throws if a participant lives across a link, from where it could never answer. */
export function refuseLinked({ sleepers }: Store, ids: readonly string[]): void {
  for (const agent of ids) {
    const link = typeof agent === 'string' ? sleepers?.linkOf(agent) : undefined;
    if (link === undefined) continue;
    const text = `'${agent}' is across a link, which votes, auctions and barriers do not cross. Ask it in a round, with flow.ask.`;
    throw new QuorateError('NOT_PERMITTED', text, { reason: 'across-link', link, agent });
  }
}

/** Returns the node to name for a participant, as far as this one knows it. */
export const nodeOf = (store: Store, id: string): NodeId | undefined =>
  store.sleepers?.mayBeElsewhere(id) ? undefined : store.locate(id)?.node;

const voiceSchema = v.optional(v.object({ holder: v.optional(knownNode), hosts: v.optional(v.array(knownNode)) }));

async function readVoice(store: Store, id: string, options?: OrderingOptions) {
  return parseReply(voiceSchema, unwrap(await store.client.query({ kind: 'voice', agent: id }, options)));
}

/** Resolves with undefined for a plain agent. */
export async function fetchVoice(store: Store, id: string, options?: OrderingOptions): Promise<Voice | undefined> {
  if (!roams(store, id)) return undefined;
  const voice = await readVoice(store, id, options);
  const hasVoice = voice !== undefined || store.sleepers?.mayBeElsewhere(id);
  return hasVoice ? { holder: voice?.holder, hosts: voice?.hosts } : undefined;
}

/** Whether a participant is an agent that does not run on this node now. */
export const isAway = (store: Store, id: string): boolean => !isPerson(id) && store.locate(id)?.node !== store.self;

/**
 * Rejects with `NOT_PERMITTED` unless this node could run the agent that takes part in `id`. Call it for an agent that
 * roams and is away: the validators cannot check one whose record is in another home, or that has none yet.
 */
export async function requireHost(store: Store, id: string, agent: AgentId, options?: OrderingOptions): Promise<void> {
  if (await store.sleepers?.isHostOf(agent, options)) return;
  if ((await readVoice(store, agent, options))?.hosts?.includes(store.self)) return;
  const text = `This node cannot speak for '${agent}' in '${id}', because it does not host that agent's kind in the agent's home. Let the agent answer, or use one of its hosts.`;
  throw new QuorateError('NOT_PERMITTED', text, { id, agent, reason: 'lives-elsewhere' });
}

/** Invites those of the participants that may be asleep. Resolves when each has it, or `signal` aborts. */
export async function invite(
  store: Store,
  agents: readonly AgentId[],
  to: 'vote' | 'bid',
  id: string,
  signal: AbortSignal,
): Promise<void> {
  const inviteOne = async (agent: AgentId): Promise<void> => {
    // Node.js warns of many listeners on one signal.
    const over = AbortSignal.any([signal]);
    const learning = learnKinds(store, [agent]);
    if (learning !== undefined) await whenSettled(untilAborted(learning, over));
    if (store.sleepers?.has(agent)) await store.sleepers.invite(agent, to, id, over);
  };
  await Promise.all(agents.map(inviteOne));
}
