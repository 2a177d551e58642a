/** What runs send to agents, as plain data. A message is the same within a group and in a channel to another. */

import * as v from 'valibot';
import { runIdOf } from '../../../../base/access/owned-ids.ts';
import { refusalReasons } from '../../../../base/reporting/link-refusals.ts';
import { name, node, since, storedValue, trace, whole } from '../../../../protocols/store/declare.ts';
import { askingRound, attestation, type Pledge } from './attestation.ts';
import { reading, readingTerms } from './reading.ts';

/** The name of a run has its kind, a dot and its method. */
export const maxMethodLength = 127;
/** A method with a dot, or a leading `_` or `$`, is the library's own. */
export const isCallable = (method: string): boolean => /^[^_$.][^.]*$/.test(method) && method.length <= maxMethodLength;
/**
 * Characters in the name of a stream, including the id of its agent.
 * @limit Streams
 */
export const maxStreamName = 400;
/** The most messages that one command turns into calls for one entry. Each takes about ten rows. */
export const maxReleased = 32;

/** The root's name is empty. */
export const homeName = v.union([v.literal(''), name]);
export const agent = v.pipe(name, v.regex(/^[^/]{1,128}\/./s));
const method = v.pipe(name, v.maxLength(maxMethodLength));
export const topic = v.pipe(v.string(), v.nonEmpty(), v.maxLength(maxStreamName));
const runCall = v.pipe(v.strictTuple([whole(1), whole()]), v.readonly());

export const chainLimits = v.strictObject({ maxDepth: v.optional(whole(1)), maxCalls: v.optional(whole(1)) });
/** See `Chain`. */
export const chain = v.strictObject({
  origin: name,
  since: whole(),
  depth: whole(),
  askedBy: v.optional(name),
  ...chainLimits.entries,
});
/** The place of the run that is asked for. With the depth 0 it begins a new chain, unless this one was stopped. */
export const inChain = since(10, v.optional(chain));

/** The encoded keys that a new run takes over from an earlier try of its work (`run/core/kept-keys.ts`). */
export const keptKeys = since(12, v.optional(storedValue));

/** Set for a call from a link: its id on the other side, and the origin of the group that has sent it. */
const far = v.optional(v.strictObject({ id: name, origin: name }));

const sender = v.strictObject({
  home: homeName,
  /** The id of the run that has sent the message. */
  run: name,
  /** The agent of that run, unless it is a workflow's. */
  agent: v.optional(name),
  /** The call that waits for the result. A one-way message has none. */
  call: v.optional(runCall),
  /** The caller acts on a failure too, so the called run cannot be run again. */
  isFinal: v.optional(v.literal(true)),
  /** With a subject: the node that vouches for it, and the date of the first run in this chain of messages. */
  node: v.optional(node),
  since: v.optional(whole()),
  /** Set if the message is an item of this topic. Then `run` is not the id of a run, and only names the inbox. */
  topic: v.optional(topic),
  /** Set if the message is the question of a round. Its method is then the round's name. */
  round: v.optional(askingRound),
  far,
});
export type Sender = v.InferOutput<typeof sender> & { readonly pledge?: Pledge };

/** The place of an entry in a topic. Cursors rise even across a restore, and into a later topic of the same name. */
export type Cursor = [time: number, stream: number, position: number];
const cursor = v.strictTuple([whole(), whole(), whole()]);
const subscription = { topic, agent, token: whole() };

export const topicRequest = v.variant('kind', [
  /** The agent in `home` wants what follows its cursor, or else the date `since`, or else all that is kept. */
  v.strictObject({
    kind: v.literal('ask'),
    ...subscription,
    home: homeName,
    method,
    after: v.optional(cursor),
    since: v.optional(whole()),
  }),
  v.strictObject({ kind: v.literal('leave'), ...subscription }),
]);

/** See `Dependent`. */
export const dependent = v.strictObject({ home: homeName, run: name, token: whole(), call: v.optional(whole()) });

/** Marks a call that revives no agent. If the agent is gone (`work/gone.ts`), the result is `deleted` or `unknown`. */
const unlessGone = v.optional(v.literal(true));

/**
 * Why a message comes back to the journal: a home was `forgotten`, `replaced`, or `restored` with a gap, an operator gave
 * it up, the kind of its agent is `unknown`, or the receiver has refused it.
 */
export const bounceReasons = ['forgotten', 'replaced', 'restored', 'discarded', 'unknown', ...refusalReasons] as const;

