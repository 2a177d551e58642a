/** The barrier reducer: `core.ts` on the rows of `row-barrier.ts`. */

import * as v from 'valibot';
import { type NodeId, noNode } from '../../../../base/identity/node-id.ts';
import type { Value } from '../../../../base/value.ts';
import type {
  Answer,
  QuotaClass,
  RowCommandContext,
  RowContext,
  RowDeadline,
  RowReader,
  RowReducer,
} from '../../../store/declare.ts';
import { dateAt, done, since, table } from '../../../store/declare.ts';
import { type NamedQuery, type Naming, namedQuery, pageOfNamed } from '../named.ts';
import { primitiveRules } from '../rules.ts';
import { speaksFor } from '../voices.ts';
import {
  type AnyCommand,
  type BarrierCommand,
  type BarrierQuery,
  commandSchema,
  type Outcome,
  querySchema,
  type RunCommand,
  tagOf,
  watchedPerPage,
  watchedTopic,
} from './commands.ts';
import { nameSchema } from './config.ts';
import {
  answerQuery,
  BarrierCore,
  type CommandOf,
  finalResult,
  sameConfig,
  type Timer,
  type VerifySignature,
} from './core.ts';
import { type Arrival, newHeader } from './generations.ts';
import { refused } from './refusals.ts';
import { RowBarrier } from './row-barrier.ts';
import { continueSweep } from './row-map.ts';
import { earlierPassage, noteStep } from './steps.ts';

export type { VerifySignature } from './core.ts';

/** The runs that wait in the present generation, with the names under which they have arrived. */
const runs = table<[epoch: number, run: number, call: number], string>('barrier.run');
/** The barriers whose present generation may be waiting for a deleted agent. The validators look for such agents. */
const watched = table<[id: string]>('barrier.watched');

const watchedQuery = v.strictObject({ kind: since(9, v.literal('barrier.watched')), after: v.optional(nameSchema) });
const onLostQuery = v.strictObject({ kind: since(10, v.literal('barrier.onLost')), id: nameSchema });
const namesQuery = namedQuery('barrier.named');
const rowQueries = v.variant('kind', [...querySchema.options, watchedQuery, onLostQuery, namesQuery]);
type RowQuery = BarrierQuery | v.InferOutput<typeof watchedQuery | typeof onLostQuery | typeof namesQuery>;

export class BarrierReducer implements RowReducer<AnyCommand, RowQuery> {
  readonly name = 'barrier';
  readonly commands = commandSchema;
  readonly queries = rowQueries;
  readonly verify: VerifySignature;

  constructor(verify: VerifySignature) {
    this.verify = verify;
  }

  quotaClassOf({ kind }: AnyCommand): QuotaClass {
    if (kind === 'barrier.open') return 'new';
    // These add at most a report for each named participant.
    return kind === 'barrier.renew' || kind === 'barrier.report' ? 'end' : 'open';
  }

  apply(command: AnyCommand, context: RowCommandContext): Answer {
    const core = new CoreOnRows(this.verify, context);
    const isOfRun = command.kind === 'barrier.hold' || command.kind === 'barrier.free';
    const answer = isOfRun ? core.applyForRun(command, context) : core.apply(command, context.client);
    if (!answer.ok) return answer;
    core.barrier?.save();
    // A node opens the barrier before it arrives, also when others wait there. That adds only missing locations.
    if (command.kind === 'barrier.open' && !core.hasCreated) context.waiveQuota();
    return answer;
  }

  query(query: RowQuery, rows: RowReader): Answer {
    if (query.kind === 'barrier.onLost') return done(RowBarrier.load(rows, query.id)?.header.onLost);
    if (query.kind === 'barrier.named') return done(pageOfNamed(query, participantsIn(rows, query)));
    if (query.kind === 'barrier.watched') {
      const page = rows.range(watched, [], { after: query.after === undefined ? undefined : [query.after] });
      return done(Array.from(page.take(watchedPerPage), ([[id]]) => id));
    }
    return answerQuery(
      query,
      (id) => RowBarrier.load(rows, id),
      (time) => dateAt(rows, time),
    );
  }

  settled(query: RowQuery, rows: RowReader): Value | undefined {
    if (query.kind === 'barrier.watched' || query.kind === 'barrier.onLost' || query.kind === 'barrier.named')
      return undefined;
    return finalResult(query, (id) => RowBarrier.load(rows, id));
  }

  expire({ key }: RowDeadline, context: RowContext): void {
    if (continueSweep(key as string, context)) return;
    const core = new CoreOnRows(this.verify, context);
    core.expire(key as string);
    core.barrier?.save();
  }
}

/** Yields the participants of each barrier at which somebody waits. */
function* participantsIn(rows: RowReader, { after }: NamedQuery): Naming {
  for (const [[id]] of rows.range(watched, [], { after: after && [after[0]] })) {
    const who = RowBarrier.load(rows, id)?.config().who;
    yield [[id, 0, 0], who?.kind === 'list' ? who.agents : []];
  }
}

class CoreOnRows extends BarrierCore<RowBarrier> {
  protected readonly context: RowContext & Partial<RowCommandContext>;
  protected readonly isFull = false;
  /** The one barrier that a command or deadline concerns. */
  barrier: RowBarrier | undefined;
  hasCreated = false;

  constructor(verify: VerifySignature, context: RowContext) {
    super(verify);
    this.context = context;
  }

