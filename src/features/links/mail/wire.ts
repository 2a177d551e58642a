/** Messages as they cross a link. docs/protocol/link-messages.md describes them. */

import * as v from 'valibot';
import { refusalReasons } from '../../../base/reporting/link-refusals.ts';
import { maxNameLength, trace, whole } from '../../../protocols/store/declare.ts';
import { askingRound, attestation } from '../../../work/workflows/journal/rows/attestation.ts';
import { bounceReasons, maxMethodLength } from '../../../work/workflows/journal/rows/message.ts';
import { readingTerms } from '../../../work/workflows/journal/rows/reading.ts';
import { batchSize, stamp } from '../../messages/channels/commands.ts';
import type { LinkRequest } from '../wire/links.ts';
import { home, listOf } from '../wire/shapes.ts';

const text = (most: number) =>
  v.pipe(
    v.string(),
    v.nonEmpty(),
    v.maxLength(most),
    v.check((given) => given.isWellFormed()),
  );
const name = text(maxNameLength);
const origin = v.pipe(text(128), v.excludes(' '));
const agent = v.pipe(name, v.regex(/^[^/]{1,128}\/./s));
const flag = v.optional(v.literal(true));
const absent = v.optional(v.never());
const bytes = v.custom<Uint8Array>((given) => given instanceof Uint8Array);
/** An encoded value, or its index in the batch's `values`. */
const value = v.union([bytes, whole()]);
const refusal = v.fallback(v.picklist(refusalReasons), 'unsupported');
const step = { id: name, run: name, token: whole(), call: v.optional(whole()) };

const call = {
  id: name,
  agent,
  method: text(maxMethodLength),
  input: value,
  run: name,
  sender: v.optional(name),
  user: v.optional(name),
  trace: v.optional(trace),
  round: v.optional(askingRound),
  isAwaited: flag,
  isFinal: flag,
  unlessGone: flag,
};

export const wireMessage = v.variant('kind', [
  v.object({ kind: v.literal('call'), ...call }),
  /** A message whose user's work was ended. It is a kind of its own, because a peer ignores fields that it lacks. */
  v.object({ kind: v.literal('ended'), ...call, delayMs: whole(0, 2 ** 48) }),
  /** Likewise, a message that may be dropped. Nobody can wait for it. */
  v.object({ kind: v.literal('reading'), ...call, round: absent, isAwaited: absent, reading: readingTerms }),
  v.object({ kind: v.literal('cancel'), id: name, agent }),
  v.object({
    kind: v.literal('result'),
    id: name,
    /** The origin of the group that has called. */
    origin: v.optional(origin),
    state: v.fallback(v.picklist(['done', 'failed', 'cancelled', 'deleted', ...bounceReasons]), 'unsupported'),
    value: v.optional(value),
    attestation: v.optional(attestation),
  }),
  v.object({ kind: v.literal('inquiry'), ...step }),
  v.object({ kind: v.literal('waiver'), ...step }),
  /** Stands for a message that cannot cross. The receiver refuses it, so all refusals take the same way back. */
  v.object({ kind: v.literal('withheld'), reason: refusal }),
]);
export type WireMessage = v.InferOutput<typeof wireMessage>;

/** Stays well below the largest safe integer, because the sender adds to the numbers that a peer returns. */
const counter = whole(0, Number.MAX_SAFE_INTEGER - 2 ** 32);
const place = {
  epoch: counter,
  number: whole(),
  date: whole(),
  digest: v.pipe(v.string(), v.regex(/^[\da-f]{0,32}$/)),
  seenRefusals: v.optional(counter),
};
export const wireMark = v.object(place);
const cursor = v.object({
  ...place,
  refused: v.optional(listOf(v.tuple([whole(), refusal]), batchSize)),
});

const batch = v.object({
  after: cursor,
  end: wireMark,
  /** Each message is read by itself, so one from a later release does not block those behind it. */
  rows: listOf(v.union([v.tuple([whole(), v.unknown(), stamp]), v.tuple([whole(), v.unknown()])]), batchSize),
  /** The large values, which several messages may share. */
  values: listOf(bytes, batchSize),
  hasGap: flag,
});
export type WireBatch = v.InferOutput<typeof batch>;

const delivery = v.object({
  from: home,
  origin,
  to: home,
  /** The receiver's origin, as the sender knows it. Unless it matches, the receiver only replies with its own. */
  expected: v.optional(origin),
  lane: v.picklist(['calls', 'results']),
  /** Without a batch, the sender only asks for the cursor. */
  batch: v.optional(batch),
});
export type Delivery = v.InferOutput<typeof delivery>;

/** A home that was given up has no origin. Without `turns`, the senders of 0.6.0 would not take turns. */
const receipt = v.object({ origin: v.optional(origin), cursor: v.optional(cursor), turns: flag });
export type Receipt = v.InferOutput<typeof receipt>;

export const deliverRequest: LinkRequest<Delivery, Receipt> = {
  name: 'messages.deliver',
  servedBy: ['hub', 'site', 'neighbour'],
  input: delivery,
  reply: receipt,
};
