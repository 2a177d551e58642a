/** The barrier reducer: the rules of `rules.ts` on the rows of `row-barrier.ts`. */
import type { NodeId } from '../../../../base/identity/node-id.ts';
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
import { type BarrierCommand, type BarrierQuery, commandSchema, querySchema } from './commands.ts';
import { newHeader } from './generations.ts';
import { RowBarrier } from './row-barrier.ts';
import { continueSweep } from './row-map.ts';
import { answerQuery, BarrierRules, type CommandOf, finalResult, type Timer, type VerifySignature } from './rules.ts';

export type { VerifySignature } from './rules.ts';

export class BarrierReducer implements RowReducer<BarrierCommand, BarrierQuery> {
  readonly name = 'barrier';
  readonly commands = commandSchema;
  readonly queries = querySchema;
  readonly verify: VerifySignature;

  constructor(verify: VerifySignature) {
    this.verify = verify;
  }

  quotaClassOf({ kind }: BarrierCommand): QuotaClass {
    if (kind === 'barrier.open') return 'new';
    // These add at most a report for each named participant.
    return kind === 'barrier.renew' || kind === 'barrier.report' ? 'end' : 'open';
  }

  apply(command: BarrierCommand, context: RowCommandContext): Answer {
    const rules = new RulesOnRows(this.verify, context);
    const answer = rules.apply(command, context.client);
    if (!answer.ok) return answer;
    rules.barrier?.save();
    // A node opens the barrier before it arrives, also when others wait there. That adds only missing locations.
    if (command.kind === 'barrier.open' && !rules.hasCreated) context.waiveQuota();
    return answer;
  }

  query(query: BarrierQuery, rows: RowReader): Answer {
    return answerQuery(query, (id) => RowBarrier.load(rows, id));
  }

  settled(query: BarrierQuery, rows: RowReader): Value | undefined {
    return finalResult(query, (id) => RowBarrier.load(rows, id));
  }

  expire({ key }: RowDeadline, context: RowContext): void {
    if (continueSweep(key as string, context)) return;
    const rules = new RulesOnRows(this.verify, context);
    rules.expire(key as string);
    rules.barrier?.save();
  }
}

class RulesOnRows extends BarrierRules<RowBarrier> {
  protected readonly context: RowContext;
  protected readonly isFull = false;
  /** The one barrier that a command or deadline concerns. */
  barrier: RowBarrier | undefined;
  hasCreated = false;

  constructor(verify: VerifySignature, context: RowContext) {
    super(verify);
    this.context = context;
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
    barrier.setTimer(timer, at);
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
