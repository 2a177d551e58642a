/** Runs the reducers that work on rows. Each command or deadline is a transaction, and a command must fit the quota. */

import type { NodeId } from '../../../base/identity/node-id.ts';
import type { RowTree } from '../../../storage/tree/row-tree.ts';
import { FatalApplicationError } from '../../pbft/application.ts';
import { type Answer, type Claimant, done, personPrefix, refused, type Voice } from './context.ts';
import { DatesReducer } from './dates-reducer.ts';
import { Deadlines, type Due, deadlineQueues } from './deadlines.ts';
import { rulesOf } from './formats.ts';
import { limitFor, warningShare, withUsage } from './quota.ts';
import { parseForwarded } from './requests.ts';
import type { AnyRowReducer, BoundReducer, RowContext } from './row-reducer.ts';
import { bytesOfNode, RowStore } from './row-store.ts';
import type { Use } from './rows.ts';
import { storeRules } from './rules.ts';
import type { Sequencer } from './sequencer.ts';
import { SessionsReducer } from './sessions.ts';
import { beyondLimits, limitedUseOf } from './shares.ts';
import { StorageReducer, usageTopic } from './storage-reducer.ts';
import { SubjectsReducer } from './subjects-reducer.ts';
import { ValuesReducer } from './values-reducer.ts';

/** How many rows deadlines may write in a batch, besides as many as its commands write. About 10 ms. */
const writesPerBatch = 2_000;
/** The usage is announced when it has moved by this many thousandths of the quota. */
const announcedStep = 50;
/** The client of work that no command asked for. */
const nobody = '' as NodeId;

