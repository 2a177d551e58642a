/**
 * Takes over the unsent messages of a *former group*: one that its devices have left for this group. Each of its
 * validators offers what its own disk has (`leftovers.ts`), in any order and any number of times.
 *
 * Invariants:
 * - A message is adopted once.
 * - A numbered message keeps its number, digest and origin. So the receiver's cursor says whether it has arrived.
 * - A channel sends nothing before all its rows are here, or it would take that cursor for one from a lost history.
 * - Once a disk has offered all that it has, an older one adds nothing.
 */
import { type RowCommandContext, table } from '../../../protocols/store/declare.ts';
import { type ChannelKey, type CommandOf, channelsTopic, type Leftover } from './commands.ts';
import { formerChannel } from './former-names.ts';
import { lastPlace, save } from './head.ts';
import { append } from './numbering.ts';
import { post } from './posting.ts';
import { unwatchExpiry } from './reading-rows.ts';
import { setAside } from './refused.ts';
import { countWaiting, heads, noParcel, ofGroup, type Parcel, payerOf, putParcel, sent } from './rows.ts';

type Of<Kind> = Extract<Leftover, { kind: Kind }>;

/** These rows stay, because a device of the former group may return at any time. */
const adopted = table<[origin: string, message: string]>('channels.adopted');
/** The highest sequence of a former group up to which all is adopted. */
const adoptedUpTo = table<[group: string], number>('channels.adoptedUpTo');

/** Returns false if nothing more is needed of this disk. */
export function adopt(context: RowCommandContext, { group, seq, leftovers, isLast }: CommandOf<'adopt'>): boolean {
  const { rows } = context;
  if ((rows.get(adoptedUpTo, [group]) ?? -1) >= seq) return false;
  for (const leftover of leftovers) {
    if (leftover.kind === 'head') adoptHead(context, leftover);
    else if (leftover.kind === 'row') adoptRow(context, leftover);
    else if (leftover.kind === 'waiting') adoptWaiting(context, leftover);
    else release(context, channelOf(leftover));
  }
  if (isLast) rows.put(adoptedUpTo, [group], seq, ofGroup);
  return !isLast;
}

const channelOf = ({ to, origin }: { to: string; origin: string }): ChannelKey => [formerChannel(to, origin), 'calls'];

function adoptHead(context: RowCommandContext, leftover: Of<'head'>): void {
  const channel = channelOf(leftover);
  if (context.rows.has(heads, channel)) return;
  const { head } = leftover;
  save(context, channel, { ...head, acknowledged: head.base.number, adoptedAfter: head.base.number, isArriving: true });
}

function release(context: RowCommandContext, channel: ChannelKey): void {
  const stored = context.rows.get(heads, channel);
  if (stored?.isArriving !== true) return;
  const { isArriving: _, ...head } = stored;
  save(context, channel, head);
  context.emit(channelsTopic, channel);
}

/** Returns the parcel of a message, unless that has been adopted before. */
function claim(context: RowCommandContext, { origin, call }: Of<'row' | 'waiting'>): Parcel | undefined {
  const { rows, client: node } = context;
  if (call === undefined || rows.has(adopted, [origin, call.message.id])) return undefined;
  rows.put(adopted, [origin, call.message.id], true, ofGroup);
  return { ...call, lane: 'calls', node };
}

function store(context: RowCommandContext, parcel: Parcel): number {
  const id = putParcel(context, parcel);
  countWaiting(context, id, parcel);
  return id;
}

function adoptRow(context: RowCommandContext, row: Of<'row'>): void {
  const { rows } = context;
  const channel = channelOf(row);
  const head = rows.get(heads, channel);
  if (head === undefined) return;
  const last = lastPlace(rows, channel, head);
  const { number, date, digest } = row.place;
  const isNext = head.isArriving === true && number === last.number + 1 && row.after === last.digest;
  if (!isNext) {
    // Another disk came first. A message that it lacked gets a new number, unless the receiver had acknowledged it.
    const parcel = number > (head.adoptedAfter ?? 0) ? claim(context, row) : undefined;
    if (parcel !== undefined) append(context, channel[0], store(context, parcel), parcel);
    return;
  }
  const parcel = claim(context, row);
  const id = parcel === undefined ? noParcel : store(context, parcel);
  unwatchExpiry(context, id, parcel?.message);
  const payer = parcel === undefined ? ofGroup : payerOf(parcel);
  rows.put(sent, [...channel, number], [id, date, digest, undefined, row.stamp], payer);
}

function adoptWaiting(context: RowCommandContext, waiting: Of<'waiting'>): void {
  const parcel = claim(context, waiting);
  if (parcel === undefined) return;
  const { origin, to, refusal, dueAt = 0 } = waiting;
  if (to === undefined) {
    const delayMs = Math.max(0, Math.ceil(dueAt - context.date));
    post(context, { ...waiting.call, lane: 'calls', delayMs }, origin);
  } else if (refusal === undefined) append(context, formerChannel(to, origin), store(context, parcel), parcel);
  else setAside(context, formerChannel(to, origin), { ...parcel, turn: context.nextToken() }, refusal);
}
