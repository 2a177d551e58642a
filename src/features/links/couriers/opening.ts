/** Opens the batches that have come for this mesh, and answers them. They pass the border as if their sender had brought them. */
import { QuorateError } from '../../../base/errors.ts';
import { beginning, isSameMark } from '../../messages/channels/history.ts';
import { fitOf } from '../../messages/channels/sealing.ts';
import { type SealedDelivery, type SealedReceipt, sealedDelivery } from '../mail/sealed-mail.ts';
import type { Delivery, Receipt } from '../mail/wire.ts';
import type { LinkContext, Links } from '../wire/links.ts';
import type { Parties } from '../wire/parties.ts';
import { isPending, isSameSeries, type Stream } from './bag.ts';
import type { Mailbag } from './mailbag.ts';
import { open, readSealed } from './sealed.ts';

export interface OpeningParts {
  readonly links: Links;
  readonly parties: Parties;
  readonly bag: Mailbag;
  receive(delivery: Delivery, context: LinkContext): Promise<Receipt>;
}

interface Outcome {
  readonly answer: SealedReceipt;
  readonly through: number;
  readonly isStuck: boolean;
}

/** Rejects as a delivery does, as when this mesh has no room. What has arrived until then has its receipt. */
export async function openStream(
  parts: OpeningParts,
  crew: string,
  stream: Stream,
  signal: AbortSignal,
): Promise<void> {
  const { parties, bag } = parts;
  for (;;) {
    const page = await bag.items(crew, stream, { receipt: false, batches: {} }, signal);
    if (page === undefined || !isSameSeries(stream, page.stream) || !isPending(page.stream)) return;
    let last: Outcome | undefined;
    try {
      for (const batch of page.batches) if (last?.isStuck !== true) last = await openBatch(parts, crew, batch, signal);
    } finally {
      const toKey = parties.keyOf(crew, parties.self);
      if (last !== undefined && toKey) {
        const { from, to, id, fromKey, series, terms } = stream;
        const { answer, through, isStuck } = last;
        const label = { kind: 'receipt', from, to, id, fromKey, toKey, series, terms, through, isStuck } as const;
        await bag.put(crew, [await bag.seal(label, answer)], signal);
      }
    }
  }
}

async function openBatch(
  parts: OpeningParts,
  crew: string,
  encoded: Uint8Array,
  signal: AbortSignal,
): Promise<Outcome> {
  const { links, parties, bag } = parts;
  const sealed = readSealed(encoded);
  const reader = sealed && (await parties.identity(sealed.label.toKey));
  const content = sealed && reader && open(sealed, reader, sealedDelivery);
  if (sealed?.label.kind !== 'batch' || content === undefined)
    throw new QuorateError('WRONG_VERSION', 'This release cannot read them, or this mesh has lost their key.');
  const { label } = sealed;
  const peer = bag.isCurrent(crew, label) ? links.peer(label.from) : undefined;
  if (peer === undefined) throw new QuorateError('NOT_PERMITTED', 'Their sender is banned, or has been replaced.');
  return { ...(await deliver(parts, content, { peer, signal })), through: label.end };
}

/** A sender that has never had an answer expects no origin. Its first batch begins before all rows, which is as safe. */
async function deliver(
  { receive }: OpeningParts,
  { version, delivery: { batch, ...channel }, marks }: SealedDelivery,
  context: LinkContext,
): Promise<Omit<Outcome, 'through'>> {
  const expected = channel.expected ?? (await receive(channel, context)).origin;
  let receipt = await receive({ ...channel, expected }, context);
  // A connection may move the cursor meanwhile.
  for (;;) {
    const { origin, cursor = beginning } = receipt;
    if (origin === undefined || origin !== expected) return { answer: { version, receipt: { origin } }, isStuck: true };
    const fit = batch === undefined ? 'passed' : fitOf(cursor, batch, marks);
    const answer = { version, receipt: { origin, cursor } };
    if (batch === undefined || fit === 'passed' || fit === 'stuck') return { answer, isStuck: fit === 'stuck' };
    const rows = batch.rows.filter(([number]) => fit === 'whole' || number > cursor.number);
    receipt = await receive({ ...channel, expected, batch: { ...batch, after: cursor, rows } }, context);
    if (isSameMark(receipt.cursor ?? beginning, cursor)) return { answer, isStuck: true };
  }
}
