/** What a site signs in a round. Sites, hubs and exported files of all releases share these texts, so they are frozen. */

import { hash } from 'node:crypto';
import { encodeValue } from '../../../base/encoding/codec.ts';
import { referenceIn } from '../../../base/encoding/value-reference.ts';
import { isSignedBy } from '../../../base/identity/foreign-signature.ts';
import { atOnce } from '../../../base/runtime/slices.ts';
import { cut } from '../../../protocols/store/store.ts';
import type { Signing } from '../../../work/workflows/journal/rows/attestation.ts';

/** What the signatures cover of a participant. */
interface Signed {
  readonly weight: number;
  readonly state: string;
  readonly value?: Uint8Array | undefined;
  readonly agent?: string | undefined;
  readonly key?: string | undefined;
  readonly commitment?: string | undefined;
  readonly salt?: string | undefined;
  readonly signature?: string | undefined;
}

const textOf = (purpose: string, ...fields: unknown[]): Uint8Array =>
  new TextEncoder().encode(JSON.stringify([`quorate/round/${purpose}/1`, ...fields]));

const digestOf = (purpose: string, ...fields: unknown[]): string => hash('sha256', textOf(purpose, ...fields), 'hex');

/** Returns the root of a value's chunks. That is the same on both sides of a link, however each stores the value. */
export const rootOf = (stored: Uint8Array = encodeValue(undefined)): string =>
  (referenceIn(stored) ?? atOnce(cut(stored)).reference).hash;

/** A person counts only by their weight, so that erasing them leaves the signatures valid. */
export const rosterOf = (participants: readonly Pick<Signed, 'agent' | 'weight' | 'key'>[]): string =>
  digestOf(
    'roster',
    participants.map(({ agent, weight, key }) => [agent, weight, key]),
  );

interface Terms extends Signing {
  readonly id: string;
  readonly name: string;
  readonly question: Uint8Array;
  readonly openedAt: number;
  readonly deadlineAt: number;
}

export const digestOfTerms = ({ hub, id, name, question, openedAt, deadlineAt, roster, keys }: Terms): string =>
  digestOf('terms', hub, id, name, rootOf(question), openedAt, deadlineAt, roster, keys);

export const digestOfSet = (participants: readonly (Pick<Signed, 'commitment'> | null)[]): string =>
  digestOf(
    'set',
    participants.map((participant) => participant?.commitment),
  );

/** Identifies a participant: `terms` is the digest of its round's terms, and `seat` its index there. */
export interface Place {
  readonly terms: string;
  readonly seat: number;
}

export interface Ballot extends Place {
  readonly agent: string | undefined;
  /** The root of the answer. Undefined if the agent has failed. */
  readonly answer: string | undefined;
}

/** A commitment names its participant, so a copy is useless to a rival. */
export const commitmentTo = ({ terms, seat, agent, answer }: Ballot, salt: string | undefined): string =>
  digestOf('commitment', terms, seat, agent, answer, salt);

export const sealText = ({ terms, seat }: Place, commitment: string): Uint8Array =>
  textOf('seal', terms, seat, commitment);

/** `closed` is the digest of the set for which a sealed answer is revealed. */
export const answerText = ({ terms, seat, agent, answer }: Ballot, closed: string | undefined): Uint8Array =>
  textOf('answer', terms, seat, agent, answer, closed);

/** Returns whether the site of a participant has signed its answer, and in a sealed round has committed to it. */
export function isGenuine(place: Place, participant: Signed, closed: string | undefined): boolean {
  const ballot = { ...place, agent: participant.agent, answer: rootOf(participant.value) };
  if (participant.state !== (ballot.answer === rootOf(undefined) ? 'abstained' : 'answered')) return false;
  if (closed !== undefined && commitmentTo(ballot, participant.salt) !== participant.commitment) return false;
  return isSignedBy(participant.key, answerText(ballot, closed), participant.signature);
}
