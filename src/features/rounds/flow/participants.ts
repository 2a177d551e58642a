/** Tells the validators where the participants of a round live, and which of them sign their answers. */
import { invalid } from '../../../base/checks/arguments.ts';
import { nodeIdFromPublicKey } from '../../../base/identity/node-id.ts';
import { zoneIn } from '../../../work/homes/names.ts';
import { kindAbove } from '../../../work/host-lists.ts';
import type { FlowServices } from '../../../work/workflows/flow-services.ts';
import type { Participant } from '../validator/commands.ts';
import type { Asking } from '../validator/opening.ts';
import { rosterOf } from '../validator/signatures.ts';
import type { RoundTerms } from './ask-arguments.ts';

/** Returns true if a hub must read its links again to know the signing key of each participant's site. */
export function mayLackKeys({ participants, sealed }: RoundTerms, { links }: FlowServices): boolean {
  if (links.site !== undefined) return false;
  const isOnlyInvited = (site = ''): boolean => links.has(site) && links.peer(site) === undefined;
  return sealed || !links.isReady || participants.some((one) => 'agent' in one && isOnlyInvited(zoneIn(one.agent)));
}

export function locateParticipants(
  terms: RoundTerms,
  mesh: FlowServices | undefined,
): Pick<Asking, 'participants' | 'signing'> {
  const participants = terms.participants.map((one) => (mesh === undefined ? one : located(one, mesh)));
  const keys = participants.flatMap((one) => keyOf(one) ?? []);
  const keyless = terms.sealed ? participants.find((one) => keyOf(one) === undefined) : undefined;
  if (keyless !== undefined) {
    const who = 'agent' in keyless ? keyless.agent : keyless.subject;
    const sealed =
      mesh?.links.site === undefined
        ? `needs every participant to be an agent at a site that has linked to this hub, and '${who}' is not. Invite its site and let that connect once, or leave the option out`
        : 'needs a hub as the asker, because sites sign and seal only for their hub. Let an agent of the hub ask, or leave the option out';
    throw invalid(`The round '${terms.name}' cannot be opened`, { sealed });
  }
  const hub = mesh?.links.origin;
  if (hub === undefined || keys.length === 0) return { participants };
  return { participants, signing: { hub, roster: rosterOf(participants), ...(terms.sealed && { keys }) } };
}

const keyOf = (participant: Participant) => ('agent' in participant ? participant.key : undefined);

function located(participant: Participant, { homes, links }: FlowServices): Participant {
  if (!('agent' in participant)) return participant;
  const { agent } = participant;
  // If this node does not know the kind, the agent may still live at the linked site with which its key begins.
  const link = homes.linkOf(agent);
  const isDeclared = link !== undefined || homes.isDeclared(kindAbove(agent));
  const site = isDeclared ? link : zoneIn(agent);
  const peer = site === undefined || links.site !== undefined ? undefined : links.peer(site);
  return {
    ...participant,
    ...(isDeclared && homes.doubtOf(agent) === undefined && { to: homes.known(agent)?.name }),
    ...(peer && { key: nodeIdFromPublicKey(peer.publicKey) }),
  };
}
