/** Which options of a kind of variable are refused. */
import * as v from 'valibot';
import { checkOptions } from '../../../src/base/checks/arguments.ts';
import { QuorateError } from '../../../src/base/errors.ts';
import type { KindDefinition } from '../../../src/protocols/variables/kinds/kind.ts';

/** Names the fields of the `INVALID_ARGUMENT` that `define` throws, ordered; none when it throws nothing. */
export function wrongFields(define: () => unknown): string[] {
  try {
    define();
    return [];
  } catch (error) {
    if (!(error instanceof QuorateError) || error.code !== 'INVALID_ARGUMENT') throw error;
    return Object.keys(error.data['fields'] as object).sort();
  }
}

/** Names what is wrong with the options that not all kinds have. */
export function wrongOptions<T, Options>(kind: KindDefinition<T, Options>, given: Partial<Options>): string[] {
  const common = { default: v.optional(v.unknown()), resolve: v.optional(v.unknown()) };
  const schema = v.strictObject({ ...common, ...kind.options });
  return wrongFields(() =>
    checkOptions('variable', schema, given, (right) => kind.between?.(right as Partial<Options>) ?? {}),
  );
}
