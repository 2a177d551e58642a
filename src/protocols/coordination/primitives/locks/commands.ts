/** The commands, queries and answers of the lock reducer. */

import * as v from 'valibot';
import { bytes, maxLeaseMs, minLeaseMs, name, knownNode as node, since, whole } from '../../../store/declare.ts';
import { maxClaimBytes } from './path-set.ts';

/** The longest time that a waiter stays queued without repeating its request. */
export const maxWaitMs = 60_000;
export const maxPermits = 1_000_000;
/**
 * The value of a leader. More is refused with `PAYLOAD_TOO_LARGE`.
 * @limit Coordination
 */
export const maxLeaderValueBytes = 2_048;
/** The most holders, and the most waiters, listed for one name. */
export const maxListed = 100;
/** The same limit in a listing of many names. */
export const maxListedOfEach = 4;
export const namesInPage = 50;

/** 16 random bytes in hexadecimal, chosen by the requesting node for each acquisition. */
const id = v.pipe(v.string(), v.regex(/^[0-9a-f]{32}$/));
const token = whole(1);

/** The sorts that `inspect` reports. */
const inspectedSorts = ['lock', 'semaphore', 'election'] as const;
export const lockSorts = [...inspectedSorts, 'claim'] as const;

export const lockCommands = v.variant('kind', [
  v.strictObject({
    kind: v.literal('grant.acquire'),
    name,
    id,
    sort: v.picklist(lockSorts),
    permits: whole(1, maxPermits),
    count: whole(1, maxPermits),
    leaseMs: whole(minLeaseMs, maxLeaseMs),
    /** 0 means do not wait. Each repeat of the command restarts the wait from the current agreed time. */
    waitMs: whole(0, maxWaitMs),
    /** Encoded by `codec.ts`: the value of a leader, or a `ClaimSpec`. */
    value: v.optional(bytes(maxClaimBytes)),
    /** Higher at each start of the node. A higher epoch ends what the node held or waited for before. */
    epoch: v.optional(whole()),
  }),
  v.strictObject({ kind: v.literal('grant.renew'), id, token }),
  v.strictObject({ kind: v.literal('grant.release'), id, token }),
  /** Ends an acquisition that waits, is held, or has not arrived yet. */
  v.strictObject({ kind: v.literal('grant.withdraw'), id }),
  /** Moves the paths of claim `id` to claim `into`, and ends `id`. Both must have the same owner. */
  v.strictObject({ kind: v.literal('grant.join'), id, into: id }),
  /** For a run, from the journal. It is answered with the token. Here `id` is the name. */
  v.strictObject({
    kind: since(8, v.literal('grant.hold')),
    id: name,
    sort: v.picklist(['lock', 'semaphore']),
    permits: whole(1, maxPermits),
    count: whole(1, maxPermits),
    waits: v.boolean(),
    /** The agent of another home for which the run stands in. */
    agent: since(9, v.optional(name)),
  }),
  v.strictObject({ kind: since(8, v.literal('grant.free')), id: name }),
  /** From the stand-ins' reducer (`grace.ts`). The tokens below `term` are those of the backup. */
  v.strictObject({ kind: since(9, v.literal('grant.reopen')), term: token }),
  v.strictObject({ kind: since(9, v.literal('grant.reclaim')) }),
]);

/** Asks for the ids of the runs that hold or wait. */
const runs = v.optional(v.literal(true));
/** Asks for the agents for which those runs stand in. */
const agents = since(9, v.optional(v.literal(true)));

export const lockQueries = v.variant('kind', [
  v.strictObject({ kind: v.literal('grant.standing'), node: v.pipe(v.string(), v.maxLength(64)), id }),
  v.strictObject({ kind: v.literal('grant.inspect'), name, runs: since(8, runs), agents }),
  v.strictObject({ kind: v.literal('grant.leader'), name }),
  /** Like `inspect`, but for all names above `after`, in order, and with fewer nodes for each. */
  v.strictObject({ kind: v.literal('grant.list'), after: v.optional(name), runs: since(8, runs), agents }),
  /** Lists held and waiting claims by key. With `overlapping`, only those that overlap that pattern. */
  v.strictObject({ kind: v.literal('grant.claims'), overlapping: v.optional(name), after: v.optional(v.string()) }),
]);

export type LockCommand = v.InferOutput<typeof lockCommands>;
export type LockQuery = v.InferOutput<typeof lockQueries>;
export type AcquireCommand = Extract<LockCommand, { kind: 'grant.acquire' }>;

export const endingSchema = v.picklist(['released', 'withdrawn', 'expired']);
export type Ending = v.InferOutput<typeof endingSchema>;

/** `value` is set for a claim on paths. */
export const holderSchema = v.strictObject({ node: v.string(), token: v.number(), value: v.optional(bytes()) });
export type KnownHolder = v.InferOutput<typeof holderSchema>;
const holder = v.optional(holderSchema);

export const lockStatus = v.variant('state', [
  v.strictObject({ state: v.literal('granted'), token }),
  v.strictObject({ state: v.literal('waiting'), holder }),
  v.strictObject({ state: v.literal('ended'), how: endingSchema }),
  v.strictObject({ state: v.literal('unknown') }),
]);
export type LockStatus = v.InferOutput<typeof lockStatus>;

/**
 * The answer to `grant.leader`. The states of an election are ordered by `token`, with a vacancy after the term of the
 * same token, so that a stale state can be recognized. Without a leader, `token` is the highest ever granted.
 */
export const leaderState = v.strictObject({
  token: v.number(),
  leader: v.optional(v.strictObject({ node, value: bytes() })),
});
export type LeaderState = v.InferOutput<typeof leaderState>;

/** Events of the topic `grant/<name>`. */
export const lockEvent = v.variant('type', [
  v.strictObject({
    type: v.literal('granted'),
    node,
    id: v.string(),
    token,
    value: v.optional(bytes()),
  }),
  v.strictObject({ type: v.literal('expired'), node: v.string(), id: v.string() }),
  /** For elections: the leader with `token` is gone and has no successor. */
  v.strictObject({ type: v.literal('vacant'), token }),
]);
export type LockEvent = v.InferOutput<typeof lockEvent>;

export const topicOf = (name: string): string => `grant/${name}`;

const ofRun = { run: v.exactOptional(v.string()), agent: v.exactOptional(v.string()) };
export const inspection = v.strictObject({
  name: v.string(),
  sort: v.picklist(inspectedSorts),
  permits: v.number(),
  free: v.number(),
  holders: v.array(v.strictObject({ node, token: v.number(), count: v.number(), leaseEndsAt: v.number(), ...ofRun })),
  waiters: v.array(v.strictObject({ node, count: v.number(), waitsUntil: v.number(), ...ofRun })),
  waiting: v.number(),
});

export const locksPage = v.strictObject({ grants: v.array(inspection), next: v.optional(v.string()) });

export const claimsPage = v.strictObject({
  claims: v.array(
    v.strictObject({
      node,
      /** 0 while waiting. */
      token: v.number(),
      /** The position in the queue; 0 for a holder. */
      place: v.number(),
      until: v.number(),
      value: bytes(),
    }),
  ),
  next: v.optional(v.string()),
});
