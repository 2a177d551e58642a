/** What an operation asks of a client's grant. `access/guard.ts` applies it. */
import type { Need, Principal, Resource, Verbs } from '../base/access/access.ts';

export interface AccessRule<Input> {
  /** Returns the input as this client may use it, such as with a key of its own. It comes before `needs`. */
  confine?(input: Input, client: Principal): Input;
  /** All of them must be granted. */
  needs(input: Input): readonly [Need, ...Need[]];
  /** Describes `needs` in the reference, if the verb or the resource depends on the input. */
  readonly help?: string;
  /** For a list: what a client needs in order to see an item. `limit` then counts only those. */
  needsFor?(item: object): readonly Need[];
  /** The fields of a reply, or of each of its items, that may tell of others. */
  readonly hidden?: readonly string[];
}

/** As the name of a `Need`: it is met only by a grant of the empty prefix. */
export const allNames = '';

type Naming<Field extends string> = { readonly [Name in Field]?: string | readonly string[] };

const listOf = (given: string | readonly string[] = []): readonly string[] =>
  typeof given === 'string' ? [given] : given.length === 0 ? [allNames] : given;

/**
 * Declares a verb on the names in one field of the input. Without the field, it needs all names. `part` is the field
 * with the method of an agent, or the keys of tasks.
 */
export function needs<Of extends Resource, Field extends string = never>(
  verb: Verbs[Of],
  resource: Of,
  field?: Field,
  part?: Field,
): { needs(input: Naming<Field>): readonly [Need, ...Need[]] } {
  return {
    needs(input) {
      const all: object[] = [];
      for (const name of listOf(field && input[field]))
        for (const one of listOf(part && input[part])) all.push({ verb, resource, name, part: one });
      return all as [Need];
    },
  };
}

/** Declares a list that is short enough to be read whole, and filtered by the name of each item. */
export function listed<Field extends string>(resource: Resource, field: Field) {
  return {
    needs: (): readonly [Need] => [{ verb: 'read', resource, name: undefined }],
    needsFor: needs('read', resource, field).needs,
  };
}
