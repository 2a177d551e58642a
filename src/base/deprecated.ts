/**
 * Translates deprecated calls into today's, so that existing programs keep working. The folder `deprecated` has their
 * types, and the deprecated exports and commands.
 */
import { type ErrorCode, QuorateError } from './errors.ts';

type Options = Readonly<Record<string, unknown>>;

/** Returns today's options for the value of a deprecated one. */
type Translate = (value: unknown) => Options;

/** The deprecated options of each call, with today's name or a translation. */
const options = {
  calls: { maxConcurrent: 'concurrency' },
  setAgentLimits: { maxConcurrent: 'concurrency', mailbox: 'mailboxSize' },
  trip: { ms: 'durationMs' },
  rateLimiter: { agents: 'agent' },
  acquire: { maxWaitMs: waitFor },
  decision: { waitMs: waitFor },
  // Any other value stays, and is refused as unknown.
  coordinate: { consistency: (value) => (value === 'strong' ? {} : { consistency: value }) },
  trust: { name: 'mesh' },
} as const satisfies Record<string, Record<string, string | Translate>>;

type Call = keyof typeof options;

/** The options of `call` without the deprecated ones. */
export type Current<Given, Of extends Call> = Omit<Given, keyof (typeof options)[Of]>;

/** A time of 0 meant not to wait. */
function waitFor(ms: unknown): Options {
  return ms === 0 ? { wait: false } : { wait: true, timeoutMs: ms };
}

/**
 * Returns the options of `call` under today's names: the same object, unless it has a deprecated option. Throws
 * `code`, by default `INVALID_ARGUMENT`, if an option and its replacement contradict each other.
 */
export function current<Given>(call: Call, given: Given, code?: ErrorCode): Given {
  if (typeof given !== 'object' || given === null) return given;
  const table: Readonly<Record<string, string | Translate>> = options[call];
  let result = given as Options;
  for (const name in table) {
    if (!(name in given)) continue;
    const { [name]: value, ...rest } = result;
    const to = table[name] as string | Translate;
    const meant = value === undefined ? {} : typeof to === 'string' ? { [to]: value } : to(value);
    result = merged(call, rest, meant, name, code);
  }
  return result as Given;
}

/** Adds options that were given in a deprecated place, which `from` names. Throws `INVALID_ARGUMENT` for a conflict. */
export function merged<Given extends object>(
  call: string,
  given: Given,
  more: object,
  from: string,
  code?: ErrorCode,
): Given {
  const result = { ...given } as Record<string, unknown>;
  for (const [name, value] of Object.entries(more)) {
    if (value === undefined) continue;
    if (result[name] !== undefined && !isSame(result[name], value)) throw contradiction(call, from, name, code);
    result[name] = value;
  }
  return result as Given;
}

/** Compares plain data, such as criteria, by content. */
function isSame(a: unknown, b: unknown): boolean {
  if (!isPlain(a) || !isPlain(b)) return Object.is(a, b);
  return Object.keys({ ...a, ...b }).every((key) => isSame(a[key], b[key]));
}

const isPlain = (value: unknown): value is Options =>
  Array.isArray(value) || (typeof value === 'object' && value?.constructor === Object);

export function contradiction(
  call: string,
  old: string,
  now: string,
  code: ErrorCode = 'INVALID_ARGUMENT',
): QuorateError {
  return new QuorateError(
    code,
    `${call} got both ${now} and the deprecated ${old}, with different values. Give only ${now}.`,
    { fields: { [old]: `is deprecated, and contradicts ${now}` } },
  );
}

/** Returns the options of `map.watch(key, options)` or `map.watch({ prefix }, options)` as one object. */
export function watchOptions<Given extends object>(first: Given | string | undefined, second?: object): Given {
  const given = typeof first === 'string' ? { key: first } : first;
  return (second === undefined ? given : merged('map.watch', { ...given }, second, 'second argument')) as Given;
}

/**
 * Returns the result of `map.entries`, which a program can iterate over, or await for one page. The first page can be
 * iterated too, so a program that passes the result through a promise still gets every entry.
 */
export function entriesOrPage<Item>(
  given: unknown,
  iterate: () => AsyncIterable<Item>,
  read: () => Promise<Page<Item>>,
): AsyncIterable<Item> & Promise<Page<Item> & AsyncIterable<Item>> {
  const asksForPage = typeof given === 'object' && given !== null && ('limit' in given || 'after' in given);
  // A program that awaits a page expects wrong options to reject, so `iterate` must not throw for them here.
  const items = asksForPage ? undefined : iterate();
  // The iterator itself gets no `then`: a promise that is resolved with it must keep it.
  const open = (): AsyncIterator<Item> => (items ?? iterate())[Symbol.asyncIterator]();
  const entries = { [Symbol.asyncIterator]: open };
  const iterable = (page: Page<Item>): Page<Item> => Object.defineProperty(page, Symbol.asyncIterator, { value: open });
  let reading: Promise<Page<Item>> | undefined;
  for (const name of ['then', 'catch', 'finally'] as const) {
    const value = (...handlers: unknown[]): unknown => {
      reading ??= asksForPage ? read() : read().then(iterable);
      return Reflect.apply(reading[name], reading, handlers);
    };
    Object.defineProperty(entries, name, { value });
  }
  return entries as ReturnType<typeof entriesOrPage<Item>>;
}

/** One page of a map, sorted by key. */
export interface Page<Entry> {
  readonly entries: readonly Entry[];
  /** The `after` of the next page. Undefined on the last page. */
  readonly next: string | undefined;
}

/** The deprecated fields of types that have no name. `deprecated/types.ts` has those of the others. */
export interface Earlier {
  readonly calls: {
    /** @deprecated Use `concurrency`. */
    readonly maxConcurrent?: number;
  };
  readonly classify: {
    /** @deprecated Use `durationMs`. */
    readonly ms: number;
  };
  readonly trip: {
    /** @deprecated Use `durationMs`. */
    readonly ms?: number | undefined;
  };
  readonly acquire: {
    /** @deprecated Use `timeoutMs`, or `wait: false` for 0. */
    readonly maxWaitMs?: number | undefined;
  };
  readonly decision: {
    /** @deprecated Use `timeoutMs`, or `wait: false` for 0. */
    readonly waitMs?: number | undefined;
  };
}