  override apply(command: BarrierCommand, client: NodeId): Answer {
    if (command.kind !== 'barrier.arrive' || command.step === undefined) return super.apply(command, client);
    const found = this.find(command.at.id);
    const outcome = found?.epoch === command.at.epoch ? earlierPassage(found, command) : undefined;
    if (outcome !== undefined) return done({ state: 'over', outcome });
    const answer = super.apply(command, client);
    if (answer.ok) noteStep(this.barrier as RowBarrier, command, client);
    return answer;
  }

  applyForRun(command: RunCommand, context: RowCommandContext): Answer {
    const { claimant, client, rows, nextToken } = context;
    if (claimant === undefined) return refused('NOT_PERMITTED');
    if (command.kind === 'barrier.free') {
      const barrier = this.find(command.id);
      const as = barrier && rows.get(runs, [barrier.epoch, ...claimant.call]);
      if (barrier === undefined || as === undefined) return done();
      rows.delete(runs, [barrier.epoch, ...claimant.call]);
      const arrival = command.isLost && barrier.arrivalOf(noNode, as);
      // A loss matters only to those who wait.
      if (arrival && barrier.arrivals.size > 1) barrier.lose(arrival);
      else barrier.withdraw(noNode, as, nextToken(), false);
      this.endOrSchedule(barrier);
      return done();
    }
    const { id, terms, nonce, as, zone } = command;
    const former = this.find(id);
    // The team of the next round may differ, as when a search has found one more member.
    if (former?.arrivals.size === 0 && !sameConfig(former.config(), terms)) {
      this.schedule(former, 'f', undefined);
      this.remove(former);
    }
    const opened = this.apply({ kind: 'barrier.open', id, terms, nonce }, client);
    const { barrier } = this;
    if (!opened.ok || barrier === undefined) return opened;
    const isLocatedHere = (barrier.locations.get(as) ?? tagOf(client)) === tagOf(client);
    if (!(context.voiceOf(as) === undefined ? isLocatedHere : speaksFor(context, as, undefined)))
      return refused('NOT_PERMITTED', { id, agent: as, reason: 'lives-elsewhere' });
    if (barrier.arrivalOf(noNode, as) !== undefined)
      return refused('NOT_PERMITTED', { id, agent: as, reason: 'name-in-use' });
    const refusal = this.#admitAndWatch(barrier, { node: noNode, as, zone, attempt: nextToken() });
    if (refusal !== undefined) return refusal;
    rows.put(runs, [barrier.epoch, ...claimant.call], as, barrier.payer);
    this.endOrSchedule(barrier);
    return done();
  }

  protected override admit(barrier: RowBarrier, arrival: Omit<Arrival, 'until'>): Answer | undefined {
    const { node, as: agent } = arrival;
    if (this.context.voiceOf?.(agent)?.hosts?.includes(node) !== false) return this.#admitAndWatch(barrier, arrival);
    return refused('NOT_PERMITTED', { id: barrier.header.id, agent, reason: 'lives-elsewhere' });
  }

  protected override isBrokenByDeletion({ header, reported, lapsed }: RowBarrier, deleted: readonly string[]): boolean {
    if (header.onLost !== 'wait' || !this.context.follows(primitiveRules.deletionsBreak)) return false;
    return deleted.some((agent) => reported.has(agent) || lapsed.has(agent));
  }

  #admitAndWatch(barrier: RowBarrier, arrival: Omit<Arrival, 'until'>): Answer | undefined {
    const { rows, follows, emit } = this.context;
    const { id, onLost } = barrier.header;
    const isFirst = barrier.arrivals.size === 0;
    const refusal = super.admit(barrier, arrival);
    const isWatchable = onLost === 'wait' ? follows(primitiveRules.patientBarriers) : follows(primitiveRules.gone);
    if (refusal !== undefined || !isFirst || !isWatchable) return refusal;
    const { who } = barrier.config();
    if (who.kind === 'list' && who.agents.some((agent) => agent.includes('/'))) {
      rows.put(watched, [id], true, barrier.payer);
      emit(watchedTopic, id);
    }
    return undefined;
  }

  protected override end(barrier: RowBarrier, reason: Outcome['reason']): Outcome {
    const { rows, answer } = this.context;
    const outcome = super.end(barrier, reason);
    for (const [key] of rows.range(runs, [barrier.epoch])) {
      rows.delete(runs, key);
      answer([key[1], key[2]], outcome);
    }
    return outcome;
  }

  protected find(id: string): RowBarrier | undefined {
    this.barrier = RowBarrier.load(this.context.rows, id, this.context);
    return this.barrier;
  }

  protected create({ id, terms: config, nonce }: CommandOf<'barrier.open'>, epoch: number, client: NodeId): RowBarrier {
    this.hasCreated = true;
    this.barrier = RowBarrier.create(newHeader(id, config, epoch, nonce), config, client, this.context);
    return this.barrier;
  }

  protected remove(barrier: RowBarrier): void {
    barrier.remove();
    this.barrier = undefined;
  }

  protected schedule(barrier: RowBarrier, timer: Timer, at: number | undefined): void {
    const { rows } = this.context;
    const { id } = barrier.header;
    barrier.setTimer(timer, at);
    if (timer === 'f' && barrier.arrivals.size === 0 && rows.has(watched, [id])) rows.delete(watched, [id]);
  }

  protected override noteLocations(
    barrier: RowBarrier,
    agents: readonly string[],
    locations: readonly string[],
    by: NodeId,
  ): number {
    this.context.worked(agents.length); // The machine charges only for the rows that are written.
    return super.noteLocations(barrier, agents, locations, by);
  }
}
