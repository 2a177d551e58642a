/** One barrier up to format 6: in memory, and in the snapshot. */
import * as v from 'valibot';
import type { NodeId } from '../../base/identity/node-id.ts';
import type { Value } from '../../base/value.ts';
import {
  nonceSchema,
  type Outcome,
  outcomeSchema,
  participantOf,
} from '../../protocols/coordination/primitives/barrier/commands.ts';
import {
  type BarrierConfig,
  configSchema,
  nameSchema,
} from '../../protocols/coordination/primitives/barrier/config.ts';
import {
  type Arrival,
  type Ended,
  Generations,
  type Header,
  type Lapsed,
  maxEnded,
  newHeader,
  sharesOf,
} from '../../protocols/coordination/primitives/barrier/generations.ts';
import type { LocationReport } from '../../protocols/coordination/primitives/barrier/locations.ts';
import { knownNode, node, row } from '../../protocols/store/machine/shapes.ts';

const arrivalRow = row({ node, as: nameSchema, zone: nameSchema, attempt: v.number(), until: v.number() });
const pairs = v.array(v.strictTuple([v.string(), v.number()]));
const tags = v.array(v.strictTuple([v.string(), v.string()]));
const reports = v.array(v.strictTuple([knownNode, v.strictTuple([v.string(), v.number()])]));
const schema = v.array(
  v.strictObject({
    id: nameSchema,
    terms: configSchema,
    epoch: v.number(),
    nonce: nonceSchema,
    generation: v.number(),
    firstArrivalAt: v.nullable(v.number()),
    arrivals: v.array(arrivalRow.schema),
    lapsed: v.array(v.strictTuple([v.string(), nameSchema, nameSchema])),
    reported: v.array(nameSchema),
    reports: v.array(v.strictTuple([nameSchema, node])),
    withdrawn: pairs,
    ended: v.array(v.strictObject({ outcome: outcomeSchema, attended: pairs })),
    homes: v.optional(tags, []),
    witnessed: v.optional(v.array(v.strictTuple([nameSchema, reports])), []),
  }),
);

export class MemoryBarrier extends Generations {
  readonly header: Header;
  readonly shares: Map<string, number>;
  arrivals = new Map<string, Arrival>();
  readonly lapsed = new Map<string, Lapsed>();
  readonly arrivedIn = new Map<string, number>();
  readonly lapsedIn = new Map<string, number>();
  readonly reported = new Map<string, true>();
  readonly reports = new Map<string, string>();
  readonly withdrawn = new Map<string, number>();
  readonly locations = new Map<string, string>();
  readonly locationReports = new Map<string, readonly LocationReport[]>();
  /** Oldest first. */
  ended: readonly Ended[] = [];
  readonly #config: BarrierConfig;

  constructor(id: string, config: BarrierConfig, epoch: number, nonce: Uint8Array) {
    super();
    this.header = newHeader(id, config, epoch, nonce);
    this.shares = new Map(sharesOf(config.who));
    this.#config = config;
  }

  config(): BarrierConfig {
    return this.#config;
  }

  endedOf(generation: number): Ended | undefined {
    return this.ended.find(({ outcome }) => outcome.generation === generation);
  }

  nextLapse(): number | undefined {
    let first: number | undefined;
    for (const { until } of this.arrivals.values()) if (first === undefined || until < first) first = until;
    return first;
  }

  protected expired(time: number): readonly Arrival[] {
    return [...this.arrivals.values()].filter(({ until }) => until <= time);
  }

  archive(outcome: Outcome): void {
    this.ended = [...this.ended, { outcome, arrivals: this.arrivals }].slice(-maxEnded);
    this.arrivals = new Map();
  }

  /** Lists keep their order, because it is part of the state. */
  snapshot(): Value {
    const { id, epoch, nonce, generation, firstArrivalAt = null } = this.header;
    const { locations, locationReports } = this;
    const listed = (seen: readonly LocationReport[]): Value =>
      seen.map(([by, location, time]) => [by, [location, time]]);
    return {
      id,
      terms: this.#config,
      epoch,
      nonce,
      generation,
      firstArrivalAt,
      arrivals: [...this.arrivals.values()].map(arrivalRow.pack),
      lapsed: [...this.lapsed].map(([key, [as, zone]]) => [key, as, zone]),
      reported: [...this.reported.keys()],
      reports: [...this.reports],
      withdrawn: [...this.withdrawn],
      ended: this.ended.map(({ outcome, arrivals }) => ({
        outcome,
        attended: Array.from(arrivals.entries(), ([, one]) => [participantOf(one.node, one.as), one.attempt]),
      })),
      // Omitted if empty, so that a barrier keeps the size that it had in format 4 while an old log is replayed.
      ...(locations.size > 0 && { homes: [...locations] }),
      ...(locationReports.size > 0 && {
        witnessed: [...locationReports].map(([agent, seen]) => [agent, listed(seen)]),
      }),
    };
  }

  /** Throws if the list was not made by `snapshot`. */
  static restoreAll(snapshot: Value): MemoryBarrier[] {
    return v.parse(schema, snapshot).map((saved) => {
      const barrier = new MemoryBarrier(saved.id, saved.terms, saved.epoch, saved.nonce);
      barrier.#restore(saved);
      return barrier;
    });
  }

  #restore(saved: v.InferOutput<typeof schema>[number]): void {
    Object.assign(this.header, { generation: saved.generation, firstArrivalAt: saved.firstArrivalAt ?? undefined });
    for (const { outcome, attended } of saved.ended) {
      for (const [participant, attempt] of attended) {
        const slash = participant.indexOf('/');
        const [node, as] = [participant.slice(0, slash) as NodeId, participant.slice(slash + 1)];
        this.arrivals.set(this.keyOf(node, as), { node, as, attempt, zone: '', until: 0 });
      }
      this.archive(outcome);
    }
    for (const arrival of saved.arrivals) {
      this.arrivals.set(this.keyOf(arrival.node, arrival.as), arrival);
      this.count(this.arrivedIn, arrival.zone, 1);
    }
    for (const [key, as, zone] of saved.lapsed) {
      this.lapsed.set(key, [as, zone]);
      this.count(this.lapsedIn, zone, 1);
    }
    for (const agent of saved.reported) this.reported.set(agent, true);
    for (const [agent, reporter] of saved.reports) this.reports.set(agent, reporter);
    for (const [participant, attempt] of saved.withdrawn) this.withdrawn.set(participant, attempt);
    for (const [agent, location] of saved.homes) this.locations.set(agent, location);
    for (const [agent, seen] of saved.witnessed)
      this.locationReports.set(
        agent,
        seen.map(([by, what]) => [by, ...what]),
      );
  }
}
