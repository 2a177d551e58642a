/** Input fields of operations: their types, their command-line syntax and their help texts. */
import * as v from 'valibot';
import { withoutMark } from '../base/encoding/text.ts';
import { QuorateError } from '../base/errors.ts';
import type { Value } from '../base/value.ts';
import type { Mesh } from '../node/mesh.ts';
import { parseTerms } from './criteria-syntax.ts';
import { fromJson, parseMessage } from './json.ts';
import { describeFault, type JsonFault, jsonFault } from './json-faults.ts';
import { isFields } from './json-form.ts';
import { unitMs } from './shell/join-line.ts';

type Schema<T> = v.GenericSchema<unknown, T>;

/** The kind of value that a field takes. */
export interface Kind<T> {
  readonly schema: Schema<T>;
  /** Converts command-line words to a value. The schema validates the result. */
  parse(...words: string[]): unknown;
  /** Converts the text of standard input to a value. With it, the command line reads standard input for `-`. */
  readonly piped?: (text: string) => unknown;
  /** Reports whether a word names a file, which the command line then reads and passes to `piped`. */
  readonly isFile?: (word: string) => boolean;
  /** The JSON Schema of the value, where it cannot be derived from `schema`. */
  readonly jsonSchema?: Readonly<Record<string, unknown>>;
}

export interface Field<T = unknown> extends Kind<T> {
  /** The command-line syntax: `<id>`, `[terms...]` or `--limit <n>`. */
  readonly usage: string;
  readonly help: string;
  readonly isRequired: boolean;
  /** What differs for HTTP clients, which send JSON instead of words. */
  readonly http?: Partial<Pick<Field<T>, 'schema' | 'help'>>;
}

/** Gives a field another help text or schema for HTTP clients. */
export function overHttp<T>(field: Field<T>, http: NonNullable<Field<T>['http']>): Field<T> {
  return { ...field, http };
}

export function argument<T>(usage: `<${string}>`, help: string, kind: Kind<T>): Field<T>;
export function argument<T>(usage: `[${string}]`, help: string, kind: Kind<T>): Field<T | undefined>;
export function argument<T>(usage: string, help: string, kind: Kind<T>): Field<T | undefined> {
  return usage.startsWith('<') ? { usage, help, isRequired: true, ...kind } : optional(usage, help, kind);
}

export function option<T>(usage: `--${string}`, help: string, kind: Kind<T>): Field<T | undefined>;
/** Declares an option with a default value, which `fallback` returns. */
export function option<T>(usage: `--${string}`, help: string, kind: Kind<T>, fallback: () => T): Field<T>;
export function option<T>(usage: string, help: string, kind: Kind<T>, fallback?: () => T): Field<T | undefined> {
  return optional(usage, help, kind, fallback);
}

export function requiredOption<T>(usage: `--${string}`, help: string, kind: Kind<T>): Field<T> {
  return { usage, help, isRequired: true, ...kind };
}

function optional<T>(usage: string, help: string, kind: Kind<T>, fallback?: () => T): Field<T | undefined> {
  return { ...kind, usage, help, isRequired: false, schema: v.optional(kind.schema, fallback) };
}

/** Declares `--timeout` for operations that need agreement. `fallback` is the default shown in the help. */
export function timeout(fallback = '10000'): Field<number | undefined> {
  return option('--timeout <ms>', `maximum time to wait (default ${fallback})`, milliseconds);
}

const word = (typed: string): unknown => typed;
const number = (typed: string): unknown => (typed.trim() === '' ? typed : Number(typed));
/** Splits at commas, and trims each item. */
const commas = (typed: string): string[] => typed.split(',').map((item) => item.trim());

export const text: Kind<string> = {
  schema: v.pipe(v.string('must be text'), v.maxLength(4_096, 'must have 4096 characters at most')),
  parse: word,
};

export const flag: Kind<boolean> = { schema: v.boolean('must be true or false'), parse: () => true };

/** A flag with an optional value, such as `--echo [id]`. */
export const flagOrText: Kind<boolean | string> = { schema: v.union([v.boolean(), text.schema]), parse: word };

export function numberFrom(least: number): Kind<number> {
  const problem = `must be a number of at least ${least}`;
  return { schema: v.pipe(v.number(problem), v.minValue(least, problem)), parse: number };
}

/** Accepts whole numbers of at least `least`. Without `least`, negative numbers are allowed. */
export function wholeFrom(least = Number.MIN_SAFE_INTEGER): Kind<number> {
  const problem =
    least === Number.MIN_SAFE_INTEGER ? 'must be a whole number' : `must be a whole number of at least ${least}`;
  return { schema: v.pipe(v.number(problem), v.safeInteger(problem), v.minValue(least, problem)), parse: number };
}

const day = 24 * 3_600_000;
const betweenTimes = `must be milliseconds, 1 to ${day}`;
export const milliseconds: Kind<number> = {
  schema: v.pipe(v.number(betweenTimes), v.minValue(1, betweenTimes), v.maxValue(day, betweenTimes)),
  parse: number,
};

