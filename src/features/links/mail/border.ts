/**
 * Translates the batches of a channel for a link, and checks each message that comes from one. Pure.
 *
 * Whatever a peer sends:
 * - A call is granted, is for an agent of this mesh, and has the link's subject.
 * - The ids of its runs and inboxes are derived from its name. So it cannot take, cancel or hold up those of others.
 * - Each value is well formed and whole, and never a reference into this store.
 * - No date of its clock decides anything here.
 *
 * Only the validators know whether a result is awaited from the peer (`messages/channels/from-link.ts`).
 */
import * as v from 'valibot';
import type { ClientLimits, Need } from '../../../base/access/access.ts';
import { agentInIds } from '../../../base/access/owned-ids.ts';
import { errorForClient, redacted } from '../../../base/access/redact.ts';
import { decodeInert } from '../../../base/encoding/codec.ts';
import { maxLargeValueBytes, storedApart } from '../../../base/encoding/value-reference.ts';
import { isQuorateError, QuorateError } from '../../../base/errors.ts';
import { subjectOfLink } from '../../../base/links/links.ts';
import { subjectFrom, userIn } from '../../../base/links/users.ts';
import type { RefusalReason } from '../../../base/reporting/link-refusals.ts';
import { isNonRetryable, isPublic, NonRetryableError, reviveThrown } from '../../../base/thrown.ts';
import { encodeFailure, failureIn } from '../../../work/workflows/failures.ts';
import { answersPrefix } from '../../../work/workflows/journal/rows/asked.ts';
import { isCallable, type Message, type MessageOf, messageIdOf } from '../../../work/workflows/journal/rows/message.ts';
import type { Batch, Envelope, Lane } from '../../messages/channels/commands.ts';
import { type WireBatch, type WireMessage, wireMessage } from './wire.ts';

type WireOf<Kind> = Extract<WireMessage, { kind: Kind }>;
type Limits = Pick<ClientLimits, 'maxBytes' | 'storedBytes'>;

/** A value that does not fit into `storedBytes` beside the rows of its run would wait for room for ever. */
export const largestValue = ({ maxBytes, storedBytes = Number.POSITIVE_INFINITY }: Limits): number =>
  Math.min(maxBytes, storedBytes / 2, maxLargeValueBytes);

export interface Departure {
  /** This mesh is a partner, so its hub gets only the errors that a client would. */
  readonly isPartner?: boolean;
  /** The name of the sending group. */
  readonly home: string;
  /** The size limits of the grant that the peer has given this mesh. */
  readonly limits: Limits;
}

export function exportBatch({ after, end, envelopes, gapUntil }: Batch, departure: Departure): WireBatch {
  const values: Uint8Array[] = [];
  const pack = (value: Uint8Array): Uint8Array | number => {
    if (!storedApart.has(value)) return value;
    return values.includes(value) ? values.indexOf(value) : values.push(value) - 1;
  };
  const rows = envelopes.map(({ number = 0, message, withheld, stamp }): WireBatch['rows'][number] => {
    const sent = withheld ?? exportMessage(message as Message, departure, pack);
    if (typeof sent === 'string') return [number, { kind: 'withheld', reason: sent }];
    return stamp === undefined ? [number, sent] : [number, sent, stamp];
  });
  return { after, end, rows, values, ...(gapUntil !== undefined && { hasGap: true }) };
}

