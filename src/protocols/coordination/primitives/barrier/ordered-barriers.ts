/**
 * Implements `Barriers` on top of any ordering. In a single-process mesh, hierarchical barriers behave as flat ones.
 */
import * as v from 'valibot';
import { neverUnhandled } from '../../../../base/catching.ts';
import { checkCall, invalid, type OptionNames, refuseUnknown, wholeFrom } from '../../../../base/checks/arguments.ts';
import { QuorateError, stopped } from '../../../../base/errors.ts';
import type { OrderingOptions } from '../../../store/options.ts';
import { orderingArguments, orderingOptions, type Store } from '../../../store/store.ts';
import { refuseIgnoredFields } from '../ignored.ts';
import { isAway, isPerson, refuseLinked, requireHost, roams } from '../voices.ts';
import type {
  ArriveOptions,
  Barrier,
  BarrierOptions,
  BarrierPassage,
  BarrierStatus,
  Barriers,
  MutableCounters,
} from './barrier.ts';
import { BarrierView } from './barrier-view.ts';
import type { Outcome } from './commands.ts';
import { checkId, configFromOptions, nameSchema } from './config.ts';
import { GroupClient } from './group-client.ts';
import { arriveAsPerson } from './person.ts';
import { stepOfArrival } from './steps.ts';
import { BarrierWaiter } from './waiter.ts';
import { type ZoneParts, ZoneRelay } from './zone-relay.ts';

const arriveArguments = v.object({
  as: v.optional(v.unknown()),
  generation: v.optional(wholeFrom(1, Number.MAX_SAFE_INTEGER)),
  ...orderingOptions,
});
const joinArguments = v.object({ id: v.unknown(), create: v.literal(false), ...orderingOptions });
export const barrierNames: OptionNames<Omit<BarrierOptions, 'create'>> = {
  id: true,
  participants: true,
  perZone: true,
  strategy: true,
  onLost: true,
  deadlineMs: true,
  minimum: true,
  leaseMs: true,
  timeoutMs: true,
  signal: true,
};

export class OrderedBarriers implements Barriers {
  readonly counters: MutableCounters = {
    toGroup: 0,
    toZone: 0,
    arrivedDirectly: 0,
    relayed: 0,
    relayCommands: 0,
    refused: 0,
  };
  readonly #store: Store;
  readonly #group: GroupClient;
  readonly #relay: ZoneRelay | undefined;
  /** The name and barrier of each participant that is waiting in this process. */
  readonly #waiting = new Set<string>();
  readonly #stopping = new AbortController();
  #attempt = 0;

  constructor(store: Store, zone?: ZoneParts) {
    this.#store = store;
    this.#group = new GroupClient(store, this.counters);
    this.#relay = zone && new ZoneRelay(store, this.#group, zone);
  }

