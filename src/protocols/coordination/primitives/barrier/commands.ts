/** Commands and queries of the barrier reducer, and the signed statement of an arrival. */
import { hash } from 'node:crypto';
import * as v from 'valibot';
import { Writer } from '../../../../base/encoding/byte-fields.ts';
import { bytesOf, node, since, whole } from '../../../store/declare.ts';
import { configSchema, maxParticipants, nameSchema } from './config.ts';

/** Maximum number of arrivals in one command. Each costs every replica one signature check. */
export const maxRelayedArrivals = 64;
/** Maximum number of participants reported lost in one command. */
export const maxReports = 32;
/** Maximum number of participants in one dispute, and in a validator's answer to it. */
export const maxDisputed = 64;

const positive = whole(1);
/** Identifies one generation of one barrier. A barrier that was removed and recreated has a new epoch. */
export const atSchema = v.strictObject({ id: nameSchema, epoch: positive, generation: positive });
export type GenerationRef = v.InferOutput<typeof atSchema>;

/** Returns a string that identifies the generation. */
export const keyOf = ({ id, epoch, generation }: GenerationRef): string => `${epoch}/${generation}/${id}`;

export const nonceSchema = bytesOf(16);
/** The barrier's nonce when the caller last compared the locations. Only stored logs lack it. */
const knownNonce = v.optional(nonceSchema);
export const signatureSchema = bytesOf(64);
export const attemptSchema = positive;
const lostSchema = v.pipe(v.array(nameSchema), v.maxLength(maxReports));

/** Returns a digest of 128 bits. It stands for a node id or an arrival, so that 1,024 of them fit into one message. */
export const tagOf = (text: string): string => hash('sha256', text, 'hex').slice(0, 32);
/** The tag of the node on which a participant lives, or '' if that is unknown. */
const locationSchema = v.pipe(v.string(), v.regex(/^(?:[\da-f]{32})?$/));
const locationsSchema = v.pipe(v.array(v.strictTuple([nameSchema, locationSchema])), v.maxLength(maxDisputed));

/** The topic of disputes. No barrier has the empty id. */
export const disputeTopic = 'barrier/';
/** The node `by` disagrees with the recorded locations of these participants, at the agreed `time`. */
export const disputeSchema = v.strictObject({ at: atSchema, by: node, time: whole(), homes: locationsSchema });

export const participantOf = (node: string, as: string): string => `${node}/${as}`;
export const arrivalTag = (participant: string, attempt: number): string => tagOf(`${attempt}/${participant}`);

/** The fields that identify one attempt of a participant. */
export const attemptFields = { at: atSchema, as: nameSchema, attempt: attemptSchema };

/** Has the id of a barrier whenever a generation begins to wait for agents whose deletion would matter. */
export const watchedTopic = 'barriers';
export const watchedPerPage = 100;

/** See `steps.ts`. `token` is that of the run's owner. */
const stepSchema = v.strictObject({ tag: v.pipe(v.string(), v.length(32)), token: whole(), isFirst: v.boolean() });
export type StepOfArrival = v.InferOutput<typeof stepSchema>;

