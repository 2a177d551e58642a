/** The deadlines of the reducers that work on rows, as rows in the order in which they are due. */
import type { RowDeadline } from './row-reducer.ts';
import { type Payer, type RowReader, type Rows, table } from './rows.ts';

type Kind = RowDeadline['kind'];
type DeadlineKey = readonly [at: number, reducer: string, key: string | number];

const tables = {
  timer: table<DeadlineKey>('due.timer'),
  retention: table<DeadlineKey>('due.retention'),
  spare: table<DeadlineKey>('due.spare'),
};
const kinds: readonly Kind[] = ['timer', 'retention', 'spare'];

export class RowDeadlines {
  readonly #rows: RowReader;
  /** The time of the first deadline of each kind, or Infinity. A cache: every batch asks. */
  #first: Partial<Record<Kind, number | undefined>> = {};
  /** No deadline is earlier. Deleting one does not move it, so most commands need not look for the first. */
  #notBefore = Number.NEGATIVE_INFINITY;

  constructor(rows: RowReader) {
    this.#rows = rows;
  }

  add(rows: Rows, reducer: string, { at, key, kind }: RowDeadline, payer: Payer): void {
    rows.put(tables[kind], [Math.ceil(at), reducer, key], true, payer);
    this.#notBefore = Math.min(this.#notBefore, Math.ceil(at));
    const first = this.#first[kind];
    if (first !== undefined) this.#first[kind] = Math.min(first, Math.ceil(at));
  }

  delete(rows: Rows, reducer: string, { at, key, kind }: RowDeadline): void {
    rows.delete(tables[kind], [Math.ceil(at), reducer, key]);
    if (this.#first[kind] === Math.ceil(at)) this.#first[kind] = undefined;
  }

  /** Call it when the rows have changed in another way. */
  reread(): void {
    this.#first = {};
    this.#notBefore = Number.NEGATIVE_INFINITY;
  }

  /** Returns the time of the first deadline of a kind or of all kinds, or Infinity. */
  next(kind?: Kind): number {
    if (kind === undefined) return Math.min(this.next('timer'), this.next('retention'), this.next('spare'));
    this.#first[kind] ??= this.#rows.first(tables[kind], [])?.[0][0] ?? Number.POSITIVE_INFINITY;
    return this.#first[kind];
  }

  /** Returns the deadline to handle next. If space `isShort`, every spare one is due. */
  due(time: number, isShort: boolean): readonly [reducer: string, RowDeadline] | undefined {
    if (!isShort && time >= this.#notBefore) this.#notBefore = this.next();
    if (!isShort && time < this.#notBefore) return undefined;
    const isSpareDue = isShort && Number.isFinite(this.next('spare'));
    const kind = kinds.find((one) => this.next(one) <= time) ?? (isSpareDue ? 'spare' : undefined);
    const first = kind && this.#rows.first(tables[kind], []);
    if (kind === undefined || first === undefined) return undefined;
    const [[at, reducer, key]] = first;
    return [reducer, { at, key, kind }];
  }
}
