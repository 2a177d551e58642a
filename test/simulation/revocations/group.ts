/** The real reducers of a ledger behind a network that delays answers, loses events, and has a replica that lags. */
import { decodePayload, encodePayload, encodeValue } from '../../../src/base/encoding/codec.ts';
import { QuorateError } from '../../../src/base/errors.ts';
import { createIdentity } from '../../../src/base/identity/identity.ts';
import { type Clock, pause, type Rng } from '../../../src/base/runtime/clock.ts';
import type { Entry } from '../../../src/node/access/ledger/entries.ts';
import { accessMap, topicOf } from '../../../src/protocols/coordination/primitives/atoms/map-reducer.ts';
import { atomsOver } from '../../../src/protocols/coordination/primitives/atoms/ordered-atoms.ts';
import { CommandClient } from '../../../src/protocols/store/client/client.ts';
import type { Ordering, Subscriber } from '../../../src/protocols/store/client/ordering.ts';
import { CoordinationMachine } from '../../../src/protocols/store/machine/machine.ts';
import type { Store } from '../../../src/protocols/store/store.ts';
import { LedgerReducer } from '../../../src/work/endings/ledger-reducer.ts';
import { MeshMaps } from '../../../src/work/endings/mesh-maps.ts';
import type { Home } from '../../../src/work/homes/homes.ts';

const { id } = createIdentity(new Uint8Array(32));
type Step = (machine: CoordinationMachine) => unknown;

export class Group {
  readonly home: Home;
  /** How many queries of each kind have come. */
  readonly asked: Record<string, number> = {};
  lostShare = 0;
  isCut = false;
  readonly #clock: Clock;
  readonly #rng: Rng;
  readonly #subscribers = new Set<Subscriber>();
  readonly #log: Step[] = [];
  #machine: CoordinationMachine;
  #replica: { readonly machine: CoordinationMachine; applied: number };
  #lastEventAt = 0;

  constructor(clock: Clock, rng: Rng) {
    this.#clock = clock;
    this.#rng = rng;
    this.#machine = this.#replayed();
    this.#replica = { machine: this.#replayed(), applied: 0 };
    const ordering: Partial<Ordering> = {
      submit: (command) => this.#travel(() => this.#apply(command)),
      query: (query, options) => this.#travel(() => this.#answer(query, options?.consistency === 'local')),
      subscribe: (_, subscriber) => {
        this.#subscribers.add(subscriber);
        return () => this.#subscribers.delete(subscriber);
      },
    };
    const group = { currentClient: this, requireWritable: () => Promise.resolve() };
    const client = new CommandClient({ ordering: ordering as Ordering, clock, rng, timeoutMs: 5_000, group });
    this.home = { store: { client }, coordination: atomsOver({ client } as Store) } as Home;
  }

  /** Writes or deletes an entry at once, as another node would. */
  write(key: string, entry: Entry | undefined): void {
    const change = entry === undefined ? { kind: 'map.delete' } : { kind: 'map.set', value: encodeValue(entry) };
    this.#apply(encodePayload({ ...change, name: accessMap, key }, 1_000));
  }

  read(key: string): Entry | undefined {
    const answer = this.#machine.query(encodePayload({ kind: 'map.get', name: accessMap, key }, 1_000));
    const [row] = decoded<[[Uint8Array]?]>(answer);
    return row && decoded<Entry>(row[0]);
  }

  /** Loses the last commands, as the restore of a backup does. */
  restore(lost: number): void {
    const floor = Math.floor(this.#clock.wallNow()) * 1_000;
    this.#log.splice(-lost, lost, (machine) => machine.skipTo(floor));
    this.#machine = this.#replayed();
    this.#replica = { machine: this.#replayed(), applied: this.#log.length };
  }

  #replayed(): CoordinationMachine {
    const reducers = [new MeshMaps(() => undefined), new LedgerReducer()];
    const machine = new CoordinationMachine(reducers);
    for (const step of this.#log) step(machine);
    machine.takeEvents();
    return machine;
  }

  async #travel(answer: () => Uint8Array): Promise<Uint8Array> {
    await pause(this.#clock, 1 + this.#rng.below(20));
    if (this.isCut) throw new QuorateError('NO_QUORUM', 'The validators are cut off.');
    const bytes = answer();
    await pause(this.#clock, this.#rng.below(60));
    return bytes;
  }

  #answer(query: Uint8Array, mayLag: boolean): Uint8Array {
    const { kind } = decoded<{ kind: string }>(query);
    this.asked[kind] = (this.asked[kind] ?? 0) + 1;
    if (!mayLag) return this.#machine.query(query);
    const replica = this.#replica;
    const upTo = this.#log.length - this.#rng.below(2) * 30;
    while (replica.applied < upTo) this.#log[replica.applied++]?.(replica.machine);
    return replica.machine.query(query);
  }

  #apply(command: Uint8Array): Uint8Array {
    const clock = this.#clock;
    const context = { seq: this.#log.length + 1, time: clock.wallNow(), client: id, validators: [id] };
    this.#log.push((machine) => machine.apply(command, context));
    const answer = this.#machine.apply(command, context);
    for (const { topic, payload } of this.#machine.takeEvents()) {
      if (topic !== topicOf(accessMap) || this.isCut || this.#rng.float() < this.lostShare) continue;
      this.#lastEventAt = Math.max(this.#lastEventAt, clock.now() + this.#rng.below(60));
      const sender = this.#machine;
      clock.after(this.#lastEventAt - clock.now(), () => {
        // A restore ends the connections to the former validators.
        if (sender === this.#machine) for (const subscriber of this.#subscribers) subscriber(payload);
      });
    }
    return answer;
  }
}

const decoded = <T>(bytes: Uint8Array): T => (decodePayload(bytes) as { value: unknown }).value as T;
