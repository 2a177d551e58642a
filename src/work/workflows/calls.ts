/** What the code of a workflow can call. */
import type { Arrived, IfConcrete } from '../../base/arrived.ts';
import type { Value } from '../../base/value.ts';

/**
 * The steps, waits and child runs of a workflow. Each call is recorded by its position, and returns the same result
 * when another node continues the run. It is safe to await these promises later, even if they reject. That is not true
 * of your own async functions: as anywhere in Node.js, await them at once, with `all` for example.
 */
export interface Flow {
  /** The id of the run. */
  readonly id: string;
  /** The subject of the client that started the run, or the one that a member stated. Children and reruns keep it. */
  readonly subject?: string | undefined;
  /** The version in which the run began. */
  readonly version: number;
  /**
   * The date at which the latest call ended, in milliseconds since 1970. It is the same on every node and in every
   * replay. It goes back if the validators' clocks are set back.
   *
   * Before the first call, it is the date at which the run was queued. `beganAt` says when its turn came.
   */
  readonly now: number;
  /**
   * The fencing token of this node's turn as the owner, as in a step. It differs between replays: use it only for output
   * that every replay writes anew, such as a stream, and never to decide what the code does.
   */
  readonly token: number;
  /**
   * Aborts when the run ends or this node loses it, and with `WORKFLOW_FAILED` when it fails or is cancelled. Use it
   * like `token`.
   */
  readonly signal: AbortSignal;
  /**
   * Runs a function with side effects, and resolves with a copy of its result. The copy has the fields and getters, but
   * no methods, and may take 64 MiB (`PAYLOAD_TOO_LARGE`). If the node dies before the result is stored, the step runs
   * again elsewhere, so send `key` or `token` with each write.
   *
   * Rejects with `HANDLER_FAILED` when the last attempt has failed. Its `cause` is the step's error, with its name,
   * code, fields and causes, and is the same on every replay.
   *
   * @example
   * const image = await flow.step('build', ({ signal }) => build(tag, signal), { retries: 3, timeoutMs: 600_000 });
   */
  step<T>(
    name: IfConcrete<T, string>,
    run: (context: StepContext) => T | Promise<T>,
    options?: StepOptions<T>,
  ): Promise<Arrived<T>>;
  /** In generic code, the type of the result cannot say that methods do not arrive. */
  step<T>(name: string, run: (context: StepContext) => T | Promise<T>, options?: StepOptions<T>): Promise<T>;
  /**
   * Returns whether this run takes the new path of a change to the code. It is false for a run that had passed this line
   * before the change, and otherwise true. The answer for a name stays the same for the whole run.
   *
   * @remarks
   * Ask just before the calls that differ. Put the name into the option `patches` of the workflow or kind. A run that has
   * taken the new path is `stuck` under code whose list lacks it, as after a rollback. Recording the answer costs one commit.
   *
   * When you delete the old path, leave `flow.patched(name, { retired: true })` in its place. New runs then still record
   * the patch, and a run that needs the old path is `stuck`, which `quorate check` tells you before.
   *
   * A run also gets false if its process was lost right at this line, because the old path may have begun.
   *
   * Its type is that in `MeshFlow`. Your own `Flow`, such as a test double, may leave it out.
   *
   * @example
   * if (flow.patched('screen')) await flow.step('screen', () => screen(order));
   */
  // biome-ignore lint/suspicious/noExplicitAny: as for `replay`, flows that were written before it must still compile.
  patched?: any;
  /**
   * Runs functions concurrently, at most `concurrency` (default 10) at once, and resolves with their results in order.
   */
  all<const Tasks extends readonly (() => unknown)[]>(
    tasks: Tasks,
    options?: ConcurrencyOptions,
  ): Promise<{ -readonly [Index in keyof Tasks]: Awaited<ReturnType<Tasks[Index]>> }>;
  /**
   * Calls `each` for every item, at most `concurrency` (default 10) at once, and resolves with the results in order.
   *
   * @example
   * await flow.map(files, (file) => flow.step(`compile ${file}`, () => compile(file)), { concurrency: 4 });
   */
  map<Item, T>(
    items: readonly Item[],
    each: (item: Item, index: number) => T | Promise<T>,
    options?: ConcurrencyOptions,
  ): Promise<T[]>;
  /**
   * Settles like the first of these promises, or of those that these functions return. The waits for events and approvals
   * that lose are withdrawn: their questions close, and their signals stay for the next `flow.event`. Of a function, that
   * is every wait that it begins before its first `await`. Steps and children that lose go on.
   *
   * @remarks
   * `Promise.race` over the promises of `flow` loses no signal either, but leaves the losers open. It cannot see a wait
   * inside your own async function, so that wait takes the next signal. Pass such a function to `flow.race`.
   *
   * @example
   * const answer = await flow.race([flow.event('paid'), flow.event('cancelled'), flow.sleep(86_400_000)]);
   */
  race<const Contenders extends readonly (PromiseLike<unknown> | (() => unknown))[]>(
    contenders: Contenders,
  ): Promise<Winner<Contenders[number]>>;
  /**
   * Waits, even for weeks. Once it has begun, time counts even while no node is running the workflow. A time below 0 is
   * 0, so `flow.sleep(dueAt - flow.now)` sleeps until a date. In the first call of a run, subtract `flow.beganAt` instead.
   */
  sleep(ms: number, options?: Pick<WaitOptions, 'signal'>): Promise<void>;
  /** Waits for `run.signal(name, value)`. Rejects with `TIMED_OUT` after `timeoutMs`, if given. */
  event<T = Value>(name: string, options?: WaitOptions): Promise<T>;
  /**
   * Waits for approval through `run.approve(name, …)` or `quorate workflows approve`. Rejects with `NOT_PERMITTED` if
   * approval is denied, and with `TIMED_OUT` after `timeoutMs`, if given. An answer counts only for the question that
   * was shown: if a replay asks another, the run is `stuck`.
   */
  approve(name: string, question?: unknown, options?: AskOptions): Promise<Approval>;
  /**
   * Starts another workflow, and resolves with its result. Rejects like a step. While the child is stuck, it waits. If
   * this run fails or is cancelled, a child that is still running is cancelled and undone first, unless it already
   * existed under the same `id`.
   *
   * @remarks
   * A child that is not awaited goes on after its parent is done. Whatever its `keepMs`, a child is kept until its
   * parent has ended or has had an hour of running to store the result.
   *
   * Rejects if the child is this run, or waits for it through runs on the same node. A cycle across several nodes is
   * not detected: those runs wait until you cancel one.
   */
  child<T = Value>(workflow: string, input?: unknown, options?: ChildOptions<T>): Promise<T>;
  /**
   * Starts this run again under its id, with this input, an empty history and the newest version of the workflow. Use it
   * in loops that never end. Unread signals are kept. The steps so far can no longer be undone.
   *
   * @example
   * if (round === 1_000) return flow.continueAsNew({ cursor });
   */
  continueAsNew(input?: unknown): Promise<never>;
  /**
   * Lets the running steps end, and runs the code again from its start, as after a crash. Use it when the code has seen
   * what the journal does not have, such as live output of a step that then failed. A replay must not call it again.
   *
   * @remarks
   * Its type is `() => Promise<never>`, and every flow of the mesh has it. Your own `Flow`, such as a test double, may
   * leave it out. A model's stream that breaks off is then not retried.
   */
  // biome-ignore lint/suspicious/noExplicitAny: no other type lets an implementation omit a member that callers need not check.
  replay?: any;
}

