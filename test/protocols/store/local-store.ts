/**
 * What handles are made with, over one machine in this process: for one node (`LocalOrdering`), or for several that share the order
 * and whose connections fail when a test says so. Time stands still until a test moves it.
 */

import { createHash } from 'node:crypto';
import { type ErrorCode, QuorateError } from '../../../src/base/errors.ts';
import { createIdentity, type Identity } from '../../../src/base/identity/identity.ts';
import type { NodeId } from '../../../src/base/identity/node-id.ts';
import { type Clock, seededRng, type Timer } from '../../../src/base/runtime/clock.ts';
import { Emitter } from '../../../src/base/runtime/emitter.ts';
import { MapReducer } from '../../../src/protocols/coordination/primitives/atoms/map-reducer.ts';
import { statementBytes } from '../../../src/protocols/store/certificates/certificate.ts';
import { CommandClient } from '../../../src/protocols/store/client/client.ts';
import { LocalOrdering } from '../../../src/protocols/store/client/local-ordering.ts';
import type { Ordering, Topics } from '../../../src/protocols/store/client/ordering.ts';
import { Sessions } from '../../../src/protocols/store/client/session.ts';
import { Suspects } from '../../../src/protocols/store/client/suspects.ts';
import type { MachineStorage, Reducers } from '../../../src/protocols/store/machine/machine.ts';
import { CoordinationMachine, tickCommand } from '../../../src/protocols/store/machine/machine.ts';
import type { Store } from '../../../src/protocols/store/store.ts';
import { LocalValues } from '../../../src/protocols/store/values/local-values.ts';

export class ManualClock implements Clock {
  #now = 5_000;
  #wall = 1_700_000_000_000;
  #timers: { readonly at: number; readonly fire: () => void }[] = [];

  /** How many timers are set. */
  get pending(): number {
    return this.#timers.length;
  }

  now(): number {
    return this.#now;
  }

  wallNow(): number {
    return this.#wall;
  }

