/** A client that can only read the agreed state: that of a live group, of another process's node, or of a backup. */

import { ignorePromise } from '../../../base/catching.ts';
import { referenceIn } from '../../../base/encoding/value-reference.ts';
import { QuorateError } from '../../../base/errors.ts';
import type { Clock } from '../../../base/runtime/clock.ts';
import { OwnContext } from '../../../base/runtime/own-context.ts';
import type { Runtime } from '../../../base/runtime/runtime.ts';
import { untilAborted } from '../../../base/runtime/waiting.ts';
import type { Answer } from '../machine/context.ts';
import type { Rule } from '../machine/formats.ts';
import type { OrderingOptions } from '../options.ts';
import { isReleased } from './answers.ts';
import { CommandClient } from './client.ts';
import type { Ordering, Sent } from './ordering.ts';

/** The part of a `CommandClient` that reads. */
export interface StateReader {
  /** The clock of the mesh that is read, if it is in this process. That of a simulated mesh runs ahead of any other. */
  readonly clock?: Clock | undefined;
  /** The home whose state it reads. Default: that of the store which it replaces. */
  readonly home?: string | undefined;
  query(query: Sent): Promise<Answer>;
  load(stored: Uint8Array): Promise<Uint8Array>;
}

function refuse(): never {
  throw new QuorateError('NOT_PERMITTED', 'A dry run only reads the agreed state.');
}

const nowhere = { submit: refuse, query: refuse, subscribe: refuse, certify: refuse } as unknown as Ordering;
const timeoutMs = 10_000;

export class ReadingClient extends CommandClient {
  /** How many reads are under way. */
  reads = 0;
  readonly #reader: StateReader;
  readonly #failure = Promise.withResolvers<never>();
  /** The reader serves other callers too, so the context of this client's callers must not reach it. */
  readonly #context = new OwnContext();

  constructor(reader: StateReader, { clock, rng }: Pick<Runtime, 'clock' | 'rng'>) {
    super({ ordering: nowhere, clock, rng, timeoutMs });
    this.#reader = reader;
    ignorePromise(this.failed);
  }

  /** Rejects with the error of the first read that fails, for callers whose code would retry it for ever. */
  get failed(): Promise<never> {
    return this.#failure.promise;
  }

  override query(query: Sent, options?: OrderingOptions): Promise<Answer> {
    return this.#read(() => this.#reader.query(query), options);
  }

  override async supports(rule: Rule, options?: OrderingOptions): Promise<boolean> {
    return (await this.query({ kind: 'storage.ready', format: rule }, options)).ok;
  }

  override load(stored: Uint8Array, options?: OrderingOptions): Promise<Uint8Array> {
    return referenceIn(stored) === undefined
      ? Promise.resolve(stored)
      : this.#read(() => this.#reader.load(stored), options);
  }

  async #read<T>(read: () => Promise<T>, options: OrderingOptions | undefined): Promise<T> {
    this.reads += 1;
    try {
      return await untilAborted(this.#context.run(read, undefined), options?.signal);
    } catch (error) {
      if (!isReleased(error) && options?.signal?.aborted !== true) this.#failure.reject(error);
      throw error;
    } finally {
      this.reads -= 1;
    }
  }
}
