/** What a system provides for `bench/peers.ts`. */
import type { Place } from './place.ts';

export interface System<Connected = Client> {
  /** Names something that it needs and that this machine lacks. */
  missing(): string | undefined;
  /** Starts its servers, and returns what `connect` needs to reach them. */
  serve(place: Place): Promise<string>;
  connect(address: string): Promise<Connected>;
}

export interface Client extends Counters {
  queue(name: string, concurrency: number): Promise<Queue>;
  /** Runs a workflow whose steps each return 1. Resolves with their sum once the end of the run is stored. */
  run(steps: number): Promise<number>;
  /** The same, but a step goes on before its result is stored. */
  readonly runOptimistic?: Client['run'];
  players?(onLastHit: () => void): Players;
}

export interface Ball {
  readonly partner: string;
  /** How many messages are still to be sent. */
  readonly left: number;
}

/** Objects that send each other durable messages. */
export interface Players {
  /** A player counts the hit in its state, and sends the ball to its partner without waiting. */
  hit(key: string, ball: Ball): Promise<unknown>;
  /** Resolves with a player's count, once its earlier calls are stored. */
  hits(key: string): Promise<number>;
  /** Each player of a chain calls the next, and adds 1 to the result. */
  relay(hops: number): Promise<number>;
}

/** `add` runs one step, if the system has steps. `addPlain` runs none. */
export type CounterMethod = 'add' | 'addPlain';

export interface Counters {
  /** Returns a durable call that adds 1 to the state of a key, and resolves with the stored sum. */
  counters?(method: CounterMethod): (key: string) => Promise<number>;
}

export interface Input {
  readonly n: number;
}

export interface Queue {
  add(inputs: readonly Input[]): Promise<unknown>;
  work(handler: (input: Input) => void): Promise<void>;
  /** Counts the tasks whose end the server has stored. `isLast` says that all have been handled. */
  done(isLast: boolean): Promise<number>;
}
