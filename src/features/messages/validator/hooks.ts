/** What a part of the journal that builds on messages may declare, besides its `JournalPart`. */

import type { ClosedSet, Pledge } from '../../../work/workflows/journal/rows/attestation.ts';
import type { Change, JournalPart } from '../../../work/workflows/journal/rows/change.ts';
import type { MessageOf } from '../../../work/workflows/journal/rows/message.ts';
import type { Run } from '../../../work/workflows/journal/rows/run.ts';

export interface MessageHooks {
  /** Returns true if the part has sent the call that this result answers. No wait of a run then gets the result. */
  onResult?(change: Change, result: MessageOf<'result'>): boolean;
  readonly signer?: Signer;
}

/** Signs the results of the calls that ask for a signature. */
export interface Signer {
  /** Returns what the called run must keep for its signature, or undefined to fail the call. */
  pledgeFor(change: Change, call: MessageOf<'call'>): Pledge | undefined;
  /** Returns what to send in the place of the result. */
  attested(change: Change, run: Run, pledge: Pledge, result: MessageOf<'result'>): MessageOf<'result'>;
  /** The caller shows all commitments, and asks for a result that was kept back. Returns whether to send it now. */
  acceptSet(change: Change, run: Run, set: ClosedSet): boolean;
}

export const hooksOf = ({ declared }: Change): readonly (JournalPart & MessageHooks)[] => declared.parts;

export function signerOf(change: Change): Signer {
  for (const { signer } of hooksOf(change)) if (signer !== undefined) return signer;
  throw new Error('No part of the journal signs results.');
}
