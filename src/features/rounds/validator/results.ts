/**
 * Takes the results of a round's questions. Any member can deliver a result in a site's name, so the validators count an
 * answer from a site only with its signature. They drop any other, and go on waiting for the genuine one.
 */

import { isSignedBy } from '../../../base/identity/foreign-signature.ts';
import type { Change } from '../../../work/workflows/journal/rows/change.ts';
import type { MessageOf } from '../../../work/workflows/journal/rows/message.ts';
import { stopAwaiting } from '../../messages/channels/rows.ts';
import { commit, type Response, respond, responseWith } from './progress.ts';
import {
  askedRuns,
  isAwaited,
  isOpen,
  type OpenedRound,
  type ParticipantRow,
  participantAt,
  roundHeads,
} from './rows.ts';
import { isGenuine, sealText } from './signatures.ts';

/** Returns false if the result is not the answer to a question. */
export function receiveAnswer(change: Change, result: MessageOf<'result'>): boolean {
  const { rows } = change;
  const asked = rows.get(askedRuns, [result.id]);
  if (asked === undefined) return false;
  const [number, index] = asked;
  const round = rows.get(roundHeads, [number]);
  if (!isOpen(round)) {
    stopAwaiting(rows, result.id);
    rows.delete(askedRuns, [result.id]);
    return true;
  }
  const participant = participantAt(rows, round, index);
  const response = isAwaited(round, participant) ? responseIn(result, round, participant, index) : undefined;
  if (response === undefined) return true;
  stopAwaiting(rows, result.id);
  if (response.state === 'missing') commit(change, round, index, response);
  else respond(change, round, index, response);
  return true;
}

/** Returns undefined if a signature is wrong or lacking. A commitment leaves its participant `missing`. */
function responseIn(
  result: MessageOf<'result'>,
  round: OpenedRound,
  participant: ParticipantRow,
  index: number,
): Response | undefined {
  const { state, value, attestation } = result;
  if (state !== 'done') return state === 'failed' ? { state, value } : { state: 'gone', why: state };
  if (participant.key === undefined) return responseWith(value);
  const { terms, sealing } = round;
  if (attestation === undefined || terms.digest === undefined) return undefined;
  const { signature, commitment, salt } = attestation;
  const place = { terms: terms.digest, seat: index };
  if (sealing !== undefined && sealing.closed === undefined) {
    const isValid = commitment !== undefined && isSignedBy(participant.key, sealText(place, commitment), signature);
    return isValid ? { state: 'missing', commitment, seal: signature } : undefined;
  }
  const response = { ...responseWith(value), signature, ...(sealing && { salt }) };
  return isGenuine(place, { ...participant, ...response }, sealing?.closed) ? response : undefined;
}
