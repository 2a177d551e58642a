import type { NodeId } from '../../../base/identity/node-id.ts';
import type { Value } from '../../../base/value.ts';
import { type Answer, type CommandContext, type Context, done } from '../../../protocols/store/machine/context.ts';
import type { Reducer } from '../../../protocols/store/machine/reducer.ts';
import {
  type Cause,
  type CommandOf,
  changesOf,
  type Holder,
  idLength,
  maxBackoffMs,
  maxPageQuestions,
  maxQuestions,
  type NewTaskCommand,
  readyOf,
  type TaskCommand,
  type TaskQuery,
  type TaskRecord,
  taskCommands,
  taskQueries,
  taskStates,
  type Waiter,
} from './commands.ts';
import { refused, tooMany } from './refusals.ts';
import {
  byTurn,
  bytesOf,
  byVersion,
  criteriaKey,
  errorBytes,
  newQueue,
  type Queue,
  sizeOf,
  type Task,
  TaskStore,
  textBytes,
  waiterBytes,
} from './store.ts';

/** Retention of done or cancelled tasks, and of failed tasks, in milliseconds. */
const keepEndedMs = 3_600_000;
const keepFailedMs = 604_800_000;
/** An open task fails after this long without activity, so that abandoned tasks free their space. Milliseconds. */
const keepOpenMs = 30 * 86_400_000;
/** How far in the future `notBefore` may be, in milliseconds. */
const maxAheadMs = 366 * 86_400_000;
/** Share of the capacity that new tasks may fill. The rest is reserved for notes, errors, questions and answers. */
const addShare = 3 / 4;
/** Default for `maxLosses`. A task that has lost this many workers is assumed to crash them. */
const usualLosses = 16;
/** A waiting worker must confirm an assigned task within this time, or it is presumed dead. */
const confirmMs = 2_000;
/** Maximum number of tasks, and of their bytes, in one page. */
const maxPageTasks = 256;
const maxPageBytes = 64 * 1024;
const maxPageCriteria = 64;
const maxPageQueues = 64;

export class TasksReducer implements Reducer<TaskCommand, TaskQuery> {
  readonly name = 'tasks';
  readonly maxStateBytes = 20 << 20;
  readonly commands = taskCommands;
  readonly queries = taskQueries;
  readonly countsBytes = true;
  /** A result is always accepted, even above the limit. The next command that needs space evicts the excess. */
  readonly spareBytes = 64 * 1024;
  readonly #store = new TaskStore();

  apply(command: TaskCommand, context: CommandContext): Answer {
    const sent = 'sent' in command ? command.sent : undefined;
    if (sent !== undefined && this.#store.sent.has(context.client, command.queue, sent)) return done();
    const answer = this.#apply(command, context);
    if (sent !== undefined && answer.ok) this.#store.sent.add(context.client, command.queue, sent);
    return answer;
  }

  #apply(command: TaskCommand, context: CommandContext): Answer {
    switch (command.kind) {
      case 'tasks.add':
        return this.#onAdd(command, context);
      case 'tasks.take':
        return this.#onTake(command, context);
      case 'tasks.leave':
        return this.#onLeave(command, context);
      case 'tasks.answer':
      case 'tasks.cancel':
      case 'tasks.retry':
        return this.#onManage(command, context);
      default:
        return this.#onHeld(command, context);
    }
  }

