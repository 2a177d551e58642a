/**
 * The idempotency keys of a run's steps. A step may have taken effect although the journal says nothing of it, so its key
 * must be the same under the code of the next deploy. A key by name is. A key by position moves when a step is added.
 */

import { hash } from 'node:crypto';
import type { KeyForecast } from '../../../base/forwarding.ts';
import type { Head } from '../journal/commands.ts';

export interface KeyScheme extends Pick<Head, 'id'> {
  /** A number that sets the keys apart, if an earlier run may have had this id. */
  readonly mark: number | undefined;
  /** The validators fix this before the run's first step, so that no deploy changes the keys of an open run. */
  readonly hasNamedKeys: boolean;
}

/** A key goes into HTTP headers and into the ids of children, so a long or unusual name is replaced by its hash. */
const spelled = (name: string): string =>
  /^[\w-]{1,24}$/.test(name) ? name : `~${hash('sha256', name, 'hex').slice(0, 16)}`;

export class StepKeys {
  readonly #id: string;
  readonly #markOf: () => number | undefined;
  readonly #predecessorsOf: (call: number, name: string) => number;
  /** With named keys: how many calls have each name, and for each call how many earlier ones had its name. */
  readonly #named: { readonly counts: Map<string, number>; readonly repeats: number[] } | undefined;
  /** The counts that have changed since the last forecast, once there has been one. */
  #changed: Map<string, number> | undefined;

  constructor(
    { id, hasNamedKeys }: KeyScheme,
    markOf: () => number | undefined,
    predecessorsOf: (call: number, name: string) => number,
  ) {
    this.#id = id;
    this.#markOf = markOf;
    this.#predecessorsOf = predecessorsOf;
    this.#named = hasNamedKeys ? { counts: new Map(), repeats: [] } : undefined;
  }

  get #prefix(): string {
    const mark = this.#markOf();
    return mark === undefined ? `${this.#id}/` : `${this.#id}~${mark}/`;
  }

  /** Call it for every call of the code, in order. */
  count(name: string): void {
    if (this.#named === undefined) return;
    const earlier = this.#named.counts.get(name) ?? 0;
    this.#named.counts.set(name, earlier + 1);
    this.#named.repeats.push(earlier);
    this.#changed?.set(name, earlier + 1);
  }

  /** `call` must be the next one, and new to the journal. */
  forecast(call: number): KeyForecast {
    if (this.#named === undefined) return { key: this.of(call, '') };
    const counts = [...(this.#changed ?? this.#named.counts)];
    this.#changed = new Map();
    return { prefix: this.#prefix, counts };
  }

  of(call: number, name: string): string {
    if (this.#named !== undefined) return `${this.#prefix}${spelled(name)}.${this.#named.repeats[call]}`;
    const predecessors = this.#predecessorsOf(call, name);
    return `${this.#prefix}${call}${predecessors === 0 ? '' : `~${predecessors}`}`;
  }
}
