/**
 * Finds held tasks by their worker and by the end of their lease. The tasks that a worker took together share one row
 * of `workers` and one deadline, which is that of the lowest task number among them.
 */

import type { RowContext, RowDeadline } from '../../../store/declare.ts';
import { endHolding, onSession } from '../../../store/declare.ts';
import { type Holder, maxExchanged } from './commands.ts';
import type { Task } from './task.ts';
import { roles, type Worker, type WorkerKey, workers } from './workers.ts';

/** Only tasks whose tokens lie in one band of this width share a row, which bounds its size. */
const bandWidth = 1_024;

interface Holding {
  readonly key: WorkerKey;
  /** The task whose deadline stands for the stored row. */
  readonly first: number | undefined;
  readonly numbers: Set<number>;
}

const endOf = (at: number, number: number): RowDeadline => ({ at, key: number, kind: 'timer' });

export class Holdings {
  readonly #context: RowContext;
  #changed: Holding[] = [];

  constructor(context: RowContext) {
    this.#context = context;
  }

  /** Follows the change of a task. */
  follow(before: Task, task: Task): void {
    if (before.holder === task.holder && before.dueAt === task.dueAt && before.token === task.token) return;
    if (before.holder !== undefined) this.#of(before, before.holder).numbers.delete(task.number);
    if (before.holder !== undefined && before.dueAt === onSession && task.dueAt !== onSession) {
      const reason = task.state === 'cancelled' ? 'withdrawn' : 'expired';
      endHolding(this.#context, ['tasks', before.holder.node, String(task.number)], reason);
    }
    if (task.holder !== undefined) this.#of(task, task.holder).numbers.add(task.number);
  }

  /** Returns the numbers of the tasks that this worker holds. */
  heldBy(queue: string, { node, epoch, id }: Worker): number[] {
    this.save();
    const held: number[] = [];
    for (const [, numbers] of this.#context.rows.range(workers, [node, epoch, queue, roles.holds, id]))
      if (held.push(...(numbers as readonly number[])) >= maxExchanged) break;
    return held.slice(0, maxExchanged);
  }

  /** Writes the rows and deadlines that have changed. */
  save(): void {
    const context = this.#context;
    const changed = this.#changed;
    if (changed.length === 0) return;
    this.#changed = [];
    // All first, because a task may have moved to a row with the same deadline.
    for (const { key, first } of changed) if (first !== undefined) context.unschedule(endOf(key[5], first));
    for (const { key, numbers } of changed) {
      const payer = { node: key[0], name: key[2] };
      if (numbers.size === 0) context.rows.delete(workers, key);
      else {
        context.rows.put(workers, key, [...numbers], payer);
        context.schedule(endOf(key[5], Math.min(...numbers)), payer);
      }
    }
  }

  #of({ queue, dueAt = 0, token }: Task, { node, epoch, id }: Holder): Holding {
    const at = Math.ceil(dueAt);
    const band = Math.floor(token / bandWidth);
    const known = this.#changed.findLast(
      ({ key }) =>
        key[5] === at && key[6] === band && key[4] === id && key[1] === epoch && key[0] === node && key[2] === queue,
    );
    if (known !== undefined) return known;
    const key: WorkerKey = [node, epoch, queue, roles.holds, id, at, band];
    const stored = this.#context.rows.get(workers, key) as readonly number[] | undefined;
    const holding = { key, first: stored && Math.min(...stored), numbers: new Set(stored) };
    this.#changed.push(holding);
    return holding;
  }
}
