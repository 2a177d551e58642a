/** What a system provides for `bench/replicas.ts`. */
import type { ChildProcess } from 'node:child_process';
import type { Place } from '../peers/place.ts';
import type { Kind, Method } from './jobs.ts';
import type { Disk, Wire } from './model.ts';

export const zones = [0, 1, 2] as const;

export interface Setup {
  /** `base` is the other commit of Quorate. */
  readonly system: 'quorate' | 'base' | 'restate';
  /** The folder that has Quorate's `dist`. */
  readonly checkout: string;
}

/** Where one system runs. */
export interface Ground {
  readonly place: Place;
  readonly folder: string;
  readonly disk: Disk;
  readonly wire: Wire;
}

export interface Servers {
  readonly processes: readonly ChildProcess[];
  /** What the application of each zone needs to start. */
  readonly addresses: readonly string[];
}

export interface System {
  /** Starts the servers that the applications need. */
  serve(setup: Setup, ground: Ground): Promise<Servers>;
  /** Makes this process the application of a zone, which runs the code of the agents. */
  host(setup: Setup, address: string): Promise<Application>;
  /** Makes this process a client of a zone. */
  connect(setup: Setup, clientAddress: string): Promise<Call>;
}

/** Resolves with the agent's new number, once that is stored. */
export type Call = (kind: Kind, key: string, method: Method) => Promise<number>;

export interface Application {
  readonly call: Call;
  readonly clientAddress: string;
}