  query(query: TaskQuery): Answer {
    if (query.kind === 'tasks.questions') return done(questions(this.#store.tasks.values()));
    if (query.kind === 'tasks.queues') return done(queuesAfter(this.#store.queues, query.after ?? ''));
    const queue = this.#store.queues.get(query.queue);
    if (query.kind === 'tasks.get') return done(queue?.tasks.get(query.key)?.record);
    if (query.kind === 'tasks.page') return done(page(queue, query));
    const [priority, turn] = query.after ?? [Number.MAX_SAFE_INTEGER, 0];
    const after = { record: { priority, turn } };
    const found = [...(queue?.heads.from(after, after).take(maxPageCriteria) ?? [])].map(({ record }) => record);
    const last = found.length === maxPageCriteria ? found.at(-1) : undefined;
    return done({ criteria: found.map((record) => record.for), next: last && [last.priority, last.turn] });
  }

  expire(key: string, context: Context): void {
    const task = this.#store.tasks.get(Number(key));
    if (task === undefined) {
      const waiter = this.#store.waiting.get(...waiterIn(key));
      if (waiter !== undefined) this.#leaveLine(waiter, context);
      return;
    }
    const { state, holder } = task.record;
    if (holder !== undefined) {
      // The process is unresponsive, so its other workers would not confirm a task either.
      const waiters = this.#store.waiting.of(holder.node).filter(({ queue }) => queue === task.queue.name);
      for (const waiter of waiters) this.#leaveLine(waiter, context);
      this.#lose(task, holder, context, holder.knows ? holder : undefined);
    } else if (state === 'waiting') this.#requeue(task, {}, context);
    else if (state === 'ready' || state === 'asking') this.#giveUp(task, {}, { code: 'abandoned' }, context);
    else this.#forget(task, context);
  }

  #onAdd({ queue: name, tasks }: CommandOf<'add'>, context: CommandContext): Answer {
    const queue = this.#store.queues.get(name) ?? newQueue(name);
    const fresh = new Map<string, NewTaskCommand>();
    const { client: addedBy, time } = context;
    let bytes = 0;
    for (const task of tasks) {
      const { key, input } = task;
      const known = fresh.get(key) ?? queue.tasks.get(key)?.record;
      if (known !== undefined && Buffer.compare(known.input, input) !== 0) return refused('ALREADY_EXISTS', { key });
      if (known !== undefined) continue;
      if (task.notBefore > time + maxAheadMs) return refused('INVALID_ARGUMENT', { reason: 'too-far-ahead' });
      const lacking = task.after.find(
        (one) => !fresh.has(one) && (queue.tasks.get(one)?.record.state ?? 'cancelled') === 'cancelled',
      );
      if (lacking !== undefined) return refused('NOT_FOUND', { key: lacking });
      fresh.set(key, task);
      bytes += bytesOf(name, task);
    }
    if (!this.#makeRoom(addedBy, bytes, context, addShare)) return full(context, addShare);
    if (fresh.size > 0) this.#store.queues.set(name, queue);
    for (const given of fresh.values()) {
      const number = context.nextToken();
      // Without duplicates, because `tasks.finish` counts the remaining dependencies.
      const after = [...new Set(given.after)].filter(
        (key) => (queue.tasks.get(key)?.record.state ?? 'done') !== 'done',
      );
      const times = { addedAt: time, changedAt: time };
      const record = {
        ...given,
        ...times,
        after,
        number,
        turn: number,
        version: number,
        addedBy,
        failures: 0,
        losses: 0,
        token: 0,
        state: 'waiting',
      } as const;
      const task = this.#store.add(queue, record);
      this.#requeue(task, {}, context);
      this.#followDependencies(task, context);
    }
    return done(fresh.size);
  }

  #onTake(
    { queue: name, id, agent, fits, leaseMs, waitMs, epoch }: CommandOf<'take'>,
    context: CommandContext,
  ): Answer {
    const node = context.client;
    this.#loseBefore(node, epoch, context);
    const holder = { node, id, leaseMs, epoch, knows: true };
    // The agent's name is only informational, so it is omitted when there is no space.
    const named = { ...holder, ...(agent !== undefined && this.#hasRoom(node, agent, context) && { agent }) };
    const queue = this.#store.queues.get(name) ?? newQueue(name);
    const task = this.#store.held.get(node, id, name);
    if (task !== undefined) {
      this.#change(task, { holder: named }, context);
      this.#setDeadline(task, context.time + leaseMs, context);
      return done(task.record);
    }
    const keys = ['', ...fits.map(criteriaKey)];
    const find = (): Task | undefined => keys.flatMap((key) => queue.ready.get(key)?.first ?? []).sort(byTurn)[0];
    let first = find();
    // Return a task to its former holder if that is another worker of this process. The process was only paused, and
    // that worker may be about to report its result.
    for (let former = first?.record.former; first && isBeside(holder, former); former = first?.record.former) {
      this.#regain(first, { holder: { ...former, knows: false } }, confirmMs, context);
      first = find();
    }
    const waiter = this.#store.waiting.get(node, id, name);
    if (first !== undefined) {
      if (waiter !== undefined) this.#leaveLine(waiter, context);
      this.#hold(first, {}, named, leaseMs, context);
      return done(first.record);
    }
    const until = context.time + waitMs;
    if (waiter !== undefined) {
      waiter.until = until;
      context.schedule(waiterKey(waiter), until);
    } else if (waitMs > 0) this.#joinLine(queue, { queue: name, holder: { ...named, knows: false }, until }, context);
    return done();
  }

  lost(node: NodeId, epoch: number, context: Context): void {
    this.#loseBefore(node, epoch + 1, context);
  }

  /** Removes the waiting workers and releases the tasks of this node's processes that started before `epoch`. */
  #loseBefore(node: NodeId, epoch: number, context: Context): void {
    // Remove the waiting workers first, or the released tasks would be assigned to them.
    for (const waiter of this.#store.waiting.before(node, epoch)) this.#leaveLine(waiter, context);
    for (const task of [...this.#store.held.before(node, epoch)].sort(byVersion)) {
      if (task.record.holder !== undefined) this.#lose(task, task.record.holder, context);
    }
  }

  #onLeave({ queue, id }: CommandOf<'leave'>, context: CommandContext): Answer {
    const waiter = this.#store.waiting.get(context.client, id, queue);
    if (waiter !== undefined) this.#leaveLine(waiter, context);
    const task = this.#store.held.get(context.client, id, queue);
    if (task !== undefined) this.#requeue(task, {}, context);
    return done();
  }

  /** Applies the commands that only the holder of a task may send. */
  #onHeld(command: CommandOf<'renew' | 'finish' | 'fail' | 'giveBack' | 'ask'>, context: CommandContext): Answer {
    const task = this.#store.queues.get(command.queue)?.tasks.get(command.key);
    if (task === undefined) return refused('GRANT_LOST', { reason: 'unknown' });
    const { record } = task;
    const { former, losses } = record;
    if (former?.node === context.client && record.token === command.token) {
      this.#regain(task, { holder: former, losses: losses - 1 }, former.leaseMs, context);
    }
    const { token, holder, state } = record;
    if (token !== command.token || holder?.node !== context.client) {
      const isSame = token === command.token && holder === undefined;
      // The command is a retry whose first reply was lost.
      if (
        isSame &&
        (command.kind === 'tasks.finish'
          ? state === 'done'
          : command.kind === 'tasks.fail' || command.kind === 'tasks.giveBack')
      )
        return done();
      return refused('GRANT_LOST', { reason: state === 'cancelled' ? 'withdrawn' : 'expired' });
    }
    const { node } = holder;
    switch (command.kind) {
      case 'tasks.renew': {
        this.#setDeadline(task, context.time + holder.leaseMs, context);
        const { note } = command;
        if (note === undefined) return done();
        if (!this.#hasRoom(node, note, context)) return full(context);
        this.#change(task, { note, noteBy: node }, context);
        return done();
      }
      case 'tasks.finish':
        for (const old of this.#store.room.inTheWay(command.result.length, context.maxBytes))
          this.#forget(old, context);
        this.#end(task, 'done', { result: command.result }, context);
        context.worked(task.followers.size);
        for (const follower of [...task.followers].sort(byTurn)) {
          if (follower.record.state === 'cancelled') continue;
          if (follower.record.after.length > 1) this.#store.shorten(follower, record.key);
          else this.#requeue(follower, { after: [] }, context);
        }
        return done();
      case 'tasks.fail': {
        const { pauseMs } = command;
        const failures = record.failures + Number(pauseMs === undefined);
        const said = this.#hasRoom(node, command.error, context) ? command.error : '';
        const backoffMs =
          pauseMs === undefined
            ? Math.min(maxBackoffMs, record.backoffMs * 2 ** (failures - 1))
            : Math.max(pauseMs, record.backoffMs);
        const changes = { failures, error: said, errorBy: node };
        if (!command.retry || failures >= record.attempts) this.#fail(task, changes, context);
        else {
          // Move the task to the back, so that other tasks run before the retry.
          const later = { turn: context.nextToken(), notBefore: context.time + backoffMs };
          this.#requeue(task, { ...changes, ...later, ...noQuestion }, context);
        }
        return done();
      }
      case 'tasks.giveBack': {
        const { note } = command;
        const noted = note !== undefined && this.#hasRoom(node, note, context) && { note, noteBy: node };
        // Delay the task if no worker is waiting. Otherwise the same worker would take it again immediately.
        const isWanted = task.queue.line.values().some(({ until }) => until > context.time);
        const isAsking = record.question !== undefined;
        const notBefore = isWanted || isAsking ? record.notBefore : context.time + record.backoffMs;
        this.#requeue(task, { notBefore, ...noted }, context);
        return done();
      }
      case 'tasks.ask': {
        const { question } = command;
        const answered = record.answers?.find(([asked]) => asked === question);
        if (answered !== undefined) return done(answered[1]);
        if (record.question === question) return done();
        if ((record.answers?.length ?? 0) >= maxQuestions) return tooMany('questions-per-task', maxQuestions);
        if (!this.#hasRoom(node, question, context)) return full(context);
        this.#change(task, { question, questionBy: node, state: 'asking' }, context);
        return done();
      }
    }
  }

  /** Applies the commands that any node may send. */
  #onManage(command: CommandOf<'answer' | 'cancel' | 'retry'>, context: CommandContext): Answer {
    const task = this.#store.queues.get(command.queue)?.tasks.get(command.key);
    const state = task?.record.state ?? 'cancelled';
    if (task === undefined || state === 'cancelled' || state === 'done') return done(false);
    if (command.kind === 'tasks.cancel') {
      this.#cancel(task, context);
      return done(true);
    }
    const { question, answers = [], holder } = task.record;
    if (command.kind === 'tasks.retry') {
      const isStuck = (state === 'failed' && task.record.after.length === 0) || holder !== undefined;
      if (isStuck) this.#requeue(task, { ...noQuestion, failures: 0, losses: 0, notBefore: 0 }, context);
      if (state === 'failed') this.#updateFollowers(task, context);
      return done(isStuck);
    }
    if (question === undefined) return done(false);
    const { answer } = command;
    const bytes = textBytes(question) + answer.length;
    if (!this.#makeRoom(context.client, bytes, context)) return full(context);
    const answered: NonNullable<TaskRecord['answers']>[number] = [question, answer, context.client];
    const changes = { ...noQuestion, answers: [...answers, answered] };
    if (holder === undefined) this.#requeue(task, changes, context);
    else this.#change(task, { ...changes, state: 'running' }, context);
    return done(true);
  }

  /** Requeues a task that has no holder: it becomes waiting, asking or ready, or is assigned to a waiting worker. */
  #requeue(task: Task, changes: Changes, context: Context): void {
    const { queue, record } = task;
    const { after = record.after, notBefore = record.notBefore } = changes;
    const question = 'question' in changes ? changes.question : record.question;
    const isEarly = notBefore > context.time;
    const isWaiting = after.length > 0 || isEarly;
    const openUntil = after.length > 0 ? undefined : context.time + keepOpenMs;
    this.#setDeadline(task, after.length === 0 && isEarly ? notBefore : openUntil, context);
    const state = isWaiting ? 'waiting' : question === undefined ? 'ready' : 'asking';
    const isForAll = state === 'ready' && record.for === undefined;
    const waiter = isForAll ? queue.line.values().find(({ until }) => until > context.time) : undefined;
    if (waiter !== undefined) {
      this.#leaveLine(waiter, context);
      this.#hold(task, changes, waiter.holder, confirmMs, context);
      context.emit(readyOf(queue.name), { id: waiter.holder.id });
      return;
    }
    this.#change(task, { ...changes, holder: undefined, state }, context);
    if (state === 'ready' && record.for !== undefined) context.emit(readyOf(queue.name), { for: record.for });
  }

  #hold(task: Task, changes: Changes, holder: Holder, leaseMs: number, context: Context): void {
    const held = { holder, former: undefined, token: context.nextToken(), state: 'running' } as const;
    this.#change(task, { ...changes, ...held }, context);
    this.#setDeadline(task, context.time + leaseMs, context);
  }

  /** Returns a task to its former holder, which responded before another worker took the task. */
  #regain(task: Task, changes: Changes, leaseMs: number, context: Context): void {
    this.#change(task, { ...changes, state: task.record.question === undefined ? 'running' : 'asking' }, context);
    this.#setDeadline(task, context.time + leaseMs, context);
  }

  /** Takes a task from a holder whose process died or whose lease expired. */
  #lose(task: Task, { knows }: Holder, context: Context, former?: Holder): void {
    const { maxLosses = usualLosses } = task.record;
    const losses = task.record.losses + Number(knows);
    if (losses < maxLosses) this.#requeue(task, { losses, former }, context);
    else this.#giveUp(task, { losses }, { code: 'workers-lost', losses }, context);
  }

  #giveUp(task: Task, changes: Changes, error: Cause, context: Context): void {
    this.#fail(task, { ...changes, error, errorBy: task.record.addedBy }, context);
  }

  #fail(task: Task, changes: Changes, context: Context): void {
    this.#end(task, 'failed', changes, context);
    this.#updateFollowers(task, context);
  }

  /** Propagates the failure or retry of a task to all tasks that depend on it, directly or indirectly. */
  #updateFollowers(task: Task, context: Context): void {
    const all = new Set([task]);
    for (const one of all) {
      for (const follower of [...one.followers].sort(byTurn))
        if (this.#followDependencies(follower, context)) all.add(follower);
    }
  }

  /** Fails a task if one of its dependencies has failed, and revives it if none has. Returns whether it changed. */
  #followDependencies(task: Task, context: Context): boolean {
    const { queue, record } = task;
    const failed = record.after.find((key) => queue.tasks.get(key)?.record.state === 'failed');
    if (record.state !== (failed === undefined ? 'failed' : 'waiting') || record.after.length === 0) return false;
    if (failed === undefined) this.#requeue(task, { error: undefined, errorBy: undefined }, context);
    else
      this.#end(
        task,
        'failed',
        this.#dependencyError(task, { code: 'dependency-failed', key: failed }, context),
        context,
      );
    return true;
  }

  /**
   * Returns the error for a task that ends because of a dependency, if there is space for it. Evicts nothing, because
   * the caller is iterating over tasks.
   */
  #dependencyError({ record: { addedBy } }: Task, error: Cause, context: Context): Changes {
    const { room } = this.#store;
    const bytes = errorBytes(error);
    const fits = room.bytes + bytes <= context.maxBytes && room.admits(addedBy, bytes, context.maxBytes);
    return fits ? { error, errorBy: addedBy } : {};
  }

  #end(task: Task, state: 'done' | 'failed' | 'cancelled', changes: Changes, context: Context): void {
    // Answers are kept only for a failed task, which can be retried.
    const answers = state === 'failed' ? task.record.answers : undefined;
    this.#change(task, { ...changes, ...noQuestion, state, holder: undefined, answers }, context);
    this.#setDeadline(task, context.time + (state === 'failed' ? keepFailedMs : keepEndedMs), context);
  }

  /** Cancels a task and all tasks that depend on it, directly or indirectly. */
  #cancel(task: Task, context: Context): void {
    const all = new Set([task]);
    const why: Cause = { code: 'dependency-cancelled', key: task.record.key };
    for (const one of all) {
      this.#end(one, 'cancelled', one === task ? {} : this.#dependencyError(one, why, context), context);
      for (const follower of [...one.followers].sort(byTurn))
        if (follower.record.state !== 'cancelled') all.add(follower);
    }
  }

  #forget(task: Task, context: Context): void {
    // A failed task may still have dependents.
    if (task.record.state === 'failed') this.#cancel(task, context);
    this.#setDeadline(task, undefined, context);
    this.#store.remove(task);
  }

  /**
   * Evicts done and cancelled tasks until `bytes` more fit. Returns false if the node may not add that much. `share` is
   * the fraction of the capacity that open tasks may use.
   */
  #makeRoom(node: NodeId, bytes: number, context: Context, share = 1): boolean {
    if (!this.#store.room.admits(node, bytes, share * context.maxBytes)) return false;
    for (const task of this.#store.room.inTheWay(bytes, context.maxBytes)) this.#forget(task, context);
    return true;
  }

  #hasRoom(node: NodeId, said: string | Uint8Array, context: Context): boolean {
    return this.#makeRoom(node, textBytes(said), context);
  }

  /** Updates a task and its indexes, and emits a change event. A field set to undefined is removed. */
  #change(task: Task, changes: Changes, context: Context): void {
    const { record, queue } = task;
    this.#store.unlist(task);
    Object.assign(record, changes, { version: context.nextToken(), changedAt: context.time });
    for (const [field, value] of Object.entries({ former: undefined, ...changes }))
      if (value === undefined) delete record[field as 'note'];
    this.#store.list(task);
    context.emit(changesOf(queue.name), { key: record.key });
  }

  #setDeadline({ record }: Task, at: number | undefined, context: Context): void {
    context.schedule(String(record.number), at);
  }

  /** Adds a worker to the wait list if there is space. Otherwise the worker polls again later. */
  #joinLine(queue: Queue, waiter: Waiter, context: Context): void {
    if (!this.#makeRoom(waiter.holder.node, waiterBytes(waiter), context)) return;
    this.#store.enterLine(queue, waiter);
    context.schedule(waiterKey(waiter), waiter.until);
  }

  #leaveLine(waiter: Waiter, context: Context): void {
    const queue = this.#store.queues.get(waiter.queue);
    if (queue !== undefined) this.#store.leaveLine(queue, waiter);
    context.schedule(waiterKey(waiter), undefined);
  }

  snapshot(): Value {
    return this.#store.snapshot();
  }

  restore(snapshot: Value): void {
    this.#store.restore(snapshot);
  }
}

