/** One barrier in rows: a header that each command reads, its config, and its maps. All are charged to its creator. */
import type { NodeId } from '../../../../base/identity/node-id.ts';
import type { RowContext } from '../../../store/declare.ts';
import { type Payer, type RowReader, table } from '../../../store/declare.ts';
import type { Outcome } from './commands.ts';
import type { BarrierConfig } from './config.ts';
import { type Timer, timerKey } from './core.ts';
import { type Arrival, type Ended, Generations, type Header, type Lapsed, maxEnded, sharesOf } from './generations.ts';
import type { LocationReport } from './locations.ts';
import { type Layout, type Owner, RowMap, type Slot, sweep } from './row-map.ts';

type Times = [d: number | undefined, l: number | undefined, f: number | undefined];
type HeaderRow = readonly [
  epoch: number,
  kind: Header['kind'],
  expected: number,
  onLost: Header['onLost'],
  deadlineMs: number | null,
  minimum: number,
  leaseMs: number,
  nonce: Uint8Array,
  generation: number,
  firstArrivalAt: number | undefined,
  ...Storage,
];
type Storage = readonly [creator: NodeId, serial: number, times: Times, slots: Slot[]];
type EndedRow = readonly [Outcome['reason'], missing: string[], missingUnnamed: number, token: number, arrivals: Slot];
type StepNote = Pick<Arrival, 'node' | 'as' | 'attempt'> & { readonly generation: number; readonly token: number };

const headers = table<[id: string], HeaderRow>('barrier.header');
const configs = table<[epoch: number], BarrierConfig>('barrier.config');

const arrivalLayout: Layout<Arrival> = {
  pack: ({ node, as, zone, attempt, until }) => [node, as, zone, attempt, until],
  unpack: ([node, as, zone, attempt, until]: [NodeId, string, string, number, number]) => ({
    node,
    as,
    zone,
    attempt,
    until,
  }),
  index: ({ until }) => Math.ceil(until),
};
const timerIndex = { d: 0, l: 1, f: 2 } as const;

export class RowBarrier extends Generations implements Owner {
  readonly header: Header;
  readonly rows: RowReader;
  readonly epoch: number;
  readonly payer: Payer;
  readonly shares: RowMap<number>;
  readonly arrivals: RowMap<Arrival>;
  readonly lapsed: RowMap<Lapsed>;
  readonly arrivedIn: RowMap<number>;
  readonly lapsedIn: RowMap<number>;
  readonly reported: RowMap<true>;
  readonly reports: RowMap<string>;
  readonly withdrawn: RowMap<number>;
  readonly locations: RowMap<string>;
  readonly locationReports: RowMap<readonly LocationReport[]>;
  /** By generation. */
  readonly #ended: RowMap<EndedRow>;
  readonly #context: RowContext | undefined;
  readonly #times: Times;
  readonly #slots: Slot[];
  #serial: number;

  /** Without a context, the barrier can only be read. */
  static load(rows: RowReader, id: string, context?: RowContext): RowBarrier | undefined {
    const row = rows.get(headers, [id]);
    if (row === undefined) return undefined;
    const [epoch, kind, expected, onLost, deadlineMs, minimum, leaseMs, nonce, generation, firstArrivalAt, ...rest] =
      row;
    const header = {
      id,
      epoch,
      kind,
      expected,
      onLost,
      deadlineMs,
      minimum,
      leaseMs,
      nonce,
      generation,
      firstArrivalAt,
    };
    return new RowBarrier(header, rest, rows, context);
  }

  static create(header: Header, config: BarrierConfig, creator: NodeId, context: RowContext): RowBarrier {
    const barrier = new RowBarrier(header, [creator, 0, [undefined, undefined, undefined], []], context.rows, context);
    context.rows.put(configs, [header.epoch], config, barrier.payer);
    for (const [name, count] of sharesOf(config.who)) barrier.shares.set(name, count);
    return barrier;
  }

