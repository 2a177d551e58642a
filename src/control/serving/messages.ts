/** The schemas of a serving client's messages (docs/protocol/serving.md). The public API checks options' ranges. */
import * as v from 'valibot';
import { QuorateError } from '../../base/errors.ts';
import { invited, voter } from '../access/participants.ts';

const number = v.exactOptional(v.number());
const flag = v.exactOptional(v.boolean());
const value = v.optional(v.unknown());

const call = v.number();
const unchecked = <const Name extends string>(...names: Name[]) => v.entriesFromList(names, v.exactOptional(v.any()));
/** Options that are not listed are dropped. So a run arrives only as itself, and binds no vote to a node. */
const meshCall = v.variant('type', [
  v.object({
    type: v.literal('find'),
    call,
    criteria: v.any(),
    options: v.object(unchecked('first', 'partial', 'scope')),
  }),
  v.object({
    type: v.literal('propose'),
    call,
    name: v.string(),
    options: v.object({
      id: v.exactOptional(v.string()),
      participants: v.array(voter),
      proposal: v.any(),
      ...unchecked('rule', 'zones', 'deadlineMs', 'scope'),
    }),
  }),
  v.object({
    type: v.literal('auction'),
    call,
    name: v.string(),
    options: v.object({
      id: v.exactOptional(v.string()),
      bidders: v.exactOptional(v.array(invited)),
      ...unchecked('resource', 'mechanism', 'reserve', 'bidMs', 'revealMs', 'quietMs', 'hardEndMs'),
      ...unchecked('startPrice', 'increment', 'stepBy', 'stepMs', 'scope'),
    }),
  }),
  v.object({
    type: v.literal('arrive'),
    call,
    name: v.string(),
    options: v.object(unchecked('participants', 'onLost', 'minimum', 'deadlineMs', 'timeoutMs', 'scope')),
  }),
  v.object({
    type: v.picklist(['lock', 'semaphore']),
    call,
    name: v.string(),
    options: v.object(unchecked('permits', 'count', 'wait', 'timeoutMs', 'scope')),
  }),
  v.object({ type: v.literal('release'), call, lock: call }),
  v.object({ type: v.literal('get'), call, name: v.string(), ...unchecked('context') }),
  v.object({ type: v.literal('suggest'), call, name: v.string() }),
  v.object({ type: v.literal('report'), call, name: v.string(), score: v.any(), value, ...unchecked('context') }),
  v.object({
    type: v.literal('trial'),
    call,
    name: v.string(),
    options: v.object(unchecked('context', 'among', 'user', 'subject')),
  }),
  v.object({
    type: v.literal('rate'),
    call,
    name: v.string(),
    ticket: v.any(),
    score: v.any(),
    ...unchecked('subject'),
  }),
]);
export type MeshCall = v.InferOutput<typeof meshCall>;

export const namedRule = v.object({ name: v.pipe(v.string(), v.maxLength(100)), options: value });
export type NamedRule = v.InferOutput<typeof namedRule>;

const seat = v.union([
  v.strictObject({ agent: v.string(), ...unchecked('weight') }),
  v.strictObject({ subject: v.string(), ...unchecked('weight') }),
]);

const marks = v.exactOptional(v.pipe(v.string(), v.maxLength(1_024)));
const flowCall = v.variant('type', [
  ...meshCall.options,
  v.object({
    type: v.literal('round'),
    call,
    name: v.string(),
    options: v.strictObject({
      participants: v.array(seat),
      schema: v.exactOptional(v.record(v.string(), v.unknown())),
      until: v.exactOptional(namedRule),
      ...unchecked('question', 'deadlineMs', 'sealed'),
    }),
  }),
  v.object({
    type: v.literal('allocate'),
    call,
    name: v.string(),
    options: v.strictObject({
      bidders: v.array(v.string()),
      goal: v.any(),
      award: v.optional(v.string(), 'award'),
      ...unchecked('lots', 'units', 'reserve', 'deadlineMs', 'sealed', 'awardMs', 'solveMs'),
    }),
  }),
  v.object({
    type: v.literal('step'),
    call,
    name: v.string(),
    undo: flag,
    marks,
    eager: flag,
    options: v.object({ retries: number, backoffMs: number, timeoutMs: number }),
  }),
  v.object({ type: v.literal('sleep'), call, ms: v.number() }),
  v.object({ type: v.literal('event'), call, name: v.string(), options: v.object({ timeoutMs: number }) }),
  v.object({
    type: v.literal('approve'),
    call,
    name: v.string(),
    value,
    options: v.object({ timeoutMs: number, checkQuestion: flag }),
  }),
  v.object({
    type: v.literal('child'),
    call,
    marks,
    name: v.string(),
    value,
    options: v.object({ undo: flag, id: v.exactOptional(v.string()) }),
  }),
  v.object({
    type: v.literal('message'),
    call,
    marks,
    way: v.picklist(['flow.call', 'flow.send', 'send']),
    kind: v.string(),
    key: v.string(),
    name: v.string(),
    value,
    options: v.strictObject({ delayMs: number, timeoutMs: number }),
  }),
  v.object({
    type: v.literal('subscribe'),
    call,
    name: v.string(),
    action: v.string(),
    options: v.strictObject(unchecked('from')),
  }),
  v.object({ type: v.literal('unsubscribe'), call, name: v.string() }),
  v.object({ type: v.literal('withdraw'), call }),
  v.object({
    type: v.literal('patch'),
    name: v.pipe(v.string(), v.minLength(1), v.maxLength(256)),
    retired: v.optional(v.boolean()),
  }),
  v.object({ type: v.literal('differs'), call }),
  v.object({ type: v.literal('continue'), call, value, state: value }),
  v.object({ type: v.literal('end'), value, error: value, state: value, misfit: flag }),
]);
export type FlowCall = v.InferOutput<typeof flowCall>;

const id = v.number();
const messages = v.array(
  v.variant('type', [
    v.object({ type: v.literal('end'), id, value, error: value }),
    v.object({ type: v.literal('turn'), id, calls: v.array(flowCall) }),
    v.object({
      type: v.literal('ask'),
      id,
      ask: v.number(),
      what: v.string(),
      args: v.pipe(v.array(v.unknown()), v.maxLength(4)),
    }),
    v.object({ type: v.literal('drain') }),
  ]),
);
export type Message = v.InferOutput<typeof messages>[number];

export function readMessages(given: unknown): Message[] {
  const parsed = v.safeParse(messages, given, { abortEarly: true });
  if (parsed.success) return parsed.output;
  const where = v.getDotPath(parsed.issues[0]) ?? 'the list';
  throw new QuorateError(
    'INVALID_ARGUMENT',
    `The messages are not valid at ${where}, so none was taken. See docs/protocol/serving.md.`,
  );
}
