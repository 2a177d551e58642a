/** Hands the rows of one channel to couriers, and follows the receipts. It only carries out what `sealing.ts` decides. */

import * as v from 'valibot';
import { QuorateError } from '../../../base/errors.ts';
import { parseReply } from '../../../protocols/store/store.ts';
import type { Courier } from './carrier.ts';
import {
  accepted,
  type ChannelKey,
  channelState,
  type SealedSoFar,
  type SealingStep,
  sealingStep,
} from './commands.ts';
import { loader } from './loading.ts';
import type { PreloaderParts } from './preloader.ts';

const optionalStep = v.optional(sealingStep);
const optionalState = v.optional(channelState);

type Parts = Pick<PreloaderParts, 'store' | 'signal'>;

/** A restore or a replacement needs two series. More in one go are abuse. */
const maxSeries = 4;

/** With `isConnected`, it only frees the couriers. Rejects with `LIMIT_EXCEEDED` if they have no room. */
export async function seal(parts: Parts, channel: ChannelKey, courier: Courier, isConnected: boolean): Promise<void> {
  const { store, signal } = parts;
  const { client } = store;
  for (let series = 0; series <= maxSeries;) {
    const known = await courier.read(signal);
    const query = { kind: 'channels.sealing', channel, maxBytes: courier.batchBytes, isConnected, ...known };
    const step = parseReply(optionalStep, accepted(await client.query(query, { signal })));
    if (step === undefined) return;
    if (step.verb === 'seal') {
      series += Number(step.run.isFirst);
      await courier.hand({ ...step, batch: await loader(store, signal)(step.batch) }, signal);
    } else await advance(parts, channel, step, known.receipt);
  }
  throw new QuorateError('CONFLICT', "The receiver's cursor keeps going back.");
}

async function advance(
  { store, signal }: Parts,
  channel: ChannelKey,
  { verb, version }: Exclude<SealingStep, { verb: 'seal' }>,
  receipt: SealedSoFar['receipt'],
): Promise<void> {
  const { origin, cursor } = receipt ?? {};
  const fields = { acknowledge: { origin, cursor, isSealed: true }, replace: { origin }, abandon: {}, number: {} }[
    verb
  ];
  const command = { kind: `channels.${verb}`, channel, version, from: store.home, ...fields };
  const state = parseReply(optionalState, accepted(await store.client.submit(command, { signal })));
  // These two work in portions. The first makes the receipt out of date, so the others must follow at once.
  const goesOn = verb === 'abandon' || (verb === 'replace' && state?.origin !== origin);
  if (state !== undefined && goesOn)
    await advance({ store, signal }, channel, { verb, version: state.version }, receipt);
}
