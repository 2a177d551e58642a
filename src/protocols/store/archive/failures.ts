/** Remembers why work on the archive fails, and logs the beginning and the end of an outage once. */
import { messageOf, QuorateError } from '../../../base/errors.ts';
import type { ArchiveStores } from './archive.ts';

type Work = 'writing' | 'leasing' | 'deleting';

export interface FailureParts {
  readonly stores: ArchiveStores;
  readonly signal: AbortSignal;
  /** A sentence that says what an outage means for the mesh. */
  readonly consequence: string;
  readonly report: (level: 'warn' | 'error', message: string) => void;
  readonly onError: (error: unknown, where: string) => void;
}

export class Failures {
  readonly #parts: FailureParts;
  readonly #messages = new Map<Work, string>();

  constructor(parts: FailureParts) {
    this.#parts = parts;
  }

  has(what: Work): boolean {
    return this.#messages.has(what);
  }

  get worst(): string | undefined {
    return this.#messages.get('writing') ?? this.#messages.get('leasing') ?? this.#messages.get('deleting');
  }

  /** Returns undefined if the work fails. The failure stands until the same work succeeds. */
  async attempt<T>(what: Work, work: () => Promise<T>): Promise<T | undefined> {
    const { report, stores, signal, onError, consequence } = this.#parts;
    const { location } = stores.root;
    const messages = this.#messages;
    try {
      const result = await work();
      if (messages.delete(what) && messages.size === 0) report('warn', `The archive ${location} works again.`);
      return result;
    } catch (error) {
      if (signal.aborted) return undefined;
      const message = messageOf(error);
      if (!(error instanceof QuorateError) && message !== messages.get(what)) onError(error, 'archiving');
      else if (messages.size === 0) report('error', `${message} ${consequence}`);
      messages.set(what, message);
      return undefined;
    }
  }
}
