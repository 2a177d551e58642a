/**
 * Sessions: one lease for all that a process holds, like the leases of etcd.
 *
 * A holding starts with a lease of its own, so one that ends soon needs no session. If it lasts, a renewal of the
 * session *attaches* it, and its own lease stops running. When it is detached, or the session ends, it gets the
 * session's last deadline back, and its reducer lets it expire as usual.
 *
 * What a process has only one of, such as its set of names, is not attached. Each renewal *carries* the command that
 * renews it, so it ends at the same agreed time as the session.
 *
 * Invariant: the lease of a holding is `onSession` exactly while it has a row in `attachments`.
 */
import * as v from 'valibot';
import type { NodeId } from '../../../base/identity/node-id.ts';
import { type Answer, done, refused } from './context.ts';
import { maxLeaseMs, minLeaseMs } from './limits.ts';
import type {
  BoundReducer,
  QuotaClass,
  RowCommandContext,
  RowContext,
  RowDeadline,
  RowReducer,
} from './row-reducer.ts';
import { type Payer, type RowReader, table } from './rows.ts';
import { whole } from './shapes.ts';
import { since } from './since.ts';

/** The end of a lease that is attached to a session: a time that never comes. */
export const onSession = 8e15;
/** The most holdings that one command attaches, or detaches. Each takes about ten rows. */
export const maxChanges = 64;
/** The most ended holdings in one answer. */
export const maxEnded = 1_000;

const renewal = v.looseObject({ kind: v.string() });
const command = v.strictObject({
  kind: since(7, v.literal('sessions.renew')),
  id: v.pipe(v.string(), v.maxLength(64)),
  /** Rises with each period. A command that a later round has overtaken must not undo its changes. */
  round: whole(),
  /** The number and the version in the client's latest answer. */
  seen: v.strictTuple([whole(), whole()]),
  leaseMs: whole(minLeaseMs, maxLeaseMs),
  /** Each with the handle by which the client knows it. */
  attach: v.pipe(v.array(v.strictTuple([whole(), renewal])), v.maxLength(maxChanges)),
  detach: v.pipe(v.array(whole()), v.maxLength(maxChanges)),
  /** One of each kind at most, which bounds the work and the answer. */
  carry: v.pipe(
    v.array(renewal),
    v.maxLength(maxChanges),
    v.check((all) => new Set(all.map(({ kind }) => kind)).size === all.length),
  ),
});
export type RenewSession = v.InferOutput<typeof command> & {
  /** Set for a renewal ahead (`ahead.ts`), which replaces an earlier one that was for a longer leap. */
  readonly mayShorten?: boolean;
};

interface SessionRow {
  readonly node: NodeId;
  readonly id: string;
  readonly round: number;
  /** Counts its commands. */
  readonly version: number;
  readonly until: number;
}
/** A reducer, the holder, and the reducer's key of the holding. */
type HoldingKey = [reducer: string, node: NodeId, key: string];

/** The sessions that have not ended. Each has a new number, so its client can tell if it ended and was opened again. */
const numbers = table<[node: NodeId, id: string], number>('sessions.number');
const sessions = table<[number: number], SessionRow>('sessions.session');
const holdings = table<[number: number, handle: number], HoldingKey>('sessions.holding');
const attachments = table<HoldingKey, readonly [number: number, handle: number]>('sessions.attachment');
/** Why a holding has ended, until its holder detaches it. */
const endings = table<[number: number, handle: number], string>('sessions.ending');

const payerOf = (node: NodeId): Payer => ({ node, name: '' });
const deadlineOf = (number: number, at: number): RowDeadline => ({ at, key: number, kind: 'timer' });

/** Returns where a renewal at `time` moves the end of a lease. */
export const renewed = (until: number | undefined, time: number, leaseMs: number): number =>
  until === onSession ? onSession : time + leaseMs;

/** Returns when a lease that is `onSession` ends if nobody renews it. */
export function sessionEndOf(rows: RowReader, holding: HoldingKey): number | undefined {
  const attachment = rows.get(attachments, holding);
  return attachment && rows.get(sessions, [attachment[0]])?.until;
}

/** A reducer calls this when it ends a holding that is `onSession`. The next renewal tells the holder why. */
export function endHolding({ rows }: RowContext, holding: HoldingKey, reason: string): void {
  const attachment = rows.get(attachments, holding);
  if (attachment === undefined) return;
  rows.delete(attachments, holding);
  rows.put(endings, [...attachment], reason, payerOf(holding[1]));
}

type ReducerOf = (name: string, client: NodeId) => BoundReducer;

export class SessionsReducer implements RowReducer<RenewSession> {
  readonly name = 'sessions';
  readonly commands = command;
  readonly queries = v.never();
  readonly #reducerOf: ReducerOf;

  constructor(reducerOf: ReducerOf) {
    this.#reducerOf = reducerOf;
  }