  async barrier(options: BarrierOptions): Promise<Barrier> {
    const known = await (options?.create === false ? this.#join(options) : this.#open(options));
    const { who } = known.config;
    return {
      id: known.id,
      participants: who.kind === 'list' ? who.agents : undefined,
      arrive: (arriveOptions) => this.#arrive(known, arriveOptions ?? {}),
      reportLost: neverUnhandled((agent) => this.#reportLost(known, agent)),
      status: (call) => this.#status(known, call ?? {}),
    };
  }

  async #join(options: Pick<BarrierOptions, 'id' | 'create' | keyof OrderingOptions>): Promise<BarrierView> {
    const { id, timeoutMs, signal } = checkCall('barrier with create: false', joinArguments, options);
    checkId(id);
    const found = await this.#group.terms(id, { timeoutMs, signal });
    if (found === undefined) {
      const text = `The barrier '${id}' does not exist, or has had no arrival for an hour. Create it with its terms.`;
      throw new QuorateError('NOT_FOUND', text, { id });
    }
    const known = new BarrierView(id, found.terms, this.#group, this.#store);
    known.vanished(); // Records which agents are registered now.
    known.join(found.at);
    return known;
  }

  async #open(options: BarrierOptions): Promise<BarrierView> {
    refuseUnknown('barrier', options, { ...barrierNames, create: true });
    const how = { timeoutMs: options.timeoutMs, signal: options.signal };
    checkCall('barrier', orderingArguments, how);
    checkId(options.id);
    refuseIgnoredFields('A barrier', options.participants);
    const config = configFromOptions(options);
    if (config.who.kind === 'list') refuseLinked(this.#store, config.who.agents);
    const known = new BarrierView(options.id, config, this.#group, this.#store);
    known.vanished(); // Records which agents are registered now.
    await known.reopen(how);
    return known;
  }

  stop(): void {
    this.#stopping.abort(stopped());
    this.#relay?.stop();
  }

  async #arrive(barrier: BarrierView, options: ArriveOptions): Promise<BarrierPassage> {
    checkCall('arrive', arriveArguments, options);
    const as = this.#nameFor(barrier, options.as);
    const { generation, timeoutMs, signal } = options;
    const { who } = barrier.config;
    if (isPerson(as) && roams(this.#store, as) && who.kind === 'list') {
      const wanted = generation ?? (await this.#status(barrier, { signal })).generation;
      const at = { ...barrier.at, generation: wanted };
      return passageOf(barrier, await arriveAsPerson(this.#store, at, as, { timeoutMs, signal }));
    }
    if (generation !== undefined)
      throw invalid('Invalid arguments', { generation: 'is only for a person whom the barrier names' });
    if (who.kind === 'list' && roams(this.#store, as) && isAway(this.#store, as))
      await requireHost(this.#store, barrier.id, as, { timeoutMs, signal });
    const key = `${as}\0${barrier.id}`;
    if (this.#waiting.has(key)) {
      throw new QuorateError(
        'INVALID_ARGUMENT',
        `'${as}' is already waiting at the barrier '${barrier.id}' in this process. Give each participant its own name: arrive({ as: … }).`,
        { name: barrier.id, as },
      );
    }
    this.#waiting.add(key);
    try {
      const step = stepOfArrival(barrier.id, options.as);
      if (step !== undefined && barrier.config.strategy === 'hierarchical')
        this.#store.warn?.(
          "An arrival within a step goes straight to the validators, so 'strategy' does not apply to it.",
        );
      const waiter = new BarrierWaiter({
        store: this.#store,
        group: this.#group,
        barrier,
        zone: barrier.config.strategy === 'hierarchical' && step === undefined ? this.#relay?.participant : undefined,
        as,
        step,
        nextAttempt: (above) => this.#nextAttempt(above),
        stopping: this.#stopping.signal,
      });
      return passageOf(barrier, await waiter.run(this.#store.client.timeoutOf(options.timeoutMs), options.signal));
    } finally {
      this.#waiting.delete(key);
    }
  }

  #nameFor(barrier: BarrierView, as: string | undefined): string {
    const { self } = this.#store;
    const { who } = barrier.config;
    if (as === undefined) {
      if (who.kind !== 'list') return self;
      const [own, another] = barrier.own(self);
      if (own !== undefined && another === undefined) return own;
      const why = own === undefined ? 'none of its participants lives' : 'several of its participants live';
      throw invalidName(barrier, `${why} on this node`);
    }
    if (!v.is(nameSchema, as)) throw invalidName(barrier, 'a name has 1 to 256 characters');
    const location = who.kind === 'list' ? this.#store.locate(as)?.node : undefined;
    if (location === undefined || location === self) return as;
    throw new QuorateError(
      'NOT_PERMITTED',
      `'${as}' lives on ${this.#store.nameOf(location)}, so it cannot arrive at the barrier '${barrier.id}' from here. Arrive where it lives.`,
      { id: barrier.id, agent: as, node: location, reason: 'lives-elsewhere' },
    );
  }

  /**
   * Returns an increasing attempt number. The wall clock keeps it increasing across restarts. If the clock was set
   * back, the validators reply with the number to exceed.
   */
  #nextAttempt(above: number): number {
    this.#attempt = Math.max(this.#attempt + 1, above + 1, Math.floor(this.#store.clock.wallNow()));
    return this.#attempt;
  }

  async #reportLost(barrier: BarrierView, agent: string): Promise<void> {
    if (barrier.config.who.kind !== 'list' || !barrier.config.who.agents.includes(agent)) {
      throw new QuorateError(
        'INVALID_ARGUMENT',
        `'${agent}' is not a named participant of the barrier '${barrier.id}', so it cannot be reported lost. Name its participants.`,
        { name: barrier.id, agent },
      );
    }
    const status = await this.#status(barrier, {});
    const at = { ...barrier.at, generation: status.generation };
    await this.#group.report(at, [agent]);
  }

  async #status(barrier: BarrierView, call: OrderingOptions): Promise<BarrierStatus> {
    checkCall('status', orderingArguments, call);
    let found = await this.#group.status(barrier.id, call);
    if (found === undefined || found.epoch !== barrier.at.epoch) {
      await barrier.reopen(call);
      found = await this.#group.status(barrier.id, call);
    }
    if (found === undefined) {
      throw new QuorateError('NOT_FOUND', `The barrier '${barrier.id}' is gone. Create it again.`, { id: barrier.id });
    }
    barrier.begin(found.generation);
    const { epoch: _, firstArrivalAt, deadlineAt, last, ...rest } = found;
    return {
      id: barrier.id,
      ...rest,
      firstArrivalAt: firstArrivalAt ?? undefined,
      deadlineAt: deadlineAt ?? undefined,
      last: last === null ? undefined : withoutToken(last),
    };
  }
}

function withoutToken({ token: _, ...rest }: Outcome): NonNullable<BarrierStatus['last']> {
  return rest;
}

const whyBroken: Readonly<Record<Outcome['reason'], string>> = {
  '': 'it opened',
  lost: 'a participant is lost',
  deadline: 'its deadline passed',
  'below-minimum': 'too many participants are lost',
};

export function passageOf(barrier: { readonly id: string }, outcome: Outcome): BarrierPassage {
  const { generation, opened, reason, arrived, missing, missingUnnamed, token } = outcome;
  if (opened) return { generation, arrived, missing, missingUnnamed, token };
  const names = missing.slice(0, 8).join(', ') + (missing.length > 8 ? ', …' : '');
  const absent = missing.length === 0 ? `${missingUnnamed} are missing` : `missing: ${names}`;
  throw new QuorateError(
    'BARRIER_BROKEN',
    `Generation ${generation} of the barrier '${barrier.id}' is broken: ${whyBroken[reason]} (${absent}). All participants that waited get this error; the next arrive belongs to the next generation.`,
    { name: barrier.id, generation, reason, arrived, missing, missingUnnamed },
  );
}

const invalidName = (barrier: BarrierView, why: string): QuorateError =>
  new QuorateError(
    'INVALID_ARGUMENT',
    `It is not clear which participant is arriving at the barrier '${barrier.id}': ${why}. Call arrive({ as: … }).`,
    { name: barrier.id },
  );
