/**
 * Defines an operation of a running node: its name, input, behaviour and output format. One declaration provides
 * the command `quorate <name>`, the control socket request, the HTTP route and its entry in the OpenAPI document.
 * `operations.ts` lists all operations.
 */

import * as v from 'valibot';
import type { Need, Principal, Resource, Verbs } from '../base/access/access.ts';
import type { Dependent } from '../base/dependent.ts';
import { QuorateError } from '../base/errors.ts';
import type { Mesh } from '../node/mesh.ts';
import type { Facts } from './facts.ts';
import type { Field } from './field.ts';

export type Fields = { readonly [name: string]: Field };
type ValueOf<F> = F extends Field<infer Value> ? Value : never;
type Optional<Of extends Fields> = {
  [Name in keyof Of]: undefined extends ValueOf<Of[Name]> ? Name : never;
}[keyof Of];
/** The input type for a set of fields. An omitted field is absent, never undefined. */
export type Input<Of extends Fields> = {
  readonly [Name in Exclude<keyof Of, Optional<Of>>]: ValueOf<Of[Name]>;
} & {
  readonly [Name in Optional<Of>]?: Exclude<ValueOf<Of[Name]>, undefined>;
};

export interface OperationContext {
  /** Aborts when the caller cancels or disconnects. The operation then releases what it holds. */
  readonly signal: AbortSignal;
  readonly facts: Facts;
  /** The caller's principal, if it has a grant. */
  readonly client?: Principal | undefined;
  /** The step of a link's peer that has sent this, and may send it again. */
  readonly dependent?: Dependent | undefined;
  /** Who asks. The control socket and the dashboard set it, and an operation that is `attributed` always gets it. */
  readonly operator?: string | undefined;
  /** Whether `operator` has signed in under that name, and so cannot give another. */
  readonly isSignedIn?: boolean | undefined;
  /** The value of `--reason`, for an operation that is `attributed`. */
  readonly reason?: string | undefined;
  /** The value of `--scope`, for an operation that has it. */
  readonly scope?: 'cluster' | 'home' | 'zone' | undefined;
}

/** The context for formatting a reply: the id of the queried node, and the names of nodes. */
export interface Reader {
  readonly self: string;
  /** Returns the display name of a node. */
  nameOf(node: string): string;
}

/** The kinds of unsuccessful replies. Each has its own exit code. */
export type Outcome = 'failure' | 'noMatch' | 'notInTime' | 'notAccepted';

/** The raw command-line value of each field. */
export type Typed = Readonly<Record<string, string | readonly string[] | boolean | undefined>>;

/** The name and input of a command. */
export interface Signature<Of extends Fields = Fields> {
  /** The words after `quorate`. If there are two, the first names a command group. */
  readonly name: string;
  readonly summary: string;
  /** A hint for a common mistake, printed after a usage error. */
  readonly hint?: string;
  /** Printed after the flags. Indented lines are examples. */
  readonly help?: string;
  readonly input: Of;
  /** Whether this command runs when only the group name is given. */
  readonly isDefault?: boolean;
  /** Reassigns raw values to fields where that depends on other arguments. `line` has all words, including `--`. */
  arrange?(typed: Typed, line: readonly string[]): Typed;
  /** Throws `INVALID_ARGUMENT` for an invalid combination of fields. */
  check?(input: Input<Of>): void;
}