export const commandSchema = v.variant('kind', [
  v.strictObject({
    kind: v.literal('barrier.open'),
    id: nameSchema,
    terms: configSchema,
    nonce: nonceSchema,
    /** The location of each named participant according to the caller's registry, in the order of the config. */
    homes: v.optional(v.pipe(v.array(locationSchema), v.maxLength(maxParticipants))),
  }),
  /** A validator's answer to the dispute of `time`: where these participants live according to its registry. */
  v.strictObject({ kind: v.literal('barrier.witness'), at: atSchema, time: whole(), homes: locationsSchema }),
  v.strictObject({
    kind: v.literal('barrier.arrive'),
    ...attemptFields,
    zone: nameSchema,
    nonce: knownNonce,
    step: since(9, v.optional(stepSchema)),
  }),
  v.strictObject({
    kind: v.literal('barrier.relay'),
    at: atSchema,
    zone: nameSchema,
    arrivals: v.pipe(
      v.array(
        v.strictObject({
          node,
          as: nameSchema,
          attempt: attemptSchema,
          time: v.optional(whole()),
          signature: signatureSchema,
        }),
      ),
      v.minLength(1),
      v.maxLength(maxRelayedArrivals),
    ),
  }),
  v.strictObject({ kind: v.literal('barrier.renew'), ...attemptFields, lost: lostSchema, nonce: knownNonce }),
  v.strictObject({
    kind: v.literal('barrier.report'),
    at: atSchema,
    lost: lostSchema,
    /** A validator has read their tombstones. That needs no second report in a group that tolerates no fault. */
    areDeleted: since(9, v.optional(v.literal(true))),
  }),
  v.strictObject({ kind: v.literal('barrier.withdraw'), ...attemptFields }),
  /** For a person, from any node: arrives without a lease, unless the person has. */
  v.strictObject({ kind: since(8, v.literal('barrier.enter')), at: atSchema, as: nameSchema }),
  /** For a run, from the journal: opens the barrier, and arrives without a lease. It is answered with the outcome. */
  v.strictObject({
    kind: since(8, v.literal('barrier.hold')),
    id: nameSchema,
    terms: configSchema,
    nonce: nonceSchema,
    as: nameSchema,
    zone: nameSchema,
  }),
  v.strictObject({
    kind: since(8, v.literal('barrier.free')),
    id: nameSchema,
    /** The run was cancelled or deleted. */
    isLost: since(9, v.optional(v.literal(true))),
  }),
]);
export type AnyCommand = v.InferOutput<typeof commandSchema>;
export type RunCommand = Extract<AnyCommand, { kind: 'barrier.hold' | 'barrier.free' }>;
export type BarrierCommand = Exclude<AnyCommand, RunCommand>;
export type RelayedArrival = Extract<BarrierCommand, { kind: 'barrier.relay' }>['arrivals'][number];

export const querySchema = v.variant('kind', [
  v.strictObject({ kind: v.literal('barrier.status'), id: nameSchema }),
  v.strictObject({ kind: since(8, v.literal('barrier.terms')), id: nameSchema }),
  v.strictObject({ kind: v.literal('barrier.outcome'), at: atSchema }),
  v.strictObject({ kind: v.literal('barrier.counted'), at: atSchema }),
]);
export type BarrierQuery = v.InferOutput<typeof querySchema>;

/** The outcome of a generation, in its wire format. */
export const outcomeSchema = v.strictObject({
  generation: positive,
  opened: v.boolean(),
  /** The reason why the generation broke; empty if it opened. */
  reason: v.picklist(['', 'lost', 'deadline', 'below-minimum']),
  arrived: whole(),
  missing: v.array(nameSchema),
  missingUnnamed: whole(),
  /** 0 when broken. */
  token: whole(),
});
export type Outcome = v.InferOutput<typeof outcomeSchema>;

/** An outcome, and the `arrivalTag` of each arrival that it counted. */
export const countedSchema = v.strictObject({ outcome: outcomeSchema, counted: v.array(v.string()) });
export type Counted = v.InferOutput<typeof countedSchema>;

/** An outcome together with its barrier, as stated by events. */
export const announcementSchema = v.strictObject({ id: nameSchema, epoch: positive, outcome: outcomeSchema });
export type Announcement = v.InferOutput<typeof announcementSchema>;

export const endedOf = ({ id, epoch, outcome: { generation } }: Announcement): string =>
  keyOf({ id, epoch, generation });

/** Returns the topic that reports the outcome of each generation. */
export const topicOf = (id: string): string => `barrier/${id}`;

export interface ArrivalStatement {
  readonly at: GenerationRef;
  /** The barrier's random value. It prevents replay of the statement in another mesh, or after a change of locations. */
  readonly nonce: Uint8Array;
  readonly zone: string;
  readonly as: string;
  /**
   * Increases with each attempt of the participant. A withdrawn attempt is void, even if another node relays it later.
   */
  readonly attempt: number;
  /** The agreed time of signing, as the node estimates it. Only stored logs lack it: no node signs without it. */
  readonly time?: number | undefined;
}

const text = new TextEncoder();
const domain = text.encode('quorate/barrier-arrival/1');

/** Returns the bytes that a node signs so that another node can relay its arrival. */
export function arrivalBytes({ at, nonce, zone, as, attempt, time }: ArrivalStatement): Uint8Array {
  const writer = new Writer()
    .bytes(domain)
    .bytes(text.encode(at.id))
    .bytes(nonce)
    .uint(at.epoch)
    .uint(at.generation)
    .bytes(text.encode(zone))
    .bytes(text.encode(as))
    .uint(attempt);
  return (time === undefined ? writer : writer.uint(time)).finish();
}
