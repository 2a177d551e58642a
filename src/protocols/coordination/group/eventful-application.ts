/**
 * Adapts the coordination machine to the agreement protocol. Events are buffered by sequence, because a validator
 * sends them only once that sequence is on its disk.
 */
import type { NodeId } from '../../../node-id.ts';
import type { InboundBudget } from '../../../p2p/inbound-budget.ts';
import type { Application, CommandContext } from '../../pbft/application.ts';
import type { CoordinationMachine, MachineEvent } from '../machine/machine.ts';

export class EventfulApplication implements Application {
  readonly machine: CoordinationMachine;
  readonly #budget: Pick<InboundBudget, 'measure'>;
  readonly #events = new Map<number, MachineEvent[]>();
  #replaced = false;

  constructor(machine: CoordinationMachine, budget: Pick<InboundBudget, 'measure'>) {
    this.machine = machine;
    this.#budget = budget;
  }

  apply(command: Uint8Array, context: CommandContext): Uint8Array {
    const result = this.#budget.measure(context.client, () => this.machine.apply(command, context));
    const events = this.machine.takeEvents();
    if (events.length > 0) {
      const kept = this.#events.get(context.seq);
      if (kept === undefined) this.#events.set(context.seq, [...events]);
      else for (const event of events) kept.push(event);
    }
    return result;
  }

  get work(): number {
    return this.machine.work;
  }

  query(query: Uint8Array, asker?: NodeId): Uint8Array {
    if (asker === undefined) return this.machine.query(query);
    return this.#budget.measure(asker, () => this.machine.query(query));
  }

  snapshot(): Uint8Array {
    return this.machine.snapshot();
  }

  restore(snapshot: Uint8Array): void {
    this.machine.restore(snapshot);
    this.#events.clear();
    this.#replaced = true;
  }

  take(seq: number): readonly MachineEvent[] {
    const events = this.#events.get(seq) ?? [];
    this.#events.delete(seq);
    return events;
  }

  /** Returns true once after each replacement of the state, which loses events. */
  wasReplaced(): boolean {
    const replaced = this.#replaced;
    this.#replaced = false;
    return replaced;
  }
}
