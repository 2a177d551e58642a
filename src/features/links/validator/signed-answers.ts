/**
 * A site's side of a round of its hub: it signs each answer, and keeps a sealed one back. This happens in the command
 * that ends the answer's run, so no crash can come between them.
 *
 * Invariants:
 * - The signed terms have the name and the question that the agent has seen.
 * - Until a sealed answer is revealed, only its commitment leaves the site, also if the agent has failed or abstained.
 * - An answer is revealed for one set of commitments, which has its own. If that set lacks a participant, the site first
 *   waits for the round's whole duration, by its own agreed time.
 */

import { createHmac } from 'node:crypto';
import { isSignedBy } from '../../../base/identity/foreign-signature.ts';
import { createIdentity } from '../../../base/identity/identity.ts';
import { neighbourIn } from '../../../base/links/links.ts';
import type { RowReader } from '../../../protocols/store/declare.ts';
import { forEver } from '../../../work/workflows/journal/commands.ts';
import type { ClosedSet, Pledge } from '../../../work/workflows/journal/rows/attestation.ts';
import type { Change, JournalPart } from '../../../work/workflows/journal/rows/change.ts';
import { entryAt } from '../../../work/workflows/journal/rows/entries.ts';
import type { MessageOf } from '../../../work/workflows/journal/rows/message.ts';
import { payerOf, type Run } from '../../../work/workflows/journal/rows/run.ts';
import type { MessageHooks } from '../../messages/validator/hooks.ts';
import { postResult } from '../../messages/validator/post.ts';
import {
  answerText,
  commitmentTo,
  digestOfSet,
  digestOfTerms,
  rootOf,
  sealText,
} from '../../rounds/validator/signatures.ts';
import { siteKeyOf } from './rows.ts';

const revealPrefix = 'reveal ';

export const signedAnswersPart: JournalPart & MessageHooks = {
  timers: { [revealPrefix]: (change, run) => postReveal(change, Number(run)) },
  signer: { pledgeFor, attested, acceptSet },
};

/** Returns undefined unless the terms name this site's key and its hub. A neighbour could copy those, and gets no signature. */
function pledgeFor({ rows, time }: Change, { method, input, sender }: MessageOf<'call'>): Pledge | undefined {
  if (sender.round?.terms === undefined || neighbourIn(sender.home) !== undefined) return undefined;
  const { id, deadlineAt, terms } = sender.round;
  const { hub, key, keys, seat, openedAt } = terms;
  const site = siteKeyOf(rows);
  if (site?.hub !== hub || createIdentity(site.seed).id !== key) return undefined;
  const pledge = { terms: digestOfTerms({ ...terms, id, name: method, question: input, deadlineAt }), seat };
  if (keys === undefined) return pledge;
  if (keys[seat] !== key || deadlineAt <= openedAt) return undefined;
  const after = (durations: number): number => Math.min(forEver, Math.ceil(time + durations * (deadlineAt - openedAt)));
  return { ...pledge, seal: { revealAt: after(1), keepUntil: after(2) } };
}

/** Returns undefined if the site has lost its key. The salt is derived, because a reducer has no randomness. */
function ballotOf(rows: RowReader, run: Run, { terms, seat }: Pledge) {
  const seed = siteKeyOf(rows)?.seed;
  if (seed === undefined) return undefined;
  const answer = run.ended === 'done' ? rootOf(entryAt(rows, run, run.length - 1).value) : undefined;
  const ballot = { terms, seat, agent: run.agent, answer };
  const unique = JSON.stringify(['quorate/round/salt', terms, run.number, answer]);
  const salt = createHmac('sha256', seed).update(unique).digest('hex');
  const sign = (text: Uint8Array): string => createIdentity(seed).sign(text).toHex();
  return { ballot, salt, commitment: commitmentTo(ballot, salt), sign };
}

/** Returns what may leave the site in the place of the result of an ended run. */
function attested({ rows, time }: Change, run: Run, pledge: Pledge, result: MessageOf<'result'>): MessageOf<'result'> {
  const own = result.state === 'deleted' ? undefined : ballotOf(rows, run, pledge);
  if (own === undefined) return { ...result, state: 'deleted', value: undefined };
  const { ballot, salt, commitment, sign } = own;
  const { seal } = pledge;
  if (seal !== undefined && (seal.closed === undefined || time < seal.revealAt)) {
    const attestation = { commitment, signature: sign(sealText(ballot, commitment)) };
    return { ...result, state: 'done', value: undefined, attestation };
  }
  if (result.state !== 'done') return result;
  return { ...result, attestation: { signature: sign(answerText(ballot, seal?.closed)), ...(seal && { salt }) } };
}

/** Binds a sealed answer to the first valid set that the hub shows. Returns whether to reveal it now. */
function acceptSet({ rows, context, time }: Change, run: Run, set: ClosedSet): boolean {
  const { sender } = run;
  if (sender?.pledge?.seal === undefined || run.ended === undefined) return false;
  const { pledge } = sender;
  const { terms, seal } = sender.pledge;
  const closed = digestOfSet(set);
  if (seal.closed !== undefined) return seal.closed === closed && seal.revealAt <= time;

  const keys = sender.round?.terms?.keys ?? [];
  const own = ballotOf(rows, run, pledge);
  if (own === undefined || set.length !== keys.length || set[pledge.seat]?.commitment !== own.commitment) return false;
  const isValid = set.every(
    (one, seat) => one === null || isSignedBy(keys[seat], sealText({ terms, seat }, one.commitment), one.signature),
  );
  if (!isValid) return false;

  const revealAt = set.includes(null) ? seal.revealAt : time;
  run.sender = { ...sender, pledge: { ...pledge, seal: { ...seal, closed, revealAt } } };
  if (revealAt > time) context.schedule({ at: revealAt, key: revealPrefix + run.number, kind: 'timer' }, payerOf(run));
  return revealAt <= time;
}

/** Posts a sealed answer that its site has kept back for the round's duration. */
function postReveal(change: Change, number: number): void {
  const run = change.runs.get(number);
  if (run !== undefined && !run.isForgotten) postResult(change, run);
}
