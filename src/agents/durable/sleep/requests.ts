/** What nodes ask of the hosts of sleeping agents. These are calls to an agent that the registry does not list. */

import * as v from 'valibot';
import { text } from '../../../base/checks/arguments.ts';
import { isNodeId, type NodeId } from '../../../base/identity/node-id.ts';
import { agentIdProblem } from '../../../crdt/registry/record.ts';
import { maxKeyBytes, maxTraceBytes } from '../../../protocols/messaging/limits.ts';
import { chain, dependent } from '../../../work/workflows/journal/rows/message.ts';

export const hostId = 'quorate\thost';

/** The earliest claim to an id wins in the registry, so each holder claims earlier than the one before it. */
export const firstClaim = 2 ** 45;
/** Other claims are timestamps, which are far higher. */
export const isClaimOfWake = (claimedAt: number): boolean => claimedAt <= firstClaim;

const claim = v.pipe(v.number(), v.safeInteger(), v.minValue(0));
const id = v.custom<string>((given) => agentIdProblem(given) === undefined);
const node = v.custom<NodeId>(isNodeId);
/** An encoded entry of the registry. The limit is above that of any valid one. */
const entry = v.custom<Uint8Array>((given) => given instanceof Uint8Array && given.length <= 262_144);

/** See `first-call.ts`. `sentAt` is the sender's date. */
const callCopy = v.object({
  method: v.string(),
  key: text(maxKeyBytes),
  message: v.unknown(),
  subject: v.optional(text(256)),
  hasBegun: v.boolean(),
  cause: v.optional(text(256)),
  dependent: v.optional(dependent),
  chain: v.optional(chain),
  trace: v.optional(text(maxTraceBytes)),
  sentAt: claim,
  /** The caller waits for the result. */
  isAwaited: v.optional(v.boolean()),
});

export const wakeRequest = v.object({
  id,
  /** The input is kept if the agent is new. */
  input: v.optional(v.unknown()),
  /** The agent wakes only if it still is an orphan. */
  isOrphan: v.optional(v.boolean()),
  /** The sender takes the registry's entry from the answer, so the host need not publish it at once. */
  takesEntry: v.optional(v.boolean()),
  /** The sender knows other hosts, so one that is busy may refuse. */
  hasChoice: v.optional(v.boolean()),
  /** The sender can reach an agent that stays unlisted. */
  keepsEntry: v.optional(v.boolean()),
  call: v.fallback(v.optional(callCopy), undefined),
});

const wakeAnswer = v.variant('is', [
  v.object({
    is: v.literal('awake'),
    claim,
    entry: v.optional(entry),
    /** The entry of an agent that no feed has. */
    unlisted: v.optional(entry),
  }),
  v.object({ is: v.literal('elsewhere'), node }),
  /** This host cannot wake the agent now. Another one may. With `isTooOld`, only one with newer code. */
  v.object({
    is: v.literal('refused'),
    why: v.string(),
    isTooOld: v.optional(v.boolean()),
    /** The agent's state is only in the archive, which is unavailable. */
    isCold: v.optional(v.boolean()),
    /** The `home` of this host's definition does not fit the mesh, so waiting for this host does not help. */
    isConflict: v.optional(v.boolean()),
  }),
  v.object({ is: v.literal('absent') }),
  v.object({ is: v.literal('failed'), why: v.string(), failure: v.unknown() }),
]);

/** A request with a `call` also learns what has become of that. After `waking`, the sender asks again without it. */
export const wakeReply = v.intersect([
  v.variant('is', [wakeAnswer, v.object({ is: v.literal('waking') })]),
  v.object({ call: v.optional(v.picklist(['dropped', 'sent', 'stored']), 'dropped') }),
]);

/** The answer says whether the agent was awake. With `isDeleted`, the messages in its mailbox are refused. */
export const sleepRequest = v.object({ id, next: v.optional(node), isDeleted: v.optional(v.boolean()) });
export type SleepOptions = Omit<v.InferOutput<typeof sleepRequest>, 'id'>;

/** The answer is `awakeAnswer`. */
export const awakeRequest = v.object({ kind: v.string(), prefix: v.string(), withIds: v.boolean() });
export const awakeAnswer = v.object({ count: claim, ids: v.array(id) });

export type CallCopy = v.InferOutput<typeof callCopy>;
export type WakeReply = v.InferOutput<typeof wakeReply>;
export type WakeRequest = v.InferOutput<typeof wakeRequest>;
export type WakeAnswer = v.InferOutput<typeof wakeAnswer>;
