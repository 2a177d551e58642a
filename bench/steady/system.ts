/** What a system provides for `bench/steady.ts`. */
import type { ChildProcess } from 'node:child_process';
import type { Place } from '../peers/place.ts';
import type { Method } from './account.ts';

/** A system, and how it is run. */
export interface Setup {
  /** `base` is the other checkout of Quorate. */
  readonly system: 'quorate' | 'base' | 'restate';
  /** The folder that has Quorate's `dist`. */
  readonly checkout: string;
  /** Validators, or Restate's nodes. */
  readonly validators: number;
  readonly eager?: boolean;
  readonly keepMs?: number;
}

export interface Servers {
  readonly processes: readonly ChildProcess[];
  /** What the application needs to join them. */
  readonly address: string;
}

export interface System {
  /** Starts the servers that the application needs, with their data in `folder`. */
  serve(setup: Setup, place: Place, folder: string): Promise<Servers>;
  /** Makes this process the application, which runs the code of the agents. */
  host(setup: Setup, address: string): Promise<Application>;
  /** Makes this process a client of the application. */
  connect(setup: Setup, clientAddress: string): Promise<Call>;
}

/** Resolves with the method's result, once its change is stored. */
export type Call = (key: string, method: Method, input?: unknown, idempotencyKey?: string) => Promise<number>;

export interface Application {
  readonly call: Call;
  readonly clientAddress: string;
  /** Throws unless the store still has all of its `count` finished actions. */
  checkHistory(count: number): Promise<void>;
  /** Drops an agent's state from the application's memory. Restate keeps none there. */
  sleep?(key: string): Promise<void>;
  storedBytes?(): Promise<number>;
}