/** Milliseconds. The unit is required, because a bare 30 may mean days. */
export const period: Kind<number> = {
  schema: v.number("must be a time with its unit, such as 30s, 10m, 1h or 7d; or 'never'"),
  parse(typed) {
    if (typed === 'never') return Number.POSITIVE_INFINITY;
    const [, amount, unit = ''] = /^(\d+(?:\.\d+)?)(ms|[smhd])$/.exec(typed) ?? [];
    return Math.round(Number(amount) * Number(unitMs[unit]));
  },
};

const inBytes = 'must be a size such as 500MB, 50GB or 1.5TiB';
/** A number of bytes. `GB` is a power of ten, and `GiB` a power of two. */
export const size: Kind<number> = {
  schema: v.pipe(v.number(inBytes), v.safeInteger(inBytes)),
  parse(typed) {
    const [, amount, prefix = '', isBinary] = /^(\d+(?:\.\d+)?) ?(?:([kmgt])(i)?)?b?$/i.exec(typed) ?? [];
    if (amount === undefined) return typed;
    return Math.round(
      Number(amount) * (isBinary ? 1024 : 1000) ** ['', 'k', 'm', 'g', 't'].indexOf(prefix.toLowerCase()),
    );
  },
};

export function oneOf<const Choice extends string>(...choices: Choice[]): Kind<Choice> {
  return { schema: v.picklist(choices, `must be one of ${choices.join(', ')}`), parse: word };
}

/** A list of names, written as `a,b,c`. */
export const names: Kind<readonly string[]> = {
  schema: v.array(v.pipe(v.string(), v.minLength(1, 'must be a name')), 'must be names'),
  parse: commas,
};

type Counts = readonly (readonly [name: string, count: number])[];

const isCount = ([name, count]: Counts[number]): boolean =>
  typeof name === 'string' && name !== '' && Number.isSafeInteger(count) && count > 0;

/** A list of words, separated by spaces. */
export const words: Kind<readonly string[]> = { schema: v.array(text.schema), parse: (...typed) => typed };

/** Returns the lines that are not empty. An empty list could be taken for "all", so it is refused. */
function items(piped: string): string[] {
  const found = piped.split('\n').flatMap((line) => line.trim() || []);
  if (found.length > 0) return found;
  throw new QuorateError('INVALID_ARGUMENT', 'Standard input is empty. It must have one item on each line.');
}

/** A list of words, or from standard input one on each line. */
export const wordsOrLines: Kind<readonly string[]> = { ...words, piped: items };

/** Accepts names with a number each, written as `a=5,b=3`. A name without a number gets `fallback`. */
export function counts(fallback?: number): Kind<Counts> {
  return {
    schema: v.custom<Counts>(
      (input) => Array.isArray(input) && input.every((pair) => Array.isArray(pair) && isCount(pair as never)),
      'must be name=number pairs separated by commas, with numbers of at least 1',
    ),
    jsonSchema: { type: 'array', items: { type: 'array', prefixItems: [{ type: 'string' }, { type: 'integer' }] } },
    parse: (typed) =>
      commas(typed).map((item) => {
        const at = item.lastIndexOf('=');
        return at < 0 ? [item, fallback] : [item.slice(0, at), number(item.slice(at + 1))];
      }),
  };
}

/** Any value, written as JSON or as plain text. */
export const json: Kind<Exclude<Value, undefined>> = { schema: v.any(), parse: parseJson, piped: parseJson };

/** Parses JSON or plain text. Throws `INVALID_ARGUMENT` for text that is meant as JSON but is not valid. */
export function parseJson(typed: string): Value {
  const clean = withoutMark(typed);
  const parsed = parseMessage(clean);
  if (parsed !== undefined) return parsed.value;
  throw invalidJson(clean, 'This begins like JSON, but is', 'If it is meant as plain text, write it as a JSON string.');
}

function invalidJson(typed: string, subject: string, advice: string): QuorateError {
  const fault = jsonFault(typed) as JsonFault;
  return new QuorateError('INVALID_ARGUMENT', `${subject} ${describeFault(fault)}\n${advice}`, { ...fault.position });
}

/** A JSON object in a file, or typed in place of the file. Its receiver validates the fields. */
export function objectInFile<T>(example: string): Kind<T> {
  const problem = `must be an object, as in ${example}`;
  const parse = (typed: string): Value => {
    try {
      return fromJson(typed);
    } catch (error) {
      throw error instanceof SyntaxError ? invalidJson(typed, 'This is', `It ${problem}.`) : error;
    }
  };
  return {
    schema: v.custom<T>(isFields, problem),
    jsonSchema: { type: 'object', additionalProperties: true },
    parse,
    piped: parse,
    isFile: (typed) => !typed.trimStart().startsWith('{'),
  };
}

type Criteria = NonNullable<Parameters<Mesh['registry']['query']>[0]>;
/** Accepts any object, because the registry validates criteria itself. */
export const criteria: Kind<Criteria> = {
  schema: v.custom<Criteria>((input) => typeof input === 'object' && input !== null, 'must be criteria'),
  jsonSchema: {
    anyOf: [
      { type: 'object', additionalProperties: true },
      { type: 'array', items: {} },
    ],
  },
  parse: (...terms) => parseTerms(terms),
  piped: (all) => parseTerms(/^\s*[[{]/.test(all) ? [all] : items(all)),
};

/** Declares `--certificate`. The node receives true, and the command line writes the certificate to the file. */
export function certificate(help: string): Field<boolean | undefined> {
  return option('--certificate <file>', help, flag);
}
