/**
 * Structured values, validated by a Standard Schema and by constraints across fields.
 *
 * A schema may transform its input, but must leave its own output unchanged, because every other node validates the
 * value again. Nodes compare only the names of constraints. If the code differs, a value may count on some nodes only.
 */
import type { StandardSchemaV1 } from '@standard-schema/spec';
import * as v from 'valibot';
import { ignorePromise } from '../../../base/catching.ts';
import { custom } from '../../../base/checks/arguments.ts';
import { pathOf } from '../../../base/checks/schema-issues.ts';
import { freezeAll } from '../../../base/collections/frozen.ts';
import { decodeValue, encodeInOrder, encodeValue } from '../../../base/encoding/codec.ts';
import { messageOf, QuorateError } from '../../../base/errors.ts';
import type { CompositeOptions } from '../variable-options.ts';
import type { Checked, Facts, Kind, KindDefinition } from './kind.ts';

/**
 * The value of a composite variable. More is refused with `PAYLOAD_TOO_LARGE`.
 * @limit Settings
 */
const maxCompositeBytes = 16 * 1024; // Half of an entry, which leaves room for the rest of a contribution.
const maxIssues = 10;
const maxConstraints = 100;

const schemaOption = custom((given) =>
  typeof (given as Partial<StandardSchemaV1> | null)?.['~standard']?.validate === 'function'
    ? undefined
    : 'must be a Standard Schema',
);
const constraintsOption = custom((given) => {
  const conditions = typeof given === 'object' && given !== null ? Object.values(given) : [given];
  const areRight = conditions.length <= maxConstraints && conditions.every((holds) => typeof holds === 'function');
  return areRight ? undefined : `must be at most ${maxConstraints} functions by name`;
});

export const composites = <S extends StandardSchemaV1>(): KindDefinition<
  StandardSchemaV1.InferOutput<S>,
  CompositeOptions<S>
> => ({
  name: 'composite',
  options: { schema: schemaOption, constraints: v.optional(constraintsOption) },
  make: (variable, options) => new CompositeKind(variable, options),
});

type Constraints<T> = readonly (readonly [name: string, holds: (value: T) => boolean])[];

export class CompositeKind<S extends StandardSchemaV1> implements Kind<StandardSchemaV1.InferOutput<S>> {
  readonly name = 'composite';
  readonly facts: Facts;
  readonly #variable: string;
  readonly #schema: S;
  readonly #constraints: Constraints<StandardSchemaV1.InferOutput<S>>;

  constructor(variable: string, { schema, constraints = {} }: CompositeOptions<S>) {
    this.#variable = variable;
    this.#schema = schema;
    this.#constraints = Object.entries(constraints);
    this.facts = { constraints: Object.keys(constraints).sort() };
  }

  accept(value: unknown): StandardSchemaV1.InferOutput<S> {
    const validated = this.#validate(value);
    if (!validated.ok) throw this.#refused([validated.reason]);
    // Use a decoded copy, as other nodes will, so that later changes to the caller's object have no effect.
    const bytes = encodeInOrder(validated.value);
    if (bytes.length > maxCompositeBytes) {
      throw new QuorateError(
        'PAYLOAD_TOO_LARGE',
        `The value of "${this.#variable}" takes ${bytes.length} bytes, and ${maxCompositeBytes} is the limit; set a smaller one, or a reference to it.`,
        { key: this.#variable, limit: maxCompositeBytes, bytes: bytes.length },
      );
    }
    const copy = decodeValue(bytes);
    if (!copy.ok) throw this.#refused([copy.reason]);
    const checked = this.check(copy.value);
    if (!checked.ok) throw this.#refused([checked.reason]);
    return checked.value;
  }

  check(value: unknown): Checked<StandardSchemaV1.InferOutput<S>> {
    const validated = this.#validate(value);
    if (!validated.ok) return validated;
    if (validated.value === undefined) return { ok: false, reason: 'undefined cannot be contributed' };
    try {
      if (Buffer.compare(encodeValue(validated.value), encodeValue(value)) !== 0) {
        return { ok: false, reason: 'the schema changes its own output when it is applied again' };
      }
      for (const [name, holds] of this.#constraints) {
        const answer: unknown = holds(validated.value);
        ignorePromise(answer);
        if (answer !== true) return { ok: false, reason: `constraint "${name}" does not hold` };
      }
    } catch (error) {
      return { ok: false, reason: `could not be checked: ${messageOf(error)}` };
    }
    return { ok: true, value: freezeAll(validated.value) };
  }

  fit(value: StandardSchemaV1.InferOutput<S>): StandardSchemaV1.InferOutput<S> {
    return value;
  }

  keyOf(value: StandardSchemaV1.InferOutput<S>): string {
    return encodeValue(value).toBase64();
  }

  #validate(value: unknown): Checked<StandardSchemaV1.InferOutput<S>> {
    let result: StandardSchemaV1.Result<unknown> | Promise<unknown>;
    try {
      result = this.#schema['~standard'].validate(value);
    } catch (error) {
      return { ok: false, reason: `the schema threw: ${messageOf(error)}` };
    }
    if (result instanceof Promise) {
      ignorePromise(result);
      return { ok: false, reason: 'the schema is not synchronous' };
    }
    if (result.issues === undefined) return { ok: true, value: result.value };
    return { ok: false, reason: result.issues.slice(0, maxIssues).map(issueText).join('; ') };
  }

  #refused(issues: readonly string[]): QuorateError {
    return new QuorateError(
      'OUT_OF_RANGE',
      `Variable "${this.#variable}" does not allow this value: ${issues.join('; ')}; set one that satisfies its schema and constraints.`,
      { variable: this.#variable, issues },
    );
  }
}

function issueText(issue: StandardSchemaV1.Issue): string {
  const at = pathOf(issue);
  return at === '' ? issue.message : `${at}: ${issue.message}`;
}