export interface Operation<Of extends Fields = Fields, Answer = unknown> extends Signature<Of> {
  /**
   * What a client's grant must allow: a verb on a resource (see `needs`). No grant allows `administration`, which is
   * for the API's own token. An operation that touches the node's files or process is `local`, and is never served.
   */
  readonly access: AccessCheck<NoInfer<Input<Of>>> | 'administration' | 'local';
  /** The fields that the peer of a link may send. Without this list, the operation does not cross links (`for-peers.ts`). */
  readonly acrossLinks?: readonly string[] | undefined;
  /** The shape of each reply, for the OpenAPI document. An operation for applications must have it. */
  readonly reply?: v.GenericSchema;
  /** The words of the HTTP route, if they are not those of the name: `tasks take` is `/v1/tasks/take`. */
  readonly route?: string;
  /** Whether there may be several replies. `operation` sets it. */
  readonly isStreamed?: boolean;
  /** How a client continues after a lost connection: it sends the offset of its last reply in `field`. */
  readonly resume?: { readonly field: string; offsetOf(answer: Answer): string };
  /**
   * Returns an input with which a second run has no further effect, if there is one. `id` is the same for all repeats
   * of a request. Without it, a request whose node died is never run again, and its outcome stays unknown.
   */
  repeatable?(input: Input<Of>, id: string): Input<Of> | undefined;
  /** Whether the operation changes the queried node itself. If several nodes are running, `--node` is required. */
  readonly isAboutNode?: boolean;
  /** Whether the operation is read-only. */
  readonly isReading?: boolean;
  /** Whether the operation streams replies until the caller cancels it. */
  readonly isEndless?: boolean;
  /** The field whose value may be too large to type. The command then has `--from-file`. */
  readonly largeField?: string;
  /** Runs the operation. Returns a generator if there are several replies. */
  run(mesh: Mesh, input: Input<Of>, context: OperationContext): Promise<Answer> | AsyncGenerator<Answer, void>;
  /** Returns a message to print while the reply is pending. */
  notice?(input: Input<Of>): string;
  /**
   * Formats a reply as text. An operation without this method is only for programs, or has its own command in
   * `src/cli/commands`.
   */
  text?(answer: Answer, reader: Reader, input: Input<Of>): string;
  /** Whether `text` gets the reply unescaped, and makes it safe to print by itself. A signed file must not change. */
  readonly isVerbatim?: boolean;
  /** Returns the values that `--json` prints, one per line. Default: the reply, or each item if it is a list. */
  json?(answer: Answer): readonly unknown[];
  /** Classifies a reply, and returns undefined for success. The first unsuccessful reply sets the exit code. */
  outcome?(answer: Answer, input: Input<Of>): Outcome | undefined;
}

/** Declares an operation, and infers the input and reply types of its methods. */
export function operation<Of extends Fields, Answer>(declared: Operation<Of, Answer>): Operation<Of, Answer> {
  const isGenerator = Reflect.get(declared.run, Symbol.toStringTag) === 'AsyncGeneratorFunction';
  return { isStreamed: isGenerator || declared.isEndless === true, ...declared };
}

const schemas = new WeakMap<Fields, v.GenericSchema<Input<Fields>>>();

const schemaOf = (fields: Fields): v.GenericSchema<Input<Fields>> =>
  schemas.getOrInsertComputed(fields, () =>
    v.strictObject(Object.fromEntries(Object.entries(fields).map(([name, { schema }]) => [name, schema]))),
  );

/** Validates the input against the declared fields. Throws `INVALID_ARGUMENT` with a list of the invalid ones. */
export function checkInput({ name, input: fields, check }: Signature, received: unknown): Input<Fields> {
  const parsed = v.safeParse(schemaOf(fields), received);
  if (!parsed.success) {
    const problems = parsed.issues.map((issue) => [v.getDotPath(issue) ?? 'input', issue.message] as const);
    const list = problems.map(([field, problem]) => `  ${field}: ${problem}`).join('\n');
    throw new QuorateError('INVALID_ARGUMENT', `The input of '${name}' is not valid:\n${list}`, {
      fields: Object.fromEntries(problems),
    });
  }
  const input = given(parsed.output);
  check?.(input);
  return input;
}

/** Returns a copy of the object without its undefined properties. */
export function given<T extends object>(fields: T): { [K in keyof T]?: Exclude<T[K], undefined> } {
  return Object.fromEntries(Object.entries(fields).filter(([, value]) => value !== undefined)) as never;
}

/** An access check says what an operation asks of a client's grant. `access/guard.ts` applies it. */
export interface AccessCheck<Input> {
  /** Returns the input as this client may use it, such as with a key of its own. It comes before `needs`. */
  confine?(input: Input, client: Principal): Input;
  /** Returns the permissions that this input needs. The client must have all of them. */
  needs(input: Input): readonly [Need, ...Need[]];
  /** Describes `needs` in the reference, if the verb or the resource depends on the input. */
  readonly help?: string;
  /** Returns the permissions needed to see one item of a list. `limit` then counts only the visible items. */
  needsFor?(item: object): readonly Need[];
  /** These fields are removed from a reply, or from each of its items, because they may reveal other subjects. */
  readonly hidden?: readonly string[];
  /** Returns a reply, or an item of a list, as this client may see it. */
  shownTo?(client: Principal, answer: never): object;
}

/** A `Need` with this name is met only by a grant of the empty prefix. */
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