/** In each kind of message, `id` is that of the called run. */
export const message = v.variant('kind', [
  v.strictObject({
    kind: v.literal('call'),
    id: name,
    agent,
    method,
    input: storedValue,
    subject: v.optional(name),
    trace: v.optional(trace),
    sender,
    unlessGone,
    chain: inChain,
    reading: since(10, v.optional(reading)),
    keys: keptKeys,
    /** Its subject's work was ended while it had this much of its delay left. It arrives as a cancelled run. */
    ended: since(10, v.optional(v.strictObject({ delayMs: whole(0, 2 ** 48) }))),
  }),
  v.strictObject({
    kind: v.literal('result'),
    id: name,
    /** The id of the run that waits, and its call. */
    caller: name,
    call: runCall,
    /** `deleted` and `unknown` are said of the agent. The rest say why the channels have given up the call or its result. */
    state: v.picklist(['done', 'failed', 'cancelled', 'deleted', ...bounceReasons]),
    value: v.optional(storedValue),
    subject: v.optional(name),
    attestation: v.optional(attestation),
    far,
  }),
  v.strictObject({ kind: v.literal('cancel'), id: name, agent }),
  /** The home `from` asks whether a dependent has ended. If it has, the answer is a `waiver` (`dependents.ts`). */
  v.strictObject({ kind: v.literal('inquiry'), id: name, subject: v.optional(name), dependent, from: homeName }),
  v.strictObject({ kind: v.literal('waiver'), id: name, subject: v.optional(name), dependent }),
  ...topicRequest.options,
  /** The topic in `home` answers the request that had this `after`. */
  v.strictObject({
    kind: v.literal('item'),
    ...subscription,
    home: homeName,
    after: v.optional(cursor),
    cursor,
    input: v.optional(storedValue),
    subject: v.optional(name),
    chain: inChain,
  }),
]);
export type Message = v.InferOutput<typeof message>;
export type MessageOf<Kind extends Message['kind']> = Extract<Message, { kind: Kind }>;

/** Returns the fields by which the result of the run `id` finds its caller. The sender must have a `call`. */
export function replyTo(id: string, { run: caller, call, far }: Sender): Omit<MessageOf<'result'>, 'state'> {
  return { kind: 'result', id, caller, call: call as NonNullable<Sender['call']>, ...(far && { far }) };
}

/** Returns the id of the run that a message becomes. No idempotency key leads to an id with this ending. */
export const messageIdOf = (agent: string, method: string, origin: readonly (string | number)[], home = ''): string =>
  `${runIdOf(agent, method, JSON.stringify(origin))}${home === '' ? '' : 'h'}~m`;

/** Puts a stamp (`stampOf`) in the place of the start of the hash in a message's id. 96 bits of the hash remain. */
export const withStamp = (id: string, stamp: string): string => id.replace(/~[\da-f]{8}(?=[\da-f]{24}h?~m$)/, stamp);

export const stampIn = (id: string): string | undefined => /:([\da-f]{8})[\da-f]{24}h?~m$/.exec(id)?.[1];

/** Follows the workflow of a message where hosts read it. One that would not check the message finds no such action. */
export const messageMark = ' (needs a newer host)';
export const unmarked = (workflow: string): string => workflow.slice(0, -messageMark.length);

/** Any member can claim to deliver for a home. The mark keeps it from taking the id of a message within the root. */
export const isFromHome = (id: string): boolean => id.endsWith('h~m');

export const route = v.strictObject({
  /** The home that posts the message. A group does not know its own name. */
  from: homeName,
  /** The receiver's home, if the sender could tell without asking. */
  to: v.optional(homeName),
  delayMs: v.optional(whole(1, 2 ** 48)),
});
export type Route = v.InferOutput<typeof route>;

/** A call as the owner of a run writes it. The validators add what they know of that run. */
export const outgoing = v.strictObject({
  agent,
  method,
  input: storedValue,
  trace: v.optional(trace),
  route,
  unlessGone,
  isFinal: sender.entries.isFinal,
  /** After this long the callee is cancelled, and the wait stays open for its result. */
  recallMs: since(10, v.optional(whole(1, 2 ** 48))),
  reading: since(10, v.optional(readingTerms)),
  /** For the `flow.call` of a rerun. */
  keys: keptKeys,
});
export type Outgoing = v.InferOutput<typeof outgoing>;

/** An action changes the subscriptions of its own agent. The route leads to the topic. */
const subscribing = v.variant('kind', [
  v.strictObject({ kind: v.literal('subscribe'), topic, method, from: v.picklist(['now', 'start']), route }),
  v.strictObject({ kind: v.literal('unsubscribe'), topic, route }),
]);
/** The validators add the action's agent, and the id of its run. */
export type Subscribed = v.InferOutput<typeof subscribing> & { readonly agent: string; readonly run: string };

/** One of the things that an action commits with its state. */
export const committed = v.union([outgoing, subscribing]);
export type Committed = v.InferOutput<typeof committed>;

/** The messages that leave with the end of an action, or their number if they were staged before it. */
export const sends = v.union([v.pipe(v.array(committed), v.maxLength(maxReleased)), whole(1)]);
export type Sends = v.InferOutput<typeof sends>;

/** What the host of a message says of its kind. The start of a plain call has the same. */
export const terms = v.strictObject({
  version: whole(1),
  keepMs: v.optional(whole(1)),
  takesTurns: v.optional(v.boolean()),
});
export type Terms = v.InferOutput<typeof terms>;

/** Returns an upper bound of the space that these messages take in a command. */
export const bytesOfMessages = (all: readonly Committed[]): number =>
  all.reduce((sum, one) => {
    const text = ('topic' in one ? one.topic : one.agent) + ('method' in one ? one.method : '');
    const inputBytes = 'input' in one ? one.input.length + (one.keys?.length ?? 0) : 0;
    const readingBytes = 'reading' in one ? 48 + Buffer.byteLength(one.reading?.key ?? '') : 0;
    return sum + 144 + inputBytes + readingBytes + Buffer.byteLength(text + one.route.from + (one.route.to ?? ''));
  }, 0);
