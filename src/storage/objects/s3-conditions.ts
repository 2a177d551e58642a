/** Finds out which conditions of a write a server honours, because some ignore them and report success. */
import { ignoring } from '../../base/catching.ts';
import { isUnsupported } from './s3-errors.ts';

export type Header = 'If-None-Match' | 'If-Match';
export type Condition = { readonly IfNoneMatch?: string; readonly IfMatch?: string };

interface Probes {
  /** A value for If-Match that no object has. */
  readonly wrongTag: string;
  tagOf(key: string, signal: AbortSignal): Promise<string | undefined>;
  /** Returns false if the server says that the condition does not hold. */
  write(key: string, condition: Condition, signal: AbortSignal): Promise<boolean>;
}

/** Each trial has its own object, because some servers take one write a second for a key. Listings leave them out. */
const trials: Record<Header, (probes: Probes, signal: AbortSignal) => Promise<boolean>> = {
  async 'If-None-Match'({ write }, signal) {
    const isRefused = async (): Promise<boolean> => !(await write('.probe', { IfNoneMatch: '*' }, signal));
    // The first write may only create the object.
    return (await isRefused()) || isRefused();
  },
  async 'If-Match'({ wrongTag, tagOf, write }, signal) {
    const key = '.probe-match';
    const tag = (await tagOf(key, signal)) ?? (await write(key, {}, signal).then(() => tagOf(key, signal)));
    if (tag === undefined || (await write(key, { IfMatch: wrongTag }, signal))) return false;
    // The server may refuse the right tag only if the trial of another node has changed it.
    return (await write(key, { IfMatch: tag }, signal)) || (await tagOf(key, signal)) !== tag;
  },
};

export class Conditions {
  readonly #probes: Probes;
  /** Holds running and passed trials. Others are repeated, so a server can be mended without a restart. */
  readonly #trials = new Map<Header, Promise<boolean>>();
  #first: Promise<unknown> | undefined;
  #running = new AbortController();

  constructor(probes: Probes) {
    this.#probes = probes;
  }

  /** The first call tries both conditions. It fails only if its own trial does. */
  async isHonoured(header: Header): Promise<boolean> {
    const trial = this.#trial(header);
    this.#first ??= Promise.allSettled([this.#trial('If-None-Match'), this.#trial('If-Match')]);
    return (await Promise.all([trial, this.#first]))[0];
  }

  /** Ends the running trials. Calls share them, so the signal of one call does not. */
  abort(): void {
    this.#running.abort();
    this.#running = new AbortController();
  }

  #trial(header: Header): Promise<boolean> {
    return this.#trials.getOrInsertComputed(header, () => this.#run(header));
  }

  async #run(header: Header): Promise<boolean> {
    let hasPassed = false;
    try {
      hasPassed = (await trials[header](this.#probes, this.#running.signal).catch(ignoring(isUnsupported))) ?? false;
      return hasPassed;
    } finally {
      if (!hasPassed) this.#trials.delete(header);
    }
  }
}
