/** Barriers up to format 6: in memory, with limits of their own, and with charges for scans. */
import type { NodeId } from '../../base/identity/node-id.ts';
import type { Value } from '../../base/value.ts';
import {
  type BarrierCommand,
  type BarrierQuery,
  commandSchema,
  type Outcome,
  querySchema,
} from '../../protocols/coordination/primitives/barrier/commands.ts';
import {
  answerQuery,
  BarrierCore,
  type CommandOf,
  finalResult,
  type Timer,
  timerKey,
  timers,
  type VerifySignature,
} from '../../protocols/coordination/primitives/barrier/core.ts';
import type { Arrival, Entries } from '../../protocols/coordination/primitives/barrier/generations.ts';
import { tooMany } from '../../protocols/coordination/primitives/barrier/refusals.ts';
import { RowBarrier } from '../../protocols/coordination/primitives/barrier/row-barrier.ts';
import type { Answer, CommandContext, Context } from '../../protocols/store/machine/context.ts';
import type { Reducer } from '../../protocols/store/machine/reducer.ts';
import type { Converter } from '../../protocols/store/machine/row-reducer.ts';
import { MemoryBarrier } from './memory-barrier.ts';

const maxBarriers = 10_000;
/** Of all barriers together. */
const maxExpected = 50_000;
/** Scanning this many participants or barriers takes about as long as changing one item. */
const scannedPerItem = 32;

interface State {
  readonly barriers: Map<string, MemoryBarrier>;
  expected: number;
}

export class MemoryBarriers implements Reducer<BarrierCommand, BarrierQuery> {
  readonly name = 'barrier';
  readonly maxStateBytes = 8 << 20;
  /** The machine refuses the commands of later formats. */
  readonly commands = commandSchema as Reducer<BarrierCommand>['commands'];
  readonly queries = querySchema;
  readonly #verify: VerifySignature;
  #state: State = { barriers: new Map(), expected: 0 };

  constructor(verify: VerifySignature) {
    this.#verify = verify;
  }

