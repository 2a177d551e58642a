import { byText, Sorted } from './sorted.ts';

/** A map that can also list its keys in order. It sorts them when that is first needed, and then keeps them sorted. */
export class OrderedMap<Value> extends Map<string, Value> {
  #order: Sorted<string> | undefined;

  override set(key: string, value: Value): this {
    this.#order?.add(key);
    return super.set(key, value);
  }

  override delete(key: string): boolean {
    this.#order?.delete(key);
    return super.delete(key);
  }

  override clear(): void {
    this.#order = undefined;
    super.clear();
  }

  /** Yields the keys that are greater than `after`, in order. */
  keysAfter(after: string): Generator<string> {
    this.#order ??= new Sorted(byText, [...this.keys()]);
    return this.#order.from(after, after);
  }
}
