/**
 * A handle is made at once, but the home of its name may need a question, or may not exist yet. So each use of the
 * handle looks for the home, and then goes to the handle of that home.
 */
import * as v from 'valibot';
import { ignorePromise, ignoring } from '../../base/catching.ts';
import { checked } from '../../base/checks/arguments.ts';
import { closable, endsNormally } from '../../base/runtime/closable.ts';
import { firstOf, untilAborted } from '../../base/runtime/waiting.ts';
import type { OrderingOptions } from '../../protocols/store/options.ts';
import { orderingOptions } from '../../protocols/store/store.ts';
import { kindAbove } from '../host-lists.ts';
import type { Home, Homes } from './homes.ts';
import { rootName } from './names.ts';

/** As in `Homes`. */
type Question = 'find' | 'settle';

type Open<Handle, T> = (handle: Handle, signal: AbortSignal) => AsyncIterable<T>;

/** The handle checks the other options. */
const waiting = v.optional(v.object(orderingOptions), {});

export class Homed<Handle> {
  readonly #homes: Homes;
  readonly #name: string;
  readonly #make: (home: Home) => Handle;
  #last: { readonly home: string; readonly handle: Handle } | undefined;
  /** Uses that wait together share a question, and later ones queue behind its answer. So all keep their order. */
  #asked: { [Asked in Question]?: Promise<Handle> | undefined } = {};

  constructor(homes: Homes, name: string, make: (home: Home) => Handle) {
    this.#homes = homes;
    this.#name = name;
    this.#make = make;
  }

  /** Whether a use begins in the caller's turn. Otherwise the caller must copy what the user may change meanwhile. */
  isReady(question: Question): boolean {
    return this.#asked[question] === undefined && this.#homes.known(this.#name) !== undefined;
  }

  /** Reads `find` the home, and writes `settle` it. */
  use<T>(question: Question, options: OrderingOptions | undefined, act: (handle: Handle) => Promise<T>): Promise<T> {
    if (this.#last !== undefined && this.#homes.isForgotten(this.#last.home)) {
      this.#last = undefined;
      this.#asked = {};
    }
    const home = this.#asked[question] === undefined ? this.#homes.known(this.#name) : undefined;
    return home === undefined ? this.#useLater(question, options, act) : act(this.#at(home));
  }

  /** Like `use` for a read that waits for validators which are down. */
  async wait<T>(options: OrderingOptions | undefined, act: (handle: Handle) => Promise<T>): Promise<T> {
    return act(this.#at(this.#homes.known(this.#name) ?? (await this.#findPatiently(checked(waiting, options)))));
  }

  /** Yields what is stored now. */
  iterate<T>(options: OrderingOptions | undefined, open: Open<Handle, T>): AsyncIterable<T> {
    // The handle decides whether an abort ends its loop quietly, so it also gets one that comes during the question.
    const find = (signal: AbortSignal): Promise<Handle> =>
      this.use('find', { ...options, signal }, async (handle) => handle).catch(
        (error: unknown) => ignoring(() => signal.aborted)(error) ?? this.#at(this.#homes.root),
      );
    return closable(options?.signal, async function* (signal) {
      yield* open(await find(signal), signal);
    });
  }

  /**
   * Yields what a live reader yields, which must end without an error when its signal aborts. While the name has no
   * home, the reader waits in the root, so that its timeouts and its end with the mesh stay as they are.
   */
  follow<T>({ signal, timeoutMs }: OrderingOptions, open: Open<Handle, T>): AsyncIterable<T> {
    return closable(signal, (over) => this.#follow({ signal: over, timeoutMs }, open));
  }

  async *#follow<T>(
    options: OrderingOptions & { readonly signal: AbortSignal },
    open: Open<Handle, T>,
  ): AsyncGenerator<T, void> {
    const [homes, name] = [this.#homes, this.#name];
    const { signal } = options;
    const lookUp = (): Promise<Home> =>
      this.#findPatiently(options).catch((error: unknown) => {
        if (!endsNormally(error, signal)) throw error;
        return homes.root;
      });
    const home = homes.known(name) ?? (this.#isOfZone ? homes.root : await lookUp());
    if (home.name !== rootName) return yield* open(this.#at(home), signal);
    const moved = new AbortController();
    const over = new AbortController();
    const moving = this.#whenElsewhere(over.signal).finally(() => moved.abort());
    ignorePromise(moving);
    try {
      yield* open(this.#at(home), firstOf(signal, moved.signal));
      if (!moved.signal.aborted || signal.aborted) return;
    } finally {
      over.abort();
    }
    await moving;
    yield* this.#follow(options, open);
  }

  /** Resolves when the name turns out to have another home than the root. Its kind may even get its scheme only later. */
  #whenElsewhere(signal: AbortSignal): Promise<void> {
    const [homes, name] = [this.#homes, this.#name];
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    const note = (home: Home | undefined): void =>
      home === undefined || home.name === rootName ? undefined : resolve();
    let _settling: Promise<void> | undefined;
    const look = (): void => {
      const known = homes.known(name);
      note(known);
      // The reader itself notices the end of the mesh.
      if (known === undefined && !this.#isOfZone)
        _settling ??= homes
          .whenSettled(name, { signal })
          .then(note, (error) => void (endsNormally(error, signal) || reject(error)));
    };
    signal.addEventListener('abort', homes.onChange(look));
    look();
    return promise;
  }

  async #useLater<T>(question: Question, options: unknown, act: (handle: Handle) => Promise<T>): Promise<T> {
    const { signal, timeoutMs } = checked(waiting, options);
    signal?.throwIfAborted();
    this.#asked[question] ??= this.#ask(question, timeoutMs);
    const acting = this.#asked[question].then((handle) => {
      signal?.throwIfAborted();
      return act(handle);
    });
    return untilAborted(acting, signal);
  }

  #ask(question: Question, timeoutMs: number | undefined): Promise<Handle> {
    const forget = (): void => {
      this.#asked[question] = undefined;
    };
    const asking = this.#homes[question](this.#name, { timeoutMs }).then((home) => this.#at(home));
    // A failure, and the root for a name without a home, hold only for the uses that have waited.
    void Promise.allSettled([asking]).then(([{ status }]) => {
      if (status === 'rejected' || this.#homes.known(this.#name) === undefined) forget();
    });
    return asking;
  }

  /** The name of a zone that is no home may be a mistake, so that error is not waited out. */
  #findPatiently({ signal, timeoutMs = Number.POSITIVE_INFINITY }: OrderingOptions): Promise<Home> {
    const patience = { signal, withinMs: timeoutMs, retryUnsent: !this.#isOfZone };
    return this.#homes.root.store.client.retry((within) => this.#homes.find(this.#name, within), patience);
  }

  get #isOfZone(): boolean {
    return this.#homes.schemeOf(kindAbove(this.#name)) === 'zone';
  }

  #at(home: Home): Handle {
    if (this.#last?.home !== home.name) this.#last = { home: home.name, handle: this.#make(home) };
    return this.#last.handle;
  }
}