  quotaClassOf({ attach }: RenewSession): QuotaClass {
    return attach.length > 0 ? 'open' : 'end';
  }

  /** The machine has run the renewals, and left in `attach` those that succeeded (`renewSession`). */
  apply({ id, round, seen, leaseMs, attach, detach, mayShorten }: RenewSession, context: RowCommandContext): Answer {
    const { rows, client: node, time } = context;
    const [seenNumber, seenVersion] = seen;
    let number = rows.get(numbers, [node, id]);
    // A backup was restored, which lacks some of the changes. That session is left to expire.
    if (number === seenNumber && (rows.get(sessions, [number]) as SessionRow).version < seenVersion) number = undefined;
    if (number === undefined) {
      if (attach.length === 0) return done([0, 0, []]);
      number = context.nextToken();
      rows.put(numbers, [node, id], number, payerOf(node));
    }
    const before = rows.get(sessions, [number]) ?? { round, version: 0, until: time };
    if (round < before.round) return refused('CONFLICT');
    const until = Math.max(mayShorten ? 0 : before.until, time + leaseMs);
    const version = before.version + 1;
    rows.put(sessions, [number], { node, id, round, version, until }, payerOf(node));
    context.unschedule(deadlineOf(number, before.until));
    context.schedule(deadlineOf(number, until), payerOf(node));
    for (const handle of detach) this.#detach(number, handle, before.until, context);
    for (const [handle, one] of attach) this.#attach(number, handle, one, context);
    const ended = rows.range(endings, [number]).take(maxEnded);
    return done([number, version, [...ended.map(([[, handle], reason]) => [handle, reason])]]);
  }

  query(): Answer {
    return refused('NOT_FOUND');
  }

  /** Ends a session at once, and detaches its holdings in batches. */
  expire({ key }: RowDeadline, context: RowContext): void {
    const { rows, time } = context;
    const number = Number(key);
    const { node, id, until } = rows.get(sessions, [number]) as SessionRow;
    if (rows.get(numbers, [node, id]) === number) rows.delete(numbers, [node, id]);
    for (const [[, handle]] of rows.range(holdings, [number]).take(maxChanges))
      this.#detach(number, handle, until, context);
    if (rows.first(holdings, [number]) === undefined) rows.delete(sessions, [number]);
    else context.schedule(deadlineOf(number, time), payerOf(node));
  }

  #attach(number: number, handle: number, one: { kind: string }, context: RowCommandContext): void {
    const { rows, client, time } = context;
    this.#detach(number, handle, time, context);
    const { reducer, context: ofReducer } = this.#reducerOf(one.kind.slice(0, one.kind.indexOf('.')), client);
    const key = reducer.leases?.attach(one, ofReducer);
    if (key === undefined) return;
    const holding: HoldingKey = [reducer.name, client, key];
    // It may still be attached to a session that has just ended.
    const former = rows.get(attachments, holding);
    if (former !== undefined) rows.delete(holdings, [...former]);
    rows.put(holdings, [number, handle], holding, payerOf(client));
    rows.put(attachments, holding, [number, handle], payerOf(client));
  }

  #detach(number: number, handle: number, until: number, { rows }: RowContext): void {
    const holding = rows.get(holdings, [number, handle]);
    if (holding === undefined) return;
    rows.delete(holdings, [number, handle]);
    if (rows.delete(endings, [number, handle])) return;
    rows.delete(attachments, holding);
    const [name, node, key] = holding;
    const { reducer, context } = this.#reducerOf(name, node);
    reducer.leases?.detach(key, until, context);
  }
}

export interface SessionSteps {
  /** Runs the command that renews one holding, and refuses any other. */
  renew(renewal: { kind: string }, isAttached: boolean): Answer;
  /** Runs the `SessionsReducer`. */
  apply(command: RenewSession): Answer;
}

/**
 * Runs `sessions.renew`. Each renewal in it is a transaction of its own, so one that is refused leaves the others alone.
 * The answer has theirs, and then, unless the command was overtaken, the session's number (0 if it has none) and
 * version, the ended holdings, and whether the renewed ones were attached.
 */
export function renewSession(command: RenewSession, steps: SessionSteps): Answer {
  const answers = [
    ...command.attach.map(([, one]) => steps.renew(one, true)),
    ...command.carry.map((one) => steps.renew(one, false)),
  ];
  let session = steps.apply({ ...command, attach: command.attach.filter((_, at) => answers[at]?.ok) });
  // Without room for more rows, they keep leases of their own.
  const isFull = !session.ok && session.code === 'LIMIT_EXCEEDED';
  if (isFull) session = steps.apply({ ...command, attach: [] });
  const listed = answers.map((answer) => (answer.ok ? [answer.value] : [answer.code, answer.data]));
  return done(session.ok ? [listed, session.value, !isFull] : [listed]);
}