  apply(command: BarrierCommand, context: CommandContext): Answer {
    return new CoreInMemory(this.#verify, this.#state, context).apply(command, context.client);
  }

  query(query: BarrierQuery): Answer {
    return answerQuery(query, (id) => this.#state.barriers.get(id));
  }

  settled(query: BarrierQuery): Value | undefined {
    return finalResult(query, (id) => this.#state.barriers.get(id));
  }

  expire(key: string, context: Context): void {
    new CoreInMemory(this.#verify, this.#state, context).expire(key);
  }

  snapshot(): Value {
    return [...this.#state.barriers].sort(([a], [b]) => (a < b ? -1 : 1)).map(([, barrier]) => barrier.snapshot());
  }

  restore(snapshot: Value): void {
    const all = MemoryBarrier.restoreAll(snapshot);
    const expected = all.reduce((sum, { header }) => sum + header.expected, 0);
    this.#state = { barriers: new Map(all.map((barrier) => [barrier.header.id, barrier])), expected };
  }
}

class CoreInMemory extends BarrierCore<MemoryBarrier> {
  protected readonly context: Context;
  protected readonly isFull: boolean;
  readonly #state: State;

  constructor(verify: VerifySignature, state: State, context: Context) {
    super(verify);
    this.context = context;
    this.isFull = context.isFull;
    this.#state = state;
  }

  protected find(id: string): MemoryBarrier | undefined {
    return this.#state.barriers.get(id);
  }

  protected create({ id, terms: config, nonce }: CommandOf<'barrier.open'>, epoch: number): MemoryBarrier | Answer {
    const state = this.#state;
    const barrier = new MemoryBarrier(id, config, epoch, nonce);
    if (state.barriers.size >= maxBarriers || state.expected + barrier.header.expected > maxExpected) {
      return tooMany('barriers', maxBarriers, { id, places: maxExpected });
    }
    const full = this.#makeRoom({ id });
    if (full !== undefined) return full;
    state.barriers.set(id, barrier);
    state.expected += barrier.header.expected;
    return barrier;
  }

  protected remove({ header }: MemoryBarrier): void {
    this.#state.barriers.delete(header.id);
    this.#state.expected -= header.expected;
  }

  protected schedule({ header }: MemoryBarrier, timer: Timer, at: number | undefined): void {
    this.context.schedule(timerKey(timer, header.id), at);
  }

  protected override noteLocations(
    barrier: MemoryBarrier,
    agents: readonly string[],
    locations: readonly string[],
    by: NodeId,
  ): number {
    this.#scanned(locations.length);
    return super.noteLocations(barrier, agents, locations, by);
  }

  protected override reportLocations(
    barrier: MemoryBarrier,
    command: CommandOf<'barrier.witness'>,
    client: NodeId,
  ): Answer {
    return this.#makeRoom({ id: barrier.header.id }) ?? super.reportLocations(barrier, command, client);
  }

  protected override admit(barrier: MemoryBarrier, arrival: Omit<Arrival, 'until'>): Answer | undefined {
    const { node, as, zone } = arrival;
    const full = barrier.arrivalOf(node, as) ? undefined : this.#makeRoom({ id: barrier.header.id, agent: as, zone });
    if (full !== undefined) return full;
    if (barrier.header.kind === 'zones') this.#scanned(barrier.arrivals.size);
    return super.admit(barrier, arrival);
  }

  protected override lapse(barrier: MemoryBarrier): readonly string[] {
    const lost = super.lapse(barrier);
    this.#grewBy(lost); // A lost participant takes more space than a waiting one.
    return lost;
  }

  protected override endOrSchedule(barrier: MemoryBarrier): void {
    this.#scanned(barrier.arrivals.size + barrier.lapsed.size);
    super.endOrSchedule(barrier);
  }

  protected override end(barrier: MemoryBarrier, reason: Outcome['reason']): Outcome {
    const outcome = super.end(barrier, reason);
    this.#grewBy(outcome.missing);
    return outcome;
  }

  /** When full, evicts the older half of the other idle barriers. Returns a refusal if there are none. */
  #makeRoom(about: { readonly id: string; readonly agent?: string; readonly zone?: string }): Answer | undefined {
    if (!this.isFull) return undefined;
    const { barriers } = this.#state;
    this.#scanned(barriers.size);
    const idle = [...barriers.values()].filter(({ arrivals, header }) => arrivals.size === 0 && header.id !== about.id);
    // Sort by epoch, because the map has a different order after a restore.
    idle.sort((a, b) => a.header.epoch - b.header.epoch);
    for (const barrier of idle.slice(0, Math.ceil(idle.length / 2))) {
      this.remove(barrier);
      this.schedule(barrier, 'f', undefined);
    }
    return idle.length > 0 ? undefined : tooMany('barrier-bytes', this.context.maxBytes, about);
  }

  #scanned(count: number): void {
    this.context.worked(Math.floor(count / scannedPerItem));
  }

  #grewBy(names: readonly string[]): void {
    this.context.grew(names.reduce((sum, name) => sum + 256 + Buffer.byteLength(name), 0));
  }
}

const maps = [
  'arrivals',
  'lapsed',
  'arrivedIn',
  'lapsedIn',
  'reported',
  'reports',
  'withdrawn',
  'locations',
  'locationReports',
] as const;

function copy(from: Entries<unknown>, to: Entries<unknown>): void {
  for (const [key, value] of from.entries()) to.set(key, value);
}

/** The snapshot does not say who created a barrier, so no node is charged for it. */
export const convertBarriers: Converter = (snapshot, deadlines, context) => {
  for (const former of MemoryBarrier.restoreAll(snapshot)) {
    const barrier = RowBarrier.create(former.header, former.config(), '' as NodeId, context);
    for (const { outcome, arrivals } of former.ended) {
      copy(arrivals, barrier.arrivals);
      barrier.archive(outcome);
    }
    for (const name of maps) copy(former[name], barrier[name]);
    for (const timer of timers) barrier.setTimer(timer, deadlines.get(timerKey(timer, former.header.id)));
    barrier.save();
  }
};