  after(delayMs: number, fire: () => void): Timer {
    const timer = { at: this.#now + Math.max(0, delayMs), fire };
    this.#timers.push(timer);
    const cancel = (): void => {
      this.#timers = this.#timers.filter((other) => other !== timer);
    };
    return { cancel };
  }

  /** Time passes while this process stands still: timers that are due fire only with the next `advance`. */
  sleep(ms: number): void {
    this.#now += ms;
    this.#wall += ms;
  }

  /** Time passes, and what is due happens. Lets promises settle after each timer. */
  async advance(ms: number): Promise<void> {
    const end = this.#now + ms;
    for (;;) {
      await settle();
      const [next] = this.#timers.filter(({ at }) => at <= end).sort((a, b) => a.at - b.at);
      if (next === undefined) break;
      this.#timers = this.#timers.filter((other) => other !== next);
      this.sleep(Math.max(0, next.at - this.#now));
      next.fire();
    }
    this.sleep(end - this.#now);
  }

  /** Someone sets the wall clock. */
  jumpWall(ms: number): void {
    this.#wall += ms;
  }

  get timers(): number {
    return this.#timers.length;
  }
}

/** Lets everything run that waits for no timer. */
export const settle = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

export const rethrow = (error: unknown): never => {
  throw error;
};

/** Two lives of one node draw different numbers. */
let seeds = 0;

export interface TestStore extends Store {
  readonly ordering: Ordering;
}

export function toolsOver(ordering: Ordering, identity: Identity, clock: Clock, zone = 'test'): TestStore {
  const common = { clock, rng: seededRng(++seeds), timeoutMs: 5_000 };
  const client = new CommandClient({ ...common, ordering });
  return {
    ...common,
    ordering,
    home: '',
    self: identity.id,
    epoch: seeds,
    zone,
    client,
    sessions: new Sessions({ ...common, client, onError: rethrow }),
    suspects: new Suspects(clock),
    locate: () => undefined,
    nameOf: String,
    sign: (bytes) => identity.sign(bytes),
    secretWith: identity.secretWith,
    onError: rethrow,
  };
}

export interface LocalNode {
  readonly store: TestStore;
  readonly ordering: LocalOrdering;
  readonly machine: CoordinationMachine;
  readonly clock: ManualClock;
}

/** One node by itself. */
export function localNode(reducers: Reducers, clock = new ManualClock()): LocalNode {
  const identity = createIdentity();
  const machine = new CoordinationMachine(reducers);
  const ordering = new LocalOrdering({ identity, machine, clock, onListenerError: rethrow });
  return { store: toolsOver(ordering, identity, clock), ordering, machine, clock };
}

/** How the next submit goes wrong. `before`: it has not run. `after`: it has run and nobody hears. `later`: it runs at `runLate`. */
export type Fault = 'before' | 'after' | 'later';

/** Several nodes that share one machine. */
export class SharedOrder {
  readonly clock: ManualClock;
  readonly machine: CoordinationMachine;
  readonly #subscriptions = new Map<NodeId, Topics>();
  readonly #topics = new Set<string>();
  readonly #faults = new Map<NodeId, Fault[]>();
  readonly #deaf = new Set<NodeId>();
  #late: (() => void)[] = [];
  #seq = 0;
  #time = 0;
  #values: LocalValues | undefined;

  constructor(reducers: Reducers, clock = new ManualClock(), maxBytes?: number, storage?: MachineStorage) {
    this.clock = clock;
    this.machine = new CoordinationMachine(reducers, maxBytes, storage);
  }

  node(identity: Identity = createIdentity()): TestStore {
    const subscriptions: Topics = new Emitter(rethrow);
    this.#subscriptions.set(identity.id, subscriptions);
    this.#values ??= new LocalValues({
      self: identity.id,
      values: this.machine.values,
      clock: this.clock,
      onError: rethrow,
    });
    const ordering: Ordering = {
      values: this.#values,
      submit: async (command) => {
        await undefined;
        const fault = this.#faults.get(identity.id)?.shift();
        if (fault === 'before') throw failure('NO_QUORUM');
        if (fault === 'later') this.#late.push(() => void this.apply(command, identity.id));
        if (fault === 'after') this.apply(command, identity.id);
        if (fault !== undefined) throw failure('UNKNOWN_OUTCOME');
        return this.apply(command, identity.id);
      },
      query: async (query) => {
        await undefined;
        if (this.#faults.get(identity.id)?.[0] === 'before') throw failure('NO_QUORUM');
        return this.machine.query(query);
      },
      subscribe: (topic, subscriber) => {
        this.#topics.add(topic);
        return subscriptions.on(topic, subscriber);
      },
      trust: () => ({ local: identity.id }),
      certify: async (query) => {
        const statement = this.machine.settled(query);
        if (statement === undefined) throw failure('NOT_SETTLED');
        const group = new Uint8Array(createHash('sha256').update('test').digest());
        const signature = identity.sign(statementBytes(group, 0, query, statement));
        const signatures = [{ validator: identity.id, signature }];
        return { group, epoch: 0, query, statement, signatures, succession: [] };
      },
    };
    return toolsOver(ordering, identity, this.clock);
  }

  apply(command: Uint8Array, client: NodeId): Uint8Array {
    this.#time = Math.max(this.#time, Math.floor(this.clock.wallNow()));
    this.#seq += 1;
    const validators = [...this.#subscriptions.keys()].slice(0, 1);
    const answer = this.machine.apply(command, { seq: this.#seq, time: this.#time, client, validators });
    for (const event of this.machine.takeEvents()) {
      for (const [node, subscriptions] of this.#subscriptions) {
        if (!this.#deaf.has(node)) subscriptions.emit(event.topic, event.payload);
      }
    }
    return answer;
  }

  /** What validators do when a deadline is due. */
  tick(): void {
    const [node] = this.#subscriptions.keys();
    this.apply(tickCommand, node as NodeId);
  }

  /** The next submits of this node fail so. */
  fail(node: NodeId, ...faults: Fault[]): void {
    this.#faults.set(node, [...(this.#faults.get(node) ?? []), ...faults]);
  }

  heal(node: NodeId): void {
    this.#faults.delete(node);
  }

  /** Runs what was given the fault `later`. */
  runLate(): void {
    for (const run of this.#late.splice(0)) run();
  }

  /** This node hears no events, and does not know. */
  deafen(node: NodeId): void {
    this.#deaf.add(node);
  }

  /** It hears again; knowing that it missed something only when told so. */
  undeafen(node: NodeId, { gap }: { readonly gap: boolean }): void {
    this.#deaf.delete(node);
    if (gap) for (const topic of this.#topics) this.#subscriptions.get(node)?.emit(topic, undefined);
  }
}

const failure = (code: ErrorCode): QuorateError => new QuorateError(code, `${code}, as the test asked.`);

/** Adds a reducer on rows, because a machine without any is in format 5. */
export const withRows = (...reducers: Reducers): Reducers => [...reducers, new MapReducer()];
