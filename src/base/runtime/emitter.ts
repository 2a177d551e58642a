/**
 * Helpers for invoking application callbacks, such as listeners and loggers. An exception or a rejected promise in a
 * callback never reaches the caller and never ends the process.
 */
import { isThenable } from '../catching.ts';
import { SetMap } from '../collections/maps.ts';
import { QuorateError } from '../errors.ts';

export type Listener<T> = (event: T) => void;

/** Calls a function without awaiting it. If it throws or its promise rejects, `onError` receives the error. */
export function callListener<Args extends unknown[]>(
  listener: (...args: Args) => unknown,
  args: Args,
  onError: (error: unknown) => void,
): void {
  try {
    const returned = listener(...args);
    if (isThenable(returned)) returned.then(undefined, onError);
  } catch (error) {
    onError(error);
  }
}

/** A typed event emitter for cores and drivers. Listeners are called in the order in which they were added. */
export class Emitter<Events extends object> {
  readonly #listeners = new SetMap<keyof Events, Listener<never>>();
  readonly #onListenerError: (error: unknown, type: string) => void;

  constructor(onListenerError: (error: unknown, type: string) => void) {
    this.#onListenerError = onListenerError;
  }

  /**
   * Calls `listener` for each event of that type until the returned function is called. Throws `INVALID_ARGUMENT` if
   * `listener` is not a function.
   */
  on<K extends keyof Events>(type: K, listener: Listener<Events[K]>): () => void {
    if (typeof listener !== 'function') throw new QuorateError('INVALID_ARGUMENT', 'The listener must be a function.');
    this.#listeners.add(type, listener as Listener<never>);
    return () => void this.#listeners.remove(type, listener as Listener<never>);
  }

  emit<K extends keyof Events>(type: K, event: Events[K]): void {
    const listeners = this.#listeners.get(type);
    if (listeners === undefined) return;
    const onError = (error: unknown): void => this.#onListenerError(error, String(type));
    for (const listener of [...listeners]) callListener(listener as Listener<Events[K]>, [event], onError);
  }

  listenerCount(type: keyof Events): number {
    return this.#listeners.get(type)?.size ?? 0;
  }
}
