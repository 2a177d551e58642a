/**
 * Cancels the work that precedes an ending. The validators do that in portions, so it needs no node to stay alive.
 * `refusal.ts` keeps out what arrives later.
 */

import { noNode } from '../../base/identity/node-id.ts';
import { numbers as taskNumbers } from '../../protocols/coordination/primitives/tasks/task.ts';
import {
  type Answer,
  done,
  nextThing,
  type QuotaClass,
  type RowCommandContext,
  type RowContext,
  type RowDeadline,
  type RowReader,
  type RowReducer,
  since,
} from '../../protocols/store/declare.ts';
import type { Sent } from '../../protocols/store/store.ts';
import { bans, type Ending, endings, type Piece, precedes, type Scope } from '../ended-work.ts';
import { workRules } from '../rules.ts';
import { isOnlyFor, nextAlarm, ringOf, suspensions } from '../schedules/alarm-subjects.ts';
import { schedules, suspended } from '../schedules/store.ts';
import { findRun, type Run } from '../workflows/journal/rows/run.ts';
import { type Command, commands, type Query, queries } from './commands.ts';
import { noteErasure } from './erasures.ts';

const piecesAtOnce = 32;
/** The pause before a piece is tried again that could not end yet. */
const againMs = 100;
/** An ending outlasts the work that was on its way. Then it goes, so that no row names an erased user. */
const keptMs = 3_600_000;

/** One sweep of an ending over a subject's work of one sort. */
export interface Pass {
  next(rows: RowReader, subject: string, after: Piece | undefined): Piece | undefined;
  /** Returns the commands that end a piece. There are none if it began after the ending. */
  commandsFor(context: RowContext, piece: Piece, ending: Ending, subject: string): readonly Sent[];
}

const cancel = (id: string): Sent => ({ kind: 'journal.tell', id, what: 'cancel' });

const followBan = (name: string): Sent => ({ kind: 'schedules.followBan', name });

const suspendingAlarms: Pass = {
  next: nextAlarm,
  commandsFor: (_, [name, ring]) => (ring === '' ? [followBan(name)] : []),
};

const deletingAlarms: Pass = {
  next: nextAlarm,
  commandsFor({ rows }, [name, id], { token }, subject) {
    const alarm = rows.get(schedules, [name]);
    // The calls that showed whose alarm it is may have expired during a long ban.
    const isOwn = alarm?.suspendedBy !== undefined || isOnlyFor(rows, name, subject);
    if (!isOwn || (ringOf(rows, id)?.token ?? 0) > token) return [];
    const isReplaced = alarm !== undefined && alarm.subject !== subject;
    const deletion = isReplaced ? [] : [{ kind: 'schedules.delete', name, recalls: true }];
    return id === '' ? deletion : [...deletion, cancel(id)];
  },
};

const ofRuns = (isMeant: (run: Run) => boolean): Pass => ({
  next: (rows, subject, after) => nextThing(rows, subject, 'openRun', after),
  commandsFor({ rows, follows }, [id], ending) {
    const run = findRun(rows, id);
    if (run === undefined || run.undoing !== undefined || !isMeant(run)) return [];
    // A run that continues as new between two portions gets a later number.
    if (!precedes(run, ending) && run.continued === 0) return [];
    return [{ ...cancel(id), ...(follows(workRules.debts) && { withSubject: true }) }];
  },
});

const ofTasks: Pass = {
  next: (rows, subject, after) => nextThing(rows, subject, 'openTask', after),
  commandsFor: ({ rows }, [queue, key], { token }) =>
    (rows.get(taskNumbers, [queue, key]) ?? token) < token ? [{ kind: 'tasks.cancel', queue, key }] : [],
};

/** The queued calls go first. Otherwise the end of a running call would begin the next. */
const isQueued = ({ token, continued, source }: Run): boolean => token === 0 && continued === 0 && source === undefined;
const ofQueued = ofRuns(isQueued);
const ofOthers = ofRuns(() => true);
/** Children and callees end with the run that waits for them. */
const isRequested = ({ sender, parent, isFollowUp }: Run): boolean => (sender ?? parent) === undefined && !isFollowUp;

/** An ending stores the index of its pass, so these lists may change only with a new format. */
const passesWith = (further: readonly Pass[]): Record<Scope, readonly Pass[]> => ({
  unstored: [],
  requests: [ofRuns((run) => isQueued(run) && isRequested(run)), ofRuns(isRequested)],
  open: [ofQueued, ofOthers, ofTasks, ...further],
  ban: [ofQueued, suspendingAlarms, ofOthers, ofTasks, ...further],
  alarms: [ofQueued, deletingAlarms, ofOthers, ofTasks, ...further],
  all: [ofQueued, deletingAlarms, ofOthers, ofTasks, ...further],
});

type Guard = NonNullable<RowReducer['guard']>;

export class EndingsReducer implements RowReducer<Command, Query> {
  readonly name = 'endings';
  readonly commands = since(9, commands);
  readonly queries = since(9, queries);
  readonly #guard: Guard;
  readonly #passes: Record<Scope, readonly Pass[]>;

