/** Checks what the sites have signed in an exported round. None of this relies on the hub's validators. */

import { isSignedBy } from '../../../base/identity/foreign-signature.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import { unproved } from '../../../work/homes/proof.ts';
import type { ParticipantView } from '../validator/replies.ts';
import { digestOfSet, digestOfTerms, isGenuine, rosterOf, sealText } from '../validator/signatures.ts';
import type { RoundFile } from './file-format.ts';

const hasAnswer = ({ state }: ParticipantView): boolean => state === 'answered' || state === 'abstained';

/** Throws unless each answer and commitment is signed by the key that the file names for it. */
export function requireSignatures(
  file: RoundFile,
  question: Uint8Array,
  participants: readonly ParticipantView[],
): void {
  const keys = file.sealed && participants.map(({ key }) => key as NodeId);
  const terms = digestOfTerms({ ...file, hub: file.hub ?? '', question, roster: rosterOf(participants), keys });
  const closed = file.sealed && digestOfSet(participants);
  for (const [index, participant] of participants.entries()) {
    const { key, commitment, seal } = participant;
    if (key === undefined && !file.sealed) continue;
    const place = { terms, seat: index };
    if (commitment !== undefined && !isSignedBy(key, sealText(place, commitment), seal))
      throw unproved('forged', `the commitment of seat ${index} is not signed by its site for these terms`);
    if (hasAnswer(participant) && !isGenuine(place, participant, closed))
      throw unproved('forged', `the answer of seat ${index} is not signed by its site for this round`);
  }
}

/**
 * Returns whether the verifier knows the key of each participant's site. Throws if the file names another key. The name of
 * the agent tells the site, because a forger would simply leave the key out.
 */
export function confirmKeys(participants: readonly ParticipantView[], keys: ReadonlyMap<string, string>): boolean[] {
  const unasked = new Set(keys.keys());
  const confirmed = participants.map((participant) => {
    const site = participant.agent?.split('/')[1] ?? '';
    const key = keys.get(site);
    if (key === undefined) return false;
    unasked.delete(site);
    if (participant.key === undefined && hasAnswer(participant))
      throw unproved('forged', `an answer of '${site}' is not signed`);
    if (participant.key !== undefined && participant.key !== key)
      throw unproved('other-key', `it has another key for '${site}'`);
    return true;
  });
  const [site] = unasked;
  if (site !== undefined) throw unproved('not-asked', `its round has no participant at '${site}', whose key was given`);
  return confirmed;
}