function exportMessage(
  message: Message,
  { home, limits, isPartner = false }: Departure,
  pack: (value: Uint8Array) => Uint8Array | number,
): WireMessage | RefusalReason {
  switch (message.kind) {
    case 'call': {
      const { kind, id, agent, method, input, subject, trace, sender, unlessGone, ended, reading } = message;
      const isAwaited = sender.call && (true as const);
      // The result of a call that this group only passes on would not find its caller.
      if (sender.far !== undefined || (isAwaited && sender.home !== home)) return 'other-link';
      if (input.length > largestValue(limits)) return 'too-large';
      const { run, round, isFinal } = sender;
      const optional = { sender: sender.agent, user: userIn(subject), trace, round, isAwaited, isFinal, unlessGone };
      const call = { id, agent, method, input: pack(input), run, ...withoutUndefined(optional) };
      if (ended !== undefined) return { kind: 'ended', ...call, ...ended };
      return reading === undefined ? { kind, ...call } : ({ kind: 'reading', ...call, reading } as WireOf<'reading'>);
    }
    case 'result': {
      const { kind, id, far, state, value, attestation } = message;
      if ((value?.length ?? 0) > largestValue(limits)) return 'too-large';
      const shown = value && (state === 'failed' ? redactedFailure(value, isPartner) : pack(value));
      return { kind, id, ...far, state, ...withoutUndefined({ value: shown, attestation }) };
    }
    case 'cancel':
      return { kind: message.kind, id: message.id, agent: message.agent };
    case 'inquiry':
    case 'waiver': {
      const { run, token, call } = message.dependent;
      return { kind: message.kind, id: message.id, run, token, call };
    }
    default:
      return 'unsupported';
  }
}

/** Redacts a failure. It still tells whether the agent has declined, or another attempt is useless. */
function redactedFailure(value: Uint8Array, isPartner: boolean): Uint8Array {
  const error = reviveThrown(failureIn(value));
  if (isQuorateError(error) && shownReasons.includes(error.data['reason']))
    return encodeFailure(new QuorateError(error.code, error.message, { reason: error.data['reason'] }));
  const shown = (isPartner ? errorForClient : redacted)(new QuorateError('HANDLER_FAILED', '', {}, { cause: error }));
  const cause = (shown.cause ?? new Error(shown.message)) as Error;
  const isFinal = isNonRetryable(error) && !isQuorateError(cause) && !isPublic(cause);
  return encodeFailure(isFinal ? Object.assign(new NonRetryableError(cause.message), cause) : cause);
}

/** The texts of these errors are meant for the caller. */
const shownReasons: readonly unknown[] = ['declined', 'invalid-message', 'no-such-method', 'not-a-host', 'wrong-terms'];

const withoutUndefined = <Fields extends object>(fields: Fields): Partial<Fields> =>
  Object.fromEntries(Object.entries(fields).filter(([, value]) => value !== undefined)) as Partial<Fields>;

/** A group, by the name that it has in this mesh. */
interface Group {
  readonly name: string;
  readonly origin: string | undefined;
}

export interface Arrival {
  readonly peer: string;
  readonly limits: Limits;
  readonly from: Group & { readonly origin: string };
  readonly to: Group;
  readonly lane: Lane;
  /** The date of this mesh. */
  readonly now: number;
  /** Returns undefined if the grant allows this. */
  refusalOf(need: Need): RefusalReason | undefined;
  /** Whether the grant names this agent, with any method. */
  grantsSome(agent: string): boolean;
  /** Whether the peer may address this agent at all: it is of this mesh, and not across another link. */
  livesHere(agent: string): boolean;
}

type Unpack = (value: Uint8Array | number) => Uint8Array | RefusalReason;

/** Returns the batch without the refused messages, whose numbers and reasons are in `end.refused`. */
export function importBatch({ after, end, rows, values, hasGap }: WireBatch, arrival: Arrival): Batch {
  const check = (value: Uint8Array): ReturnType<Unpack> => {
    if (value.length > largestValue(arrival.limits)) return 'too-large';
    return decodeInert(value).ok ? value : 'unsupported';
  };
  const shared = values.map(check);
  for (const value of values) storedApart.add(value);
  const unpack: Unpack = (value) => (typeof value === 'number' ? (shared[value] ?? 'unsupported') : check(value));

  const envelopes: Envelope[] = [];
  const refused: [number, RefusalReason][] = [];
  for (const [number, given, stamp] of rows) {
    const parsed = v.safeParse(wireMessage, given, { abortEarly: true });
    const message = parsed.success ? importMessage(parsed.output, arrival, unpack) : 'unsupported';
    if (typeof message === 'string') refused.push([number, message]);
    else if (message !== undefined) envelopes.push({ ...envelopeOf(message, arrival.peer), ...(stamp && { stamp }) });
  }
  const gapUntil = hasGap && arrival.now;
  return { after, end: refused.length === 0 ? end : { ...end, refused }, envelopes, gapUntil };
}

