/** The barrier messages between the nodes of a zone. Decoding never throws. */
import * as v from 'valibot';
import { encodePayload } from '../../../../base/encoding/codec.ts';
import { bytes, frameAs, whole } from '../../../store/declare.ts';
import { atSchema, attemptFields, nonceSchema, outcomeSchema, signatureSchema } from './commands.ts';
import { maxParticipants, nameSchema } from './config.ts';

/** Maximum size of a sent or received message, in bytes. */
export const maxZoneMessageBytes = 256 * 1024;

const frameSchema = v.variant('t', [
  /** Asks the aggregator to relay this participant's arrival to the validators. */
  v.strictObject({
    t: v.literal('arrive'),
    ...attemptFields,
    nonce: nonceSchema,
    zone: nameSchema,
    time: whole(),
    signature: signatureSchema,
    /** The number of participants that the sender expects from the zone, or 0 if that is unknown. */
    share: whole(0, maxParticipants),
    /** How long the aggregator may wait for the rest of the zone, milliseconds. */
    patienceMs: whole(0, 60_000),
  }),
  /** Reply: the aggregator will relay the arrival. */
  v.strictObject({ t: v.literal('taken'), ...attemptFields }),
  /** Reply: the arrival was not relayed. The participant must contact the validators directly. */
  v.strictObject({ t: v.literal('refused'), ...attemptFields }),
  /** Reply: the outcome of the generation. Without a certificate it is only a hint to query the validators. */
  v.strictObject({
    t: v.literal('over'),
    at: atSchema,
    outcome: outcomeSchema,
    certificate: v.nullable(bytes()),
  }),
]);
export type ZoneFrame = v.InferOutput<typeof frameSchema>;
export type ArriveFrame = Extract<ZoneFrame, { t: 'arrive' }>;
export type OverFrame = Extract<ZoneFrame, { t: 'over' }>;

export const encodeZoneFrame = (frame: ZoneFrame): Uint8Array => encodePayload(frame, maxZoneMessageBytes);
export const decodeZoneFrame = (encoded: Uint8Array): ZoneFrame | undefined =>
  frameAs(frameSchema, encoded, maxZoneMessageBytes);
