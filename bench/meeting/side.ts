/** What a process of either system does when the parent asks. */
import { serve } from '../fleet/serve.ts';

export interface Place {
  readonly dataDir: string;
  /** The first holder waits for the second. */
  readonly isFirst: boolean;
  /** The other holder is off. */
  readonly isAlone?: boolean;
  readonly port: number;
  /** The port of the counting proxy in front of this holder, and that of the one in front of the other. */
  readonly ownProxy: number;
  readonly otherProxy: number;
}

export type Holder = {
  ready(): void;
  /** Opens the data directory, and listens or dials. */
  start(place: Place): Promise<void>;
  /** Makes closed documents with the numbers below `count`. Resolves with what the other holder needs to get them. */
  create(count: number): Promise<string>;
  /** Takes that. It comes before the first start. */
  introduce(place: Place, introduction: string): Promise<void>;
  /** Resolves when this holder has compared all its documents with the other's, and has the changes on disk. */
  merge(): Promise<void>;
  /** Sets a key in some documents, and saves them. */
  edit(numbers: readonly number[], key: string): Promise<void>;
  /** Returns the keys of some documents. */
  keysOf(numbers: readonly number[]): Promise<string[][]>;
  /** Returns how many documents this holder has. */
  count(): Promise<number>;
  stop(): Promise<void>;
};

/** A document is a map of about 250 bytes. */
export const fieldsOf = (number: number): Record<string, string | number> => ({
  title: `Survey ${number}`,
  visits: number % 7,
  notes: `The pump at site ${number} runs well, and its filter was changed. `.repeat(3),
});

export function obey(holder: Omit<Holder, 'ready'>): void {
  process.on('disconnect', () => process.exit(0));
  serve({ ...holder, ready: () => undefined });
}