type Imported = MessageOf<Exclude<WireMessage['kind'], 'withheld' | 'ended' | 'reading'>>;

const envelopeOf = (message: Imported, peer: string): Envelope => ({
  receiver: 'agent' in message ? message.agent : message.id,
  subject: message.kind === 'call' ? message.subject : subjectOfLink(peer),
  message,
});

/** A placeholder for the caller's place in its journal. The caller's validators fill in the real one. */
const someCall = [1, 0] as const;

/** Returns undefined for a message that concerns nobody here. */
function importMessage(given: WireMessage, arrival: Arrival, unpack: Unpack): Imported | RefusalReason | undefined {
  const { peer, from, to, lane } = arrival;
  if (given.kind === 'withheld') return given.reason;
  if (given.kind !== 'cancel' && lane !== ('agent' in given ? 'calls' : 'results')) return 'unsupported';
  const subject = subjectOfLink(peer);
  switch (given.kind) {
    case 'call':
    case 'ended':
      return importCall(given, arrival, unpack);
    case 'reading':
      return importCall(given, arrival, unpack);
    case 'cancel': {
      // A cancellation needs a grant too, because it may be stored, and may assign its agent to a home.
      const { kind, agent } = given;
      const isOpen = arrival.grantsSome(agent) && arrival.livesHere(agent);
      return isOpen ? { kind, id: localIdOf(given, arrival), agent } : undefined;
    }
    case 'result': {
      const { kind, id, origin = to.origin, state, attestation } = given;
      if (origin !== to.origin) return undefined;
      const value = given.value === undefined ? undefined : unpack(given.value);
      return typeof value === 'string' ? value : { kind, id, caller: id, call: someCall, state, value, attestation };
    }
    default: {
      const { kind, id, ...step } = given;
      if (kind === 'waiver') return { kind, id, subject, dependent: { ...step, home: from.name } };
      return { kind, id, subject, dependent: { ...step, home: to.name }, from: from.name };
    }
  }
}

function importCall(
  call: WireOf<'call' | 'ended' | 'reading'>,
  arrival: Arrival,
  unpack: Unpack,
): MessageOf<'call'> | RefusalReason {
  const { peer, from } = arrival;
  const { agent, method, trace, round, isFinal, unlessGone } = call;
  if (round === undefined && !isCallable(method)) return 'unsupported';
  const part = round === undefined ? method : answersPrefix + method;
  // Only a peer with a grant for the agent learns where that lives.
  if (!arrival.grantsSome(agent)) return 'not-granted';
  if (!arrival.livesHere(agent)) return 'other-link';
  const input = arrival.refusalOf({ verb: 'call', resource: 'agents', name: agent, part }) ?? unpack(call.input);
  if (typeof input === 'string') return input;
  const confined = (name: string): string => `${subjectOfLink(peer)}/${agentInIds(name)}`;
  const sender = {
    home: from.name,
    run: confined(call.run),
    far: { id: call.id, origin: from.origin },
    ...withoutUndefined({
      agent: call.sender && confined(call.sender),
      call: call.isAwaited && someCall,
      round,
      isFinal,
    }),
  };
  const subject = subjectFrom(peer, call.user);
  const id = localIdOf(call, arrival);
  const ending = call.kind === 'ended' && { ended: { delayMs: call.delayMs } };
  const dropping = call.kind === 'reading' && { reading: call.reading };
  return { kind: 'call', id, agent, method, input, subject, trace, sender, unlessGone, ...ending, ...dropping };
}

/** Derives a message's id in this mesh. The origin is part of it, as a new device may repeat the old one's ids. */
function localIdOf({ id, agent }: WireOf<'call' | 'ended' | 'reading' | 'cancel'>, { peer, from }: Arrival): string {
  const label = /\/([\w.@-]+):[^/]*$/.exec(id)?.[1] ?? 'message';
  return messageIdOf(agent, label, [subjectOfLink(peer), from.name, from.origin, id], peer);
}
