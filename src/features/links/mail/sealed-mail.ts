/** What the channels across links need from couriers, and what they seal (docs/protocol/couriers.md). */
import * as v from 'valibot';
import { batchSize, type SealedSoFar, type SealingStep } from '../../messages/channels/commands.ts';
import { count, listOf } from '../wire/shapes.ts';
import { deliverRequest, wireMark } from './wire.ts';

/** `marks` has one for each row. `version` comes back in the receipt. */
export const sealedDelivery = v.object({
  version: count,
  delivery: deliverRequest.input,
  marks: listOf(wireMark, batchSize),
});
export type SealedDelivery = v.InferOutput<typeof sealedDelivery>;

export const sealedReceipt = v.object({ version: count, receipt: deliverRequest.reply });
export type SealedReceipt = v.InferOutput<typeof sealedReceipt>;

export type SealedRun = Extract<SealingStep, { verb: 'seal' }>['run'];
export type OwnSeries = Omit<SealedSoFar, 'receipt'> & { readonly answer?: SealedReceipt | undefined };

/** `id` tells the channels to one peer apart. */
export interface SealedMail {
  /** Whether this mesh shares a crew with the peer, and both have a key. */
  serves(peer: string): boolean;
  /** As `LinkState.courierNews`, for a peer whose link is down. */
  newsOf(peer: string): number | undefined;
  onNews(listener: (peer: string) => void): () => void;
  read(peer: string, id: string, signal: AbortSignal): Promise<OwnSeries>;
  hand(peer: string, id: string, run: SealedRun, content: SealedDelivery, signal: AbortSignal): Promise<void>;
}