export class RowMachine {
  readonly store: RowStore;
  /** The reducers that were given to `use`, without the machine's own. */
  reducers: readonly AnyRowReducer[] = [];
  /** The format of the state while there are reducers. */
  format: number;
  readonly #sequencer: Sequencer;
  readonly #values: ValuesReducer;
  readonly #dates = new DatesReducer(deadlineQueues.timer, (name, deadline) => {
    const { reducer, context } = this.#entry(name, nobody);
    reducer.redate?.(deadline, context);
  });
  /** All reducers, sorted by name so that every replica visits them in the same order. */
  #reducers: ReadonlyMap<string, BoundReducer<RowContext>> = new Map();
  /** The current batch, and how many rows its deadlines may still write. Checkpoints lie between batches. */
  #budget = { seq: -1, writes: 0 };
  /** Where the tokens and events of the current transaction begin. */
  #mark = { token: 0, revision: 0, answers: 0 };
  #isQuotaWaived = false;
  /** The subjects whose limits bind the current command, and what each had before it. */
  #limited: Map<string, Use> | undefined;
  #guard: AnyRowReducer | undefined;
  readonly #deadlines: Deadlines;

  readonly #toMemory: RowContext['forward'];

  /** `toMemory` runs a forwarded command whose reducer has no rows. */
  constructor(
    tree: RowTree,
    quotaBytes: number,
    sequencer: Sequencer,
    format: number,
    toMemory: RowContext['forward'],
  ) {
    this.#toMemory = toMemory;
    this.format = format;
    this.store = new RowStore(tree, quotaBytes, () => rulesOf(this.format));
    this.#deadlines = new Deadlines(this.store);
    this.#sequencer = sequencer;
    this.#values = new ValuesReducer(this.store.values);
  }

  /** Replaces the reducers. The machine adds its own for values, storage, sessions and subjects, unless the list is empty. */
  use(reducers: readonly AnyRowReducer[]): void {
    this.reducers = reducers;
    this.#guard = reducers.find((reducer) => reducer.guard);
    const sessions = new SessionsReducer((name, client) => this.#entry(name, client));
    const own = [
      this.#values,
      this.#dates,
      new StorageReducer(this.store.totals, () => this.format),
      sessions,
      new SubjectsReducer((...asked) => reducers.find((reducer) => reducer.runsOf)?.runsOf?.(...asked) ?? []),
    ];
    const all: AnyRowReducer[] = reducers.length === 0 ? [] : [...reducers, ...own];
    all.sort((a, b) => (a.name < b.name ? -1 : 1));
    this.#reducers = new Map(all.map((reducer) => [reducer.name, { reducer, context: this.#contextOf(reducer.name) }]));
    this.#deadlines.dropCache();
    this.#budget.seq = -1;
  }

  get isUsed(): boolean {
    return this.#reducers.size > 0;
  }

  reducer(name: string): AnyRowReducer | undefined {
    return this.#reducers.get(name)?.reducer;
  }

  /** Returns the agreed time of the next deadline, or Infinity. */
  nextDeadline(): number {
    return this.#deadlines.nextAt(this.#sequencer.time);
  }

  correctDate(dateOffset: number): void {
    const sequencer = this.#sequencer;
    if (dateOffset < sequencer.dateOffset) sequencer.setBack = [sequencer.date, sequencer.time + dateOffset];
    sequencer.dateOffset = dateOffset;
    sequencer.peakOffset = Math.max(sequencer.peakOffset, dateOffset);
    this.write(this.#dates.name, (context) => this.#dates.onCorrected(context));
  }

  /** Handles the deadlines that are due, as far as the budget of the batch `seq` goes. */
  advance(seq: number): void {
    if (this.#budget.seq !== seq) this.#budget = { seq, writes: writesPerBatch };
    const { store } = this;
    const { time } = this.#sequencer;
    while (this.#budget.writes > 0) {
      const due = this.#deadlines.due(time);
      if (due === undefined) return;
      const before = store.writes;
      // The removal is a separate transaction. Otherwise a deadline whose `expire` throws would recur forever.
      this.#transact(due.reducer, (_, { unschedule }) => unschedule(due.deadline));
      this.#transact(due.reducer, (reducer, context) => this.#expire(due, reducer, context));
      this.#budget.writes -= store.writes - before;
    }
  }

  #expire({ deadline, isKeyed }: Due, reducer: AnyRowReducer, context: RowContext): void {
    const { rows, time, date, follows } = context;
    if (deadline.at > time) {
      const guardsKey = follows(isKeyed ? storeRules.keysStay : storeRules.keysLast);
      const payer = guardsKey ? reducer.payerOfKey?.(deadline, context) : undefined;
      const staysWhole = follows(storeRules.keysStay) && reducer.keepKey === undefined;
      if (payer !== undefined && (staysWhole || !isKeyed)) {
        this.#deadlines.add(rows, reducer.name, deadline, payer, staysWhole ? 'kept' : 'keyed');
        return;
      }
      if (payer !== undefined) reducer.keepKey?.(deadline, context);
      this.store.totals.forgotten += 1;
      this.store.totals.forgottenAt = time;
      if (isKeyed) this.store.totals.keyForgottenAt = date;
    }
    reducer.expire?.(deadline, context);
  }

  apply(name: string, command: { kind: string }, client: NodeId): Answer {
    const { store } = this;
    const before = store.writes;
    const used = store.totals.bytes;
    let isRefused = false;
    this.#isQuotaWaived = false;
    this.#limited = undefined;
    const answer = this.#attempt(() => {
      const { reducer, context } = this.#entry(name, client);
      const answer = reducer.apply(command, context);
      if (!answer.ok) return answer;
      for (const value of store.values.newlyUsed())
        this.#values.release(client, value, this.#entry(this.#values.name, client).context);
      if (!store.settle()) return refused('NOT_FOUND', { reason: 'value-expired' });
      const beyond = this.#beyondLimits();
      if (beyond !== undefined) return beyond;
      if (store.totals.bytes <= used || this.#isQuotaWaived) return answer;
      const limit = limitFor(reducer.quotaClassOf(command, rulesOf(this.format)), store.totals, () =>
        bytesOfNode(store.reader, store.totals, client),
      );
      isRefused = store.totals.bytes > limit;
      if (!isRefused) return answer;
      const [wanted, { quota }] = [store.totals.bytes - used, store.totals];
      return refused('LIMIT_EXCEEDED', { what: 'storage', limit, used, wanted, quota });
    });
    if (isRefused) this.#noteRefusal();
    this.#budget.writes += store.writes - before;
    this.#sequencer.worked += store.writes - before;
    return answer;
  }

  readonly #forward: RowContext['forward'] = (command, client, claimant) => {
    const name = command.kind.slice(0, command.kind.indexOf('.'));
    if (!this.#reducers.has(name)) {
      this.#isQuotaWaived = true;
      return this.#toMemory(command, client, claimant);
    }
    const { reducer, context } = this.#entry(name, client, claimant);
    const checked = parseForwarded(this.format, reducer.commands, command);
    return checked !== undefined
      ? reducer.apply(checked, context)
      : refused('INVALID_ARGUMENT', { reason: 'malformed' });
  };

  /** Returns a refusal if the client may not give this command to any reducer. */
  guard(command: { kind: string }, client: NodeId): Answer | undefined {
    const { validators, time } = this.#sequencer;
    return this.#guard?.guard?.(command, { client, validators, time, rows: this.store.reader });
  }

  readonly voiceOf = (agent: string): Voice | undefined => {
    if (!rulesOf(this.format)(storeRules.voices)) return undefined;
    if (agent.startsWith(personPrefix)) return { holder: undefined, hosts: undefined };
    return this.reducers.find((reducer) => reducer.voiceOf)?.voiceOf?.(agent, this.store.reader);
  };

  readonly #isElsewhere = (name: string): boolean =>
    this.reducers.some((reducer) => reducer.isElsewhere?.(name, this.store.reader));

  /** Hands the answers to runs to the journal. One answer may free something, and so lead to the next. */
  deliverAnswers(): void {
    const { answers } = this.#sequencer;
    if (answers.length === 0) return;
    const journal = this.reducers.find((reducer) => reducer.onAnswer);
    if (journal !== undefined)
      for (const [call, value] of answers)
        this.#transact(journal.name, (reducer, context) => reducer.onAnswer?.(call, value, context));
    answers.length = 0;
  }

  readonly #commit = (): void => {
    if (!this.store.settle()) throw new Error('A reducer committed a reference to a value that does not exist.');
    this.store.commit();
    this.#mark = this.#sequencer.mark();
  };

  readonly #waiveQuota = (): void => {
    this.#isQuotaWaived = true;
  };

  readonly #limitTo = (subject: string | undefined): void => {
    if (subject === undefined) return;
    this.#limited ??= new Map();
    this.#limited.set(subject, limitedUseOf(this.store.reader, subject));
  };

  #beyondLimits(): Answer | undefined {
    const rows = this.store.reader;
    return this.#limited
      ?.entries()
      .map(([subject, before]) => beyondLimits(rows, subject, before, limitedUseOf(rows, subject)))
      .find((refusal) => refusal !== undefined);
  }

  lose(node: NodeId, epoch: number): void {
    for (const name of this.#reducers.keys()) this.#transact(name, (one, context) => one.lost?.(node, epoch, context));
  }

  recover(hook: 'recovered' | 'survived' = 'recovered'): void {
    for (const { name } of this.reducers.filter((reducer) => reducer[hook]))
      this.#transact(name, (reducer, context) => reducer[hook]?.(context));
  }

  /** Writes rows of the reducer `name`, outside any command. */
  write(name: string, work: (context: RowContext) => void): void {
    this.#transact(name, (_, context) => work(context));
  }

  /** Adds to the history what was in use until this transaction. */
  #noteUsage(used: number): void {
    const { totals } = this.store;
    if (totals.bytes === used || !rulesOf(this.format)(storeRules.usageHistory)) return;
    totals.history = withUsage(totals.history, this.#sequencer.date, used, totals.quota);
  }

  #announceUsage(): void {
    const { totals } = this.store;
    const [before, now] = [totals.announced, Math.floor((1_000 * totals.bytes) / totals.quota)];
    const warning = 1_000 * warningShare;
    if (Math.abs(now - before) < announcedStep && now < warning === before < warning) return;
    totals.announced = now;
    this.#sequencer.emit(usageTopic, true);
  }

  #noteRefusal(): void {
    const { totals } = this.store;
    const { time } = this.#sequencer;
    // A refusal is announced at most once a second, since a producer may retry in a loop.
    if (Math.floor(totals.refusedAt / 1_000) < Math.floor(time / 1_000)) this.#sequencer.emit(usageTopic, true);
    totals.refusedAt = time;
    totals.refusedWith = totals.bytes;
    this.store.commit();
  }

  /** Runs work that cannot be refused. */
  #transact(name: string, work: (reducer: AnyRowReducer, context: RowContext) => void): void {
    this.#attempt(() => {
      const { reducer, context } = this.#entry(name, nobody);
      work(reducer, context);
      if (!this.store.settle()) throw new Error(`'${name}' wrote a reference to a value that does not exist.`);
      return done();
    });
  }

  /** Keeps what `work` did if it succeeds, and takes it back otherwise. */
  #attempt(work: () => Answer): Answer {
    this.#mark = this.#sequencer.mark();
    const used = this.store.totals.bytes;
    const takeBack = (): void => {
      this.store.rollBack();
      this.#deadlines.dropCache();
      this.#sequencer.returnTo(this.#mark);
    };
    let answer: Answer;
    try {
      answer = work();
    } catch (error) {
      if (!(error instanceof FatalApplicationError)) takeBack();
      throw error;
    }
    if (answer.ok) {
      this.#noteUsage(used);
      this.#announceUsage();
      this.store.commit();
    } else takeBack();
    return answer;
  }

  #entry(name: string, client: NodeId, claimant?: Claimant): BoundReducer {
    const entry = this.#reducers.get(name);
    if (entry === undefined)
      throw new FatalApplicationError(`The agreed state holds '${name}', which is unknown here.`);
    const { time, date, setBack, validators } = this.#sequencer;
    const { worked, nextToken, emit, answer, rows, schedule, unschedule } = entry.context;
    // The fields are listed, because a spread costs as much as writing a row.
    const context = {
      time,
      date,
      setBack,
      validators,
      follows: rulesOf(this.format),
      worked,
      nextToken,
      emit,
      answer,
      rows,
      fill: this.store.totals,
      schedule,
      unschedule,
      client,
      claimant,
      voiceOf: this.voiceOf,
      isElsewhere: this.#isElsewhere,
      forward: this.#forward,
      commit: this.#commit,
      waiveQuota: this.#waiveQuota,
      limitTo: this.#limitTo,
    };
    return { reducer: entry.reducer, context };
  }

  #contextOf(name: string): RowContext {
    const rows = this.store.rowsOf(name);
    return {
      ...this.#sequencer.context(),
      rows,
      fill: this.store.totals,
      follows: rulesOf(this.format),
      forward: this.#forward,
      isElsewhere: this.#isElsewhere,
      schedule: (deadline, payer) => this.#deadlines.add(rows, name, deadline, payer),
      unschedule: (deadline) => this.#deadlines.delete(rows, name, deadline),
    };
  }
}
