/** Helpers for the validation issues of a Standard Schema. */
import type { StandardSchemaV1 } from '@standard-schema/spec';

/** Returns the dotted path of the invalid field, or an empty string if the whole value is invalid. */
export function pathOf({ path = [] }: StandardSchemaV1.Issue): string {
  return path.map((part) => String(typeof part === 'object' ? part.key : part)).join('.');
}