  /** `guard` keeps a node from ending through its subject what it could not end directly. */
  constructor(guard: Guard, furtherPasses: readonly Pass[]) {
    this.#guard = guard;
    this.#passes = passesWith(furtherPasses);
  }

  quotaClassOf(): QuotaClass {
    return 'end';
  }

  apply(command: Command, context: RowCommandContext): Answer {
    if (command.kind === 'endings.lift') {
      resumeSome(context, command.of);
      return done();
    }
    if (command.kind === 'endings.erased') {
      noteErasure(command.of, context);
      return done();
    }
    const { of: subject, scope } = command;
    // Each erasure begins with this scope, also one that is cut off before its end.
    if (scope === 'all' && context.follows(workRules.erasureDates)) noteErasure(subject, context);
    const { rows, time, client: by } = context;
    const former = rows.get(endings, [subject, scope]);
    if (former !== undefined) context.unschedule(deadlineOf(subject, scope, former));
    // What has begun since a ban belongs to undos, and must go on.
    const ban = scope === 'unstored' || scope === 'open' ? undefined : rows.get(bans, [subject]);
    const { token, at } = ban ?? { token: context.nextToken(), at: time };
    this.#save(context, subject, scope, {
      token,
      at,
      by,
      pass: 0,
      after: undefined,
      sparedKind: undefined,
      dueAt: time,
    });
    return done();
  }

  query(query: Query, rows: RowReader): Answer {
    if (query.kind === 'endings.revoked') return done(wasRevoked(rows, findRun(rows, query.id)));
    const { of, scope } = query;
    const ending = rows.get(endings, [of, scope]);
    return done({ isDone: ending === undefined || this.#isDone(scope, ending), sparedKind: ending?.sparedKind });
  }

  expire({ key }: RowDeadline, context: RowContext): void {
    const [scope, subject] = JSON.parse(String(key)) as [Scope | 'lift', string];
    if (scope === 'lift') {
      resumeSome(context, subject);
      return;
    }
    const ending = context.rows.get(endings, [subject, scope]) as Ending;
    if (this.#isDone(scope, ending)) context.rows.delete(endings, [subject, scope]);
    else {
      ending.dueAt = context.time + this.#endSome(context, subject, this.#passes[scope], ending);
      this.#save(context, subject, scope, ending);
    }
  }

  #isDone(scope: Scope, { pass }: Ending): boolean {
    return pass === this.#passes[scope].length;
  }

  #save(context: RowContext, subject: string, scope: Scope, ending: Ending): void {
    const payer = { node: ending.by, name: 'endings' };
    if (this.#isDone(scope, ending)) ending.dueAt = context.time + keptMs;
    context.rows.put(endings, [subject, scope], ending, payer);
    context.schedule(deadlineOf(subject, scope, ending), payer);
  }

  /** Ends a portion, and returns the pause before the next. */
  #endSome(context: RowContext, subject: string, all: readonly Pass[], ending: Ending): number {
    for (let left = piecesAtOnce; left > 0 && ending.pass < all.length; left--) {
      const { next, commandsFor } = all[ending.pass] as Pass;
      const piece = next(context.rows, subject, ending.after);
      if (piece === undefined) ending.pass += 1;
      else if (!commandsFor(context, piece, ending, subject).every((one) => this.#run(one, ending, context)))
        return againMs;
      ending.after = piece;
    }
    return 0;
  }

  /** Returns false if the command must be repeated. None of these commands writes before it is refused. */
  #run(command: Sent, ending: Ending, { rows, validators, time, forward }: RowContext): boolean {
    const client = ending.by;
    const answer = this.#guard(command, { rows, validators, time, client }) ?? forward(command, client);
    if (answer.ok) return answer.value !== 'more';
    if (answer.data['reason'] === 'not-a-host') ending.sparedKind = String(answer.data['kind']);
    return answer.data['reason'] !== 'copying';
  }
}

/** Resumes a portion of the alarms that a lifted ban has suspended. */
function resumeSome({ rows, time, forward, schedule }: RowContext, ban: string): void {
  if (rows.has(suspensions, [ban])) return;
  const portion = rows.range(suspended, [ban]).take(piecesAtOnce).toArray();
  for (const [[, name]] of portion) forward(followBan(name), noNode);
  if (portion.length === piecesAtOnce)
    schedule({ at: time, key: JSON.stringify(['lift', ban]), kind: 'timer' }, { node: noNode, name: 'endings' });
}

/** Returns whether the subject of a call was revoked between its start and its assignment. Messages are spared. */
function wasRevoked(rows: RowReader, run: Run | undefined): boolean {
  if (run?.subject === undefined || run.sender !== undefined) return false;
  const ending = rows.get(endings, [run.subject, 'unstored']);
  return ending !== undefined && precedes(run, ending) && ending.token < run.token;
}

const deadlineOf = (subject: string, scope: Scope, { dueAt }: Ending): RowDeadline => ({
  at: dueAt,
  key: JSON.stringify([scope, subject]),
  kind: 'timer',
});
