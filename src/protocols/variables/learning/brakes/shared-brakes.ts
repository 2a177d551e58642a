/** Follows the brakes of one variable, and changes them through the validators. */

import { isDeepStrictEqual } from 'node:util';
import * as v from 'valibot';
import type { OperatorChange } from '../../../../base/access/attribution.ts';
import { checkCall, numberFrom } from '../../../../base/checks/arguments.ts';
import { attributionOptions } from '../../../../base/checks/attribution.ts';
import { isQuorateError } from '../../../../base/errors.ts';
import { brakeInWords, shareInWords, targetInWords } from '../../../../base/reporting/brakes.ts';
import type { Value } from '../../../../base/value.ts';
import type { OrderingOptions } from '../../../store/options.ts';
import { isExpected, orderingOptions } from '../../../store/store.ts';
import type { Agreed } from '../../agreed/agreements.ts';
import type { MapAgreements } from '../../agreed/map-agreements.ts';
import type { BrakeOptions, BrakeStatus, Upcoming } from '../../brake-types.ts';
import type { Definition } from '../../definition.ts';
import { type SearchSpace, spaceOf } from '../search-space.ts';
import { type Bound, Bounds } from './bounds.ts';
import { type Change, Changes } from './change.ts';
import { brakesKeyOf, listed, readBrakes, writeBrakes } from './stored.ts';

export interface BrakeTools {
  /** Adds an entry to the operations log. */
  record(change: OperatorChange): Promise<void>;
}

interface Parts extends BrakeTools {
  /** Undefined at a linked site, whose mirror supplies the brakes. */
  readonly agreements: MapAgreements | undefined;
  readonly onChange: () => void;
}

const changeArguments = v.object({ ...orderingOptions, ...attributionOptions });
const capArguments = v.object({
  ...changeArguments.entries,
  share: numberFrom(0, 1),
  upcoming: v.optional(v.boolean('must be true or false'), false),
});
/** A change begins again when another has overtaken it. This suffices to change all choices at once. */
const maxAttempts = 128;

export class SharedBrakes<T> {
  bounds: Bounds;
  readonly #definition: Definition<T>;
  readonly #parts: Parts;
  readonly #key: string;
  #brakes: readonly Bound[] = [];
  #unfollow: (() => void) | undefined;
  #hasRead = false;

  constructor(definition: Definition<T>, parts: Parts) {
    const { name } = definition;
    this.#definition = definition;
    this.#parts = parts;
    this.#key = brakesKeyOf(name);
    this.bounds = new Bounds(name, spaceOf(definition), []);
  }

  /** The definition with the choices that the variable has now. */
  get present(): Definition<T> {
    return this.#definition;
  }

  get #space(): SearchSpace<T> {
    return spaceOf(this.present);
  }

  get #changes(): Changes {
    return new Changes(this.#definition.name, this.#space);
  }

  start(): void {
    this.#unfollow = this.#parts.agreements?.follow(this.#key, {
      accepts: (agreed) => readBrakes(agreed) !== undefined,
      onAgreed: (agreed) => {
        this.receive(agreed);
        this.#parts.onChange();
      },
    });
  }

  stop(): void {
    this.#unfollow?.();
  }

  receive(agreed: Agreed | undefined): void {
    this.#brakes = readBrakes(agreed)?.brakes ?? [];
    this.bounds = new Bounds(this.#definition.name, this.#space, this.#brakes);
  }

  /** Reads the brakes once. If the validators do not answer, a copy counts. */
  async load(options: OrderingOptions): Promise<void> {
    if (this.#hasRead) return;
    try {
      await this.#parts.agreements?.read(this.#key, options);
    } catch (error) {
      if (!isExpected(error)) throw error;
    }
    this.#hasRead = true;
  }

  status(): BrakeStatus {
    if (this.#brakes.length === 0) return { brakes: [], warnings: [] };
    return { ...listed(this.#brakes), warnings: this.bounds.problems() };
  }

  inWords(): string {
    const remarkOn = ({ setting = '', value }: Bound): string =>
      this.#space.allows(setting, value) ? '' : ' (not in this definition)';
    return this.#brakes.map((brake) => brakeInWords(brake) + remarkOn(brake)).join(', ');
  }

  cap(
    verb: 'cap' | 'disable' | 'floor',
    choice: unknown,
    share: number,
    given?: BrakeOptions & Upcoming,
  ): Promise<BrakeStatus> {
    const options = checkCall(verb, capArguments, given, { share });
    const change = this.#changes[verb === 'floor' ? verb : 'cap'](choice, share, options.upcoming);
    return this.#make(verb, change, options, verb === 'disable' ? [] : [`at ${shareInWords(share)}`]);
  }

  change(verb: 'pin' | 'release', value: unknown, given?: BrakeOptions): Promise<BrakeStatus> {
    return this.#make(verb, this.#changes[verb](value), checkCall(verb, changeArguments, given), []);
  }

  async #make(verb: string, change: Change, options: BrakeOptions, details: readonly string[]): Promise<BrakeStatus> {
    const { name: variable } = this.#definition;
    await this.revise(verb, [...change.targets.map(targetInWords), ...details], options, async (agreed, propose) => {
      const before = readBrakes(agreed)?.brakes ?? [];
      const brakes = change.apply(before);
      if (isDeepStrictEqual(brakes, before)) return;
      await propose(writeBrakes({ variable, brakes }, agreed));
    });
    return this.status();
  }

  /** Lets `attempt` propose a successor of the agreement, again if another came first, and logs the change. */
  protected async revise(
    verb: string,
    details: readonly string[],
    { by, reason, signal, timeoutMs }: BrakeOptions,
    attempt: (agreed: Agreed | undefined, propose: (value: Value) => Promise<{ version: number }>) => Promise<void>,
  ): Promise<void> {
    const agreements = this.#parts.agreements as MapAgreements;
    const { name, version, digest } = this.#definition;
    const target = [name, ...details].join(' ');
    const record = (remark = ''): Promise<void> =>
      this.#parts.record({ verb: `variables ${verb}${remark}`, target, by, reason });
    for (let attempts = 1; ; attempts++) {
      const agreed = await agreements.read(this.#key, { signal, timeoutMs });
      let hasProposed = false;
      try {
        await attempt(agreed, (value) => {
          hasProposed = true;
          const proposal = { value, definition: { version, digest }, at: 0, ifVersion: agreed?.version ?? 0 };
          return agreements.propose(this.#key, proposal, { signal, timeoutMs });
        });
      } catch (error) {
        if (!hasProposed) throw error;
        if (isQuorateError(error, 'CONFLICT') && attempts < maxAttempts) continue;
        if (signal?.aborted || isQuorateError(error, 'UNKNOWN_OUTCOME')) await record(' (outcome unknown)');
        throw error;
      }
      return hasProposed ? record() : undefined;
    }
  }
}