type Winner<RacePromise> = Awaited<RacePromise extends () => infer Returned ? Returned : RacePromise>;

export interface ChildOptions<T> {
  /** The id of the child. Default: one that begins with the id of this run. */
  readonly id?: string;
  /**
   * How to undo the child if it is done, and this run then fails or is cancelled. With `true` the child undoes its own
   * steps, and ends as `cancelled`. A function is like the `undo` of a step. By default a done child stays done.
   */
  readonly undo?: boolean | ((result: T, context: StepContext) => unknown);
}

export interface ConcurrencyOptions {
  readonly concurrency?: number;
}

export interface WaitOptions {
  /** Ends the wait when it has lasted this long, and withdraws the question. */
  readonly timeoutMs?: number;
  /** Ends the wait with an `AbortError`, whose `cause` is the signal's reason. A replay gets the same error. */
  readonly signal?: AbortSignal | undefined;
}

export interface AskOptions extends WaitOptions {
  /** Records that approval was given elsewhere, and asks nobody. A question that the run has asked already stands. */
  readonly granted?: boolean | undefined;
  /** With false, a replay may ask another question, and gets the answer to the one that was shown. Default true. */
  readonly checkQuestion?: boolean | undefined;
}

export interface StepOptions<T> {
  /**
   * Time limit per attempt, in milliseconds. When it expires, `signal` aborts and the attempt fails. The retry waits up
   * to 5 s for the aborted attempt to end. Default: none.
   */
  readonly timeoutMs?: number;
  /**
   * The number of retries. Default 0. The count and the backoff are kept when the run moves. An attempt does not count
   * if its process died or stopped, a rate limit refused it, or the mesh had no quorum. A step fails without a retry if
   * it throws a `NonRetryableError`, or if its result cannot be stored.
   */
  readonly retries?: number;
  /** The delay before the first retry, in milliseconds. It doubles with each retry, up to a minute. Default 1,000. */
  readonly backoffMs?: number;
  /** Aborts `context.signal`. The step is then not tried again, and fails at once if it waits for its next attempt. */
  readonly signal?: AbortSignal | undefined;
  /** The value of `context.key`. Default: unique for each step of each run. */
  readonly key?: string;
  /** What the step works on, for people: `run.steps()` and the dashboard show it. */
  readonly input?: unknown;
  /**
   * Undoes the step when the run fails or is cancelled. It receives the step's result, and has the same retry options.
   * Steps are undone in reverse order, once none is running. A step that failed is not undone. If `undo` fails for
   * good, or changed code no longer reaches the step, it is listed as `notUndone`, and the others are still undone.
   */
  readonly undo?: (result: T, context: StepContext) => unknown;
}

export interface StepContext {
  /**
   * An idempotency key for the step's writes: the same in every attempt, on any node, and in a rerun unless the step was undone. For `undo` it ends in `/undo`.
   *
   * @remarks
   * Treat it as opaque. It comes from the step's name and the number of earlier steps with that name, as in
   * `order-17/charge.0`. So give a step that you add a name of its own.
   *
   * If the id may have been used before, or the run has continued as new, the key has a mark: `order-17~4711/charge.0`. So it
   * is never reused for other work, except in an `optimistic` run, or after the restart of a single process that keeps
   * its runs in memory.
   */
  readonly key: string;
  /**
   * A fencing token that rises whenever a node takes over the run. A resource can use it to refuse the previous node
   * (`TokenGuard`).
   */
  readonly token: number;
  /** Starts at 1, and rises with each failure. An attempt whose process died is repeated under its number. */
  readonly attempt: number;
  /** Aborts with the option `signal`, or when the attempt times out, the run fails or is cancelled, or this node loses the run. */
  readonly signal: AbortSignal;
}

export interface Approval {
  readonly approved: boolean;
  /** The person who decided. */
  readonly by?: string | undefined;
  readonly note?: string | undefined;
}
