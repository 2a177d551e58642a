/** Records each correction of the date, and then shows all timers to their reducers, the earliest first. */

import * as v from 'valibot';
import type { NodeId } from '../../../base/identity/node-id.ts';
import { type Answer, refused } from './context.ts';
import { correctedTopic, corrections } from './dates.ts';
import type { DeadlineKey } from './deadlines.ts';
import type { QuotaClass, RowContext, RowDeadline, RowReducer } from './row-reducer.ts';
import { type Table, table } from './rows.ts';

type Redate = (reducer: string, deadline: RowDeadline) => void;

/** The last timer that was shown, while some are left. */
const progress = table<[], DeadlineKey>('due.redated');
const payer = { node: '' as NodeId, name: '' };

export class DatesReducer implements RowReducer {
  readonly name = 'dates';
  readonly commands = v.never();
  readonly queries = v.never();
  readonly #timers: Table<DeadlineKey, true>;
  readonly #redate: Redate;

  constructor(timers: Table<DeadlineKey, true>, redate: Redate) {
    this.#timers = timers;
    this.#redate = redate;
  }

  readonly quotaClassOf = (): QuotaClass => 'end';
  readonly apply = (): Answer => refused('INVALID_ARGUMENT');
  readonly query = this.apply;

  onCorrected({ rows, schedule, emit, time, date }: RowContext): void {
    emit(correctedTopic, true);
    rows.put(corrections, [time], date - time, payer);
    rows.delete(progress, []);
    schedule({ at: time, key: 0, kind: 'timer' }, payer);
  }

  /** Each timer takes a deadline of its own, so the budget of a batch bounds the work. */
  expire(_: RowDeadline, { rows, schedule, time }: RowContext): void {
    const [next] = rows.first(this.#timers, [], { after: rows.get(progress, []) }) ?? [];
    if (next === undefined) {
      rows.delete(progress, []);
      return;
    }
    const [at, reducer, key] = next;
    rows.put(progress, [], next, payer);
    schedule({ at: time, key: 0, kind: 'timer' }, payer);
    this.#redate(reducer, { at, key, kind: 'timer' });
  }
}
