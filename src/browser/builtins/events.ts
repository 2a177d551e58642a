type Listener = (...given: never[]) => void;

export class EventEmitter {
  readonly #listeners = new Map<string, Set<Listener>>();

  on(type: string, listener: Listener): this {
    this.#listeners.set(type, (this.#listeners.get(type) ?? new Set()).add(listener));
    return this;
  }

  once(type: string, listener: Listener): this {
    const once: Listener = (...given) => {
      this.off(type, once);
      listener(...given);
    };
    return this.on(type, once);
  }

  off(type: string, listener: Listener): this {
    this.#listeners.get(type)?.delete(listener);
    return this;
  }

  emit(type: string, ...given: unknown[]): void {
    for (const listener of [...(this.#listeners.get(type) ?? [])]) listener(...(given as never[]));
  }
}
