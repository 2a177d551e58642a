/** Lets the overview go on without the homes that do not answer, and remembers them. */
import { isOneOf } from '../../base/catching.ts';
import type { Mesh } from '../../node/mesh.ts';

export class Absence {
  /** The homes other than the root in which agents live. */
  readonly homes: ReturnType<Mesh['homes']['list']>;
  readonly #names = new Set<string>();

  constructor({ homes }: Pick<Mesh, 'homes'>) {
    this.homes = homes.list().filter(({ name, kinds }) => name !== '' && kinds.length > 0);
  }

  get names(): string[] {
    return [...this.#names].sort();
  }

  readonly onAbsent = (home: string): void => void this.#names.add(home);

  /** Resolves with `instead` if the home does not answer. It rejects if there is no other home to show. */
  async or<T>(home: string, reading: Promise<T>, instead: T): Promise<T> {
    try {
      return await reading;
    } catch (error) {
      if (this.homes.length === 0 || !isOneOf(error, 'NO_QUORUM', 'NO_VALIDATORS', 'TIMED_OUT')) throw error;
      this.onAbsent(home);
      return instead;
    }
  }
}