  private constructor(header: Header, [node, serial, times, slots]: Storage, rows: RowReader, context?: RowContext) {
    super();
    this.header = header;
    this.rows = rows;
    this.epoch = header.epoch;
    this.payer = { node, name: header.id };
    this.#context = context;
    this.#serial = serial;
    this.#times = times;
    this.#slots = slots;
    const map = <V>(at: number, layout?: Layout<V>): RowMap<V> => {
      slots[at] ??= [0, 0];
      return new RowMap(this, slots[at], layout);
    };
    this.shares = map(0);
    this.arrivals = map(1, arrivalLayout);
    this.lapsed = map(2, { index: true });
    this.arrivedIn = map(3);
    this.lapsedIn = map(4);
    this.reported = map(5);
    this.reports = map(6);
    this.withdrawn = map(7, { index: true });
    this.locations = map(8);
    this.locationReports = map(9);
    this.#ended = map(10);
  }

  get context(): RowContext {
    if (this.#context === undefined) throw new Error('A query tried to change a barrier.');
    return this.#context;
  }

  /** The arrivals of steps (`steps.ts`). A header has this slot only once it is used, as formats before 9 lack it. */
  get steps(): RowMap<StepNote> {
    this.#slots[11] ??= [0, 0];
    return new RowMap(this, this.#slots[11], { index: true });
  }

  nextSerial(): number {
    return ++this.#serial;
  }

  /** Writes the header. The maps write their entries at once. */
  save(): void {
    const { id, epoch, kind, expected, onLost, deadlineMs, minimum, leaseMs, nonce, generation, firstArrivalAt } =
      this.header;
    const settings = [epoch, kind, expected, onLost, deadlineMs, minimum, leaseMs] as const;
    const storage = [this.payer.node, this.#serial, this.#times, this.#slots] as const;
    this.context.rows.put(headers, [id], [...settings, nonce, generation, firstArrivalAt, ...storage], this.payer);
  }

  /** Call it only at the last timer. */
  remove(): void {
    this.context.rows.delete(headers, [this.header.id]);
    this.context.rows.delete(configs, [this.epoch]);
    sweep(this.context, this.payer, [this.epoch]);
  }

  setTimer(timer: Timer, at: number | undefined): void {
    const before = this.#times[timerIndex[timer]];
    if (at === before) return;
    this.#times[timerIndex[timer]] = at;
    const { schedule, unschedule } = this.context;
    const key = timerKey(timer, this.header.id);
    // Not `spare`: a barrier that is forgotten between two generations begins again with the first.
    const kind = timer === 'f' ? 'retention' : 'timer';
    if (before !== undefined) unschedule({ at: before, key, kind });
    if (at !== undefined) schedule({ at, key, kind }, this.payer);
  }

  config(): BarrierConfig {
    return this.rows.get(configs, [this.epoch]) as BarrierConfig;
  }

  endedOf(generation: number): Ended | undefined {
    const row = this.#ended.get(String(generation));
    if (row === undefined) return undefined;
    const [reason, missing, missingUnnamed, token, slot] = row;
    const arrivals = new RowMap(this, slot, arrivalLayout);
    const outcome = {
      generation,
      opened: reason === '',
      reason,
      arrived: arrivals.size,
      missing,
      missingUnnamed,
      token,
    };
    return { outcome, arrivals };
  }

  nextLapse(): number | undefined {
    return this.arrivals.firstRank();
  }

  protected expired(time: number): readonly Arrival[] {
    return this.arrivals.upTo(time);
  }

  archive({ generation, reason, missing, missingUnnamed, token }: Outcome): void {
    this.#ended.set(String(generation), [reason, missing, missingUnnamed, token, this.arrivals.detach()]);
    this.endedOf(generation - maxEnded)?.arrivals.clear();
    this.#ended.delete(String(generation - maxEnded));
  }
}