type Changes = { readonly [Field in keyof TaskRecord]?: TaskRecord[Field] | undefined };

const full = ({ maxBytes }: Context, share = 1): Answer => tooMany('task-bytes', Math.floor(share * maxBytes));
const isBeside = ({ node, epoch, id }: Holder, other: Holder | undefined): other is Holder =>
  other?.node === node && other.epoch === epoch && other.id !== id;
const noQuestion = { question: undefined, questionBy: undefined };

/** Returns the deadline key of a waiting worker. The key can be parsed because node ids contain no spaces. */
const waiterKey = ({ queue, holder: { node, id } }: Waiter): string => `${node} ${id} ${queue}`;
function waiterIn(key: string): [node: NodeId, id: string, queue: string] {
  const [node = ''] = key.split(' ', 1);
  const rest = key.slice(node.length + 1);
  return [node as NodeId, rest.slice(0, idLength), rest.slice(idLength + 1)];
}

function questions(tasks: Iterable<Task>): Value {
  const open: Value[] = [];
  for (const { queue, record } of tasks) {
    const { key, question, holder, changedAt, state } = record;
    if (state !== 'asking' || question === undefined) continue;
    const by = holder && { holder: { node: holder.node, ...(holder.agent !== undefined && { agent: holder.agent }) } };
    open.push({ queue: queue.name, key, question, ...by, changedAt });
    if (open.length === maxPageQuestions) break;
  }
  return open;
}

function queuesAfter(all: ReadonlyMap<string, Queue>, after: string): Value {
  const names = [...all.keys()].filter((name) => name > after).sort();
  const queues = names.slice(0, maxPageQueues).map((name) => {
    const counts = taskStates.map(() => 0);
    for (const { record } of all.get(name)?.tasks.values() ?? []) {
      const at = taskStates.indexOf(record.state);
      counts[at] = (counts[at] ?? 0) + 1;
    }
    return [name, counts];
  });
  return { queues, next: names.length > maxPageQueues ? names[maxPageQueues - 1] : undefined };
}

function page(queue: Queue | undefined, { after, state }: Extract<TaskQuery, { kind: 'tasks.page' }>): Value {
  const tasks: TaskRecord[] = [];
  let bytes = 0;
  for (const [version, task] of queue?.changes ?? []) {
    const { record } = task;
    if (version <= after || (state !== undefined && record.state !== state)) continue;
    bytes += sizeOf(task);
    if (tasks.length === maxPageTasks || (bytes > maxPageBytes && tasks.length > 0))
      return { tasks, next: tasks.at(-1)?.version };
    tasks.push(record);
  }
  return { tasks };
}
