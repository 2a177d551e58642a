/** Hands what arrives from a peer to the part of this node that it is for: the finder, the client or the validator. */

import type { NodeId } from '../../../base/identity/node-id.ts';
import { encodeMessage, numberOf, openPacket, type Packet } from '../../pbft/encoding.ts';
import { emptyStatus, messageNumbers } from '../../pbft/messages.ts';
import { recentEpochs } from '../../pbft/succession.ts';
import type { StartSearch } from './anchors/start-search.ts';
import type { GroupFinder } from './finder.ts';
import { type GroupFrame, proofsIn } from './frames.ts';
import type { GroupClient } from './group-client.ts';
import type { GroupTraffic } from './traffic.ts';
import type { Validator } from './validator.ts';
import { isNote } from './votes/notes.ts';
import type { RollCall } from './votes/roll-call.ts';

export interface Recipients {
  readonly traffic: GroupTraffic;
  readonly finder: GroupFinder;
  /** The hexadecimal id of the client's group. */
  readonly group: string | undefined;
  readonly search: StartSearch | undefined;
  readonly client: GroupClient | undefined;
  readonly validator: Validator | undefined;
  readonly learner: Validator | undefined;
  readonly rollCall: RollCall | undefined;
}

/** Messages of the agreement that clients read; `catchUp` and `status` are for replicas as well. */
const forClients: ReadonlySet<number> = new Set([
  messageNumbers.reply,
  messageNumbers.readReply,
  messageNumbers.catchUp,
  messageNumbers.status,
]);
/** The frames that validators send to clients. */
const answers: ReadonlySet<string> = new Set(['certified', 'healthy', 'peeked', 'subscribed', 'event', 'gap']);

export function routeMessage(to: Recipients, from: NodeId, packet: Packet): void {
  const number = numberOf(packet);
  const { traffic, finder, group, client, validator, learner, rollCall } = to;
  // Not all messages are signed for one group, and a node that has switched may still count as a validator here.
  const theirs = finder.announcements.groupOf(from);
  if (theirs !== undefined && theirs !== group) {
    // A node that is still starting has no group for the sender's to differ from.
    if (group !== undefined) traffic.count('coordination: another group');
    return;
  }
  if (number === messageNumbers.request && finder.announcements.splitBrain?.givesWay === true) {
    traffic.count('agreement: this group gives way to another');
    return;
  }
  if (isNote(packet)) {
    rollCall?.onNote(from, packet);
    return;
  }
  if (number === messageNumbers.catchUp && to.search?.missing !== undefined) to.search.onProofs(proofsIn(packet));
  if (forClients.has(number)) client?.driver.receive(from, packet);
  if (number === messageNumbers.reply || number === messageNumbers.readReply) return;
  if (validator === undefined) {
    learner?.replica.receive(from, packet);
    if (number === messageNumbers.status) onStatus(to, from, packet);
  } else if (rollCall?.admits(from, packet) === false) {
    rollCall.hold(packet, () => toValidator(validator, client, from, packet));
  } else toValidator(validator, client, from, packet);
}

function toValidator(validator: Validator, client: GroupClient | undefined, from: NodeId, packet: Packet): void {
  const number = numberOf(packet);
  if (number !== messageNumbers.request) validator.replica.receive(from, packet);
  else validator.flow.admit(packet, (request) => validator.replica.receive(from, request));
  if (number === messageNumbers.prePrepare && client !== undefined) validator.primaryWatch.onProposal(from, client);
}

export function routeFrame({ finder, client, validator }: Recipients, from: NodeId, frame: GroupFrame): void {
  if (frame.type === 'which') finder.onWhich(from);
  else if (frame.type === 'group') finder.onGroup(from, frame);
  else if (answers.has(frame.type)) client?.onFrame(from, frame);
  else validator?.onFrame(from, frame);
}

/**
 * Requests the succession from a validator of a later epoch, which may have just added this node as a validator. A peer
 * that is a few epochs behind gets the proofs, since it may reach no validator.
 */
function onStatus({ traffic, finder: { definition }, client }: Recipients, from: NodeId, packet: Packet): void {
  const group = client?.driver.group;
  if (definition === undefined || group === undefined) return;
  const decoded = openPacket(packet, definition.parameters);
  if (typeof decoded === 'string' || decoded.message.type !== 'status') return;
  const { epoch } = decoded.message;
  if (epoch === group.epoch || epoch < group.epoch - recentEpochs) return;
  const answer = epoch > group.epoch ? encodeMessage(emptyStatus(group.epoch)) : client?.catchUp(epoch);
  if (answer !== undefined) traffic.send(from, answer);
}
