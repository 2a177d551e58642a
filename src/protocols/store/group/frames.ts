/** The messages between nodes and validators, other than those of the agreement protocol. */
import * as v from 'valibot';
import { encodePayload } from '../../../base/encoding/codec.ts';
import { openPacket, type Packet } from '../../pbft/encoding.ts';
import type { CheckpointProof } from '../../pbft/messages.ts';
import { coordinationParameters, maxAnswerBytes, maxCommandBytes, maxQueryBytes } from '../machine/limits.ts';
import { bytes, bytesOf, frameAs, whole } from '../machine/shapes.ts';
import { maxDefinitionBytes } from './definition.ts';

export const groupProtocol = '/quorate/coordination/1';
/** Fits an event or statement with its header, or the succession to the current validators. */
export const maxGroupFrameBytes = 1 << 20;
const maxTopicLength = 1_024;

const topic = v.pipe(v.string(), v.minLength(1), v.maxLength(maxTopicLength));
/** Checkpoint proofs, one for each change of validators. Empty if the asker is to read them in pages. */
const succession = v.pipe(v.array(bytes(maxGroupFrameBytes)), v.maxLength(1_024));

const frames = v.variant('type', [
  /** Which group does this mesh have? */
  v.strictObject({ type: v.literal('which') }),
  /** The definition. If the validators have changed, also an encoded `catchUp` that ends at the current ones. */
  v.strictObject({
    type: v.literal('group'),
    definition: v.optional(bytes(maxDefinitionBytes)),
    catchUp: v.optional(bytes(maxGroupFrameBytes)),
  }),
  v.strictObject({ type: v.literal('subscribe'), topic }),
  v.strictObject({ type: v.literal('unsubscribe'), topic }),
  /** From now on events of the topic are sent. */
  v.strictObject({ type: v.literal('subscribed'), topic }),
  v.strictObject({ type: v.literal('event'), topic, revision: whole(), payload: bytes(maxAnswerBytes) }),
  /** Events may have been missed. */
  v.strictObject({ type: v.literal('gap') }),
  v.strictObject({ type: v.literal('certify'), id: whole(), query: bytes(maxCommandBytes) }),
  /** Has no `statement` if the result is not final at this validator. */
  v.strictObject({
    type: v.literal('certified'),
    id: whole(),
    epoch: whole(),
    statement: v.optional(bytes(maxAnswerBytes)),
    /** Ed25519. */
    signature: v.optional(bytesOf(64)),
    succession,
  }),
  /** Asks for an answer from a validator's own replica. One that has not reached `revision` stays silent. */
  v.strictObject({ type: v.literal('peek'), id: whole(), query: bytes(maxQueryBytes), revision: whole() }),
  v.strictObject({ type: v.literal('peeked'), id: whole(), result: bytes(maxAnswerBytes), revision: whole() }),
  /** Asks a validator for its progress. */
  v.strictObject({ type: v.literal('health'), id: whole() }),
  v.strictObject({
    type: v.literal('healthy'),
    id: whole(),
    epoch: whole(),
    view: whole(),
    active: v.boolean(),
    executed: whole(),
    stable: whole(),
    logBytes: whole(),
  }),
]);

export type GroupFrame = v.InferOutput<typeof frames>;

export const encodeGroupFrame = (frame: GroupFrame): Uint8Array => encodePayload(frame, maxGroupFrameBytes);
export const decodeGroupFrame = (encoded: Uint8Array): GroupFrame | undefined =>
  frameAs(frames, encoded, maxGroupFrameBytes);

/** Returns the proofs of changes in a `catchUp`, unverified. Anything else has none. */
export function proofsIn(packet: Packet): readonly CheckpointProof[] {
  const decoded = openPacket(packet, coordinationParameters);
  if (typeof decoded === 'string' || decoded.message.type !== 'catchUp') return [];
  const { epochs, checkpoint } = decoded.message;
  return [...epochs, checkpoint].filter(({ epoch, head }) => head.group.epoch > epoch);
}
