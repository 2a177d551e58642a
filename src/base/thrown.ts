/** The one form in which a thrown value is sent, stored and shown, and the way back to an `Error`. */

import { PayloadWriter } from './encoding/payload-writer.ts';
import { type ErrorCode, isDeclined, isError, isQuorateError, messageOf, QuorateError, readable } from './errors.ts';
import { copyFields, cutText, type Fields, fieldOf, gap, isPlain } from './thrown-fields.ts';

/**
 * An error of your code as plain data, which is how records and events hold it.
 *
 * @remarks
 * When your handler, step, task or supervised agent throws, its caller gets a `QuorateError` whose `cause` is your
 * error. For a call within one process, that is the thrown value itself. An error that was sent or stored is rebuilt
 * with the same name, message, code, fields, `cause` and `errors`, but differs in these ways:
 * - **Class.** Built-in classes, `QuorateError`, `NonRetryableError` and `PublicError` are kept. To recognise your own
 *   classes, compare `name` or `code`.
 * - **Stack.** The stack stays in the log of the node that ran the code. A `TypeError`, `ReferenceError`, `RangeError`
 *   or `SyntaxError` is logged as a warning, and so is the error of a run that nobody awaits or that keeps failing. To
 *   see other errors, set `logLevel: 'debug'`.
 * - **Fields.** Plain data is kept. Functions and class instances, such as sockets and `Headers`, are left out.
 * - **Credentials.** A field whose name ends in `authorization`, `cookie`, `password`, `secret`, `token`, `apiKey` or
 *   similar becomes `…`, at any depth. So do such values in a field's URL, form or JSON text. **Error messages are not
 *   searched for credentials**, and neither is `data.data` of a failed call.
 * - **Size.** An error is cut to 16 KiB, or to 2 KiB for a supervised agent. The largest fields are cut first and
 *   messages last, and a long chain of causes loses its middle. `…` marks each cut.
 */
export type Thrown = {
  readonly name: string;
  readonly message: string;
  /** A code that is not a string is in `fields`. */
  readonly code?: string;
  /** The class that the error extends, if its name does not tell: a built-in one, `NonRetryableError` or `PublicError`. */
  readonly base?: string;
  /** The `data` of a `QuorateError`. */
  readonly data?: Fields;
  /** The error's other own, enumerable fields. */
  readonly fields?: Fields;
  readonly cause?: Thrown;
  /** The errors of an `AggregateError`. */
  readonly errors?: readonly Thrown[];
};

/**
 * Throw a `NonRetryableError`, or a subclass, to fail a step or task at once, without further attempts. This also works
 * from inside an agent that the step or task calls. `isNonRetryable(error)` recognises it there too.
 *
 * @remarks
 * If an agent is healthy but will not do what a message asks, throw
 * `new QuorateError('REJECTED', why, { reason: 'declined' })`. That also ends the attempts, and does not open the
 * caller's circuit breaker.
 *
 * Work that a rate limit or an open breaker has blocked is repeated after `retryAfterMs`, and does not use up an
 * attempt. This covers `RATE_LIMITED`, `REJECTED` with `rate-limited` or `circuit-open`, and `UNDECIDED` if every call
 * was blocked.
 *
 * A call with an `idempotencyKey` runs its handler only once. If that handler hits a rate limit, repeats of the call
 * get the same error until the key is forgotten after 5 minutes.
 *
 * @example
 * if (response.status === 404) throw new NonRetryableError('No such customer', { cause: error });
 */
export class NonRetryableError extends Error {
  override name = 'NonRetryableError';
}

/**
 * Throw a `PublicError`, or a subclass, to tell a user why her request has failed. A client gets its message, and its
 * name and `code` as the `cause`, also from within a step, a task or another agent. Of any other error it learns only
 * that the request has failed, and the log of its node has the rest. It ends the attempts of a step or task.
 *
 * @example
 * if (amount > state.credits) throw new PublicError('Not enough credits.');
 */
export class PublicError extends NonRetryableError {
  override name = 'PublicError';
}

export const isPublic = (error: unknown): boolean => classOf(error) === 'PublicError';

/**
 * An error that is sent or stored, with its causes. A larger one is shortened.
 * @limit Values
 */
export const maxThrownBytes = 16 * 1024;
/**
 * Errors in a chain of causes that is sent or stored. A longer chain loses its middle.
 * @limit Values
 */
const maxErrors = 20; // This also keeps the nesting within what can be encoded.
const maxSiblings = 8;
/** How far a chain is followed in search of its end. A getter can make it endless. */
const maxLinks = 1_000;
const maxMessage = 4_096;
const maxName = 256;

/**
 * Reports whether `error` is a `NonRetryableError` or a `REJECTED` with the reason `declined`, or the failure of a
 * call, step, task or run that one of these caused.
 */
export function isNonRetryable(error: unknown): boolean {
  for (const link of chainOf(error)) {
    if (classOf(link) === 'NonRetryableError' || isPublic(link) || isDeclined(link)) return true;
    if (!isQuorateError(link, 'HANDLER_FAILED') && !isQuorateError(link, 'WORKFLOW_FAILED')) break;
  }
  return false;
}

const classes = new Map<unknown, new (...args: never[]) => Error>(
  Object.entries({
    PublicError,
    NonRetryableError,
    QuorateError,
    AggregateError,
    DOMException,
    EvalError,
    RangeError,
    ReferenceError,
    SyntaxError,
    TypeError,
    URIError,
  }),
);

/** Returns the name of the known class of an error. The name decides for other realms and other copies of Quorate. */
function classOf(error: unknown): string | undefined {
  if (!isError(error)) return undefined;
  for (const [name, known] of classes) if (readable(() => error instanceof known)) return name as string;
  const name = fieldOf(error, 'name');
  if (name === 'QuorateError' && typeof fieldOf(error, 'code') !== 'string') return undefined;
  return classNamed(name);
}

/** A `DOMException` is named after its cause, such as `AbortError`. */
const classNamed = (name: unknown): string | undefined =>
  classes.has(name) && name !== 'DOMException' ? (name as string) : undefined;

/** Returns a thrown value and its causes, each once. */
function chainOf(thrown: unknown): unknown[] {
  const chain = new Set([thrown]);
  for (const link of chain) {
    const cause = isError(link) || isPlain(link) ? fieldOf(link, 'cause') : undefined;
    if (cause !== undefined && cause !== null && chain.size < maxLinks) chain.add(cause);
  }
  return [...chain];
}

/** The codec's own writer may be in the middle of a value that holds this error. */
const writer = new PayloadWriter();

/**
 * Describes any thrown value in at most `maxBytes`, which must be at least 1,024. Never throws. To fit, it cuts the
 * largest fields first, and messages last.
 */
export function describeThrown(thrown: unknown, maxBytes: number = maxThrownBytes): Thrown {
  const fits = (described: Thrown): boolean =>
    readable(() => {
      writer.begin(maxBytes);
      writer.value(described);
      return writer.finish();
    }) !== undefined;
  const whole = describeChain(thrown, { left: maxErrors });
  if (fits(whole)) return whole;
  for (const limits of cuts) {
    const smaller = shrunk(whole, limits);
    if (fits(smaller)) return smaller;
  }
  const ends = describeChain(thrown, { left: 2 });
  const smaller = shrunk(ends, { fields: 0, data: 64, message: 256, name: 32 });
  return fits(smaller) ? smaller : shrunk(ends, { fields: 0, data: 0, message: 64, name: 32 });
}

/** The room for each field and each entry of `data` in bytes, and the lengths of texts. */
type Limits = Readonly<Record<'fields' | 'data' | 'message' | 'name', number>>;

/** Short entries of `data` outlast long messages, because `retryAfterMs` and `reason` decide what a caller does. */
const cuts: readonly Limits[] = [
  ...[4_096, 1_024, 256, 64].map((room) => ({ fields: room, data: room, message: maxMessage, name: maxName })),
  ...[maxMessage, 1_024, 256, 64].map((message) => ({ fields: 0, data: 64, message, name: maxName })),
];

function shrunk(thrown: Thrown, limits: Limits): Thrown {
  const { name, message, code, data, fields, cause, errors } = thrown;
  const within = (all: Fields, room: number): Fields => copyFields(all, room === 0 ? [gap] : Object.keys(all), room);
  return {
    ...thrown,
    name: cutText(name, limits.name),
    message: cutText(message, limits.message),
    ...(code !== undefined && { code: cutText(code, limits.name) }),
    ...(data && { data: within(data, limits.data) }),
    ...(fields && { fields: within(fields, limits.fields) }),
    ...(cause && { cause: shrunk(cause, limits) }),
    ...(errors && { errors: errors.map((error) => shrunk(error, limits)) }),
  };
}

/** The number of errors that may still be added. */
interface ErrorBudget {
  left: number;
}

function describeChain(thrown: unknown, budget: ErrorBudget): Thrown {
  const chain = chainOf(thrown);
  // A long chain loses its middle, because the last cause is usually the reason.
  const head = Math.ceil(budget.left / 2);
  const isCut = chain.length > budget.left;
  if (isCut) chain.splice(head, chain.length - budget.left);
  budget.left -= chain.length;
  return chain
    .map((link, index) => describeLink(link, budget, isCut && index === head - 1))
    .reduceRight((cause, link) => ({ ...link, cause }));
}

/** Names that have a place of their own in `Thrown`, or that would change how a revived error behaves. */
const isReserved = (name: string): boolean =>
  name in Object.prototype || ['name', 'message', 'stack', 'cause', 'toJSON'].includes(name);

function describeLink(link: unknown, budget: ErrorBudget, isCut: boolean): Thrown {
  if (!isError(link) && !isPlain(link)) {
    return { name: 'Error', message: cutText(messageOf(link), maxMessage), ...(isCut && { fields: { [gap]: true } }) };
  }
  const known = classOf(link);
  const name = cutText((isError(link) && textOf(link, 'name')) || 'Error', maxName);
  const code = fieldOf(link, 'code');
  const members = membersOf(link, known);
  const errors: Thrown[] = [];
  for (const member of members?.slice(0, maxSiblings) ?? []) {
    if (budget.left > 0) errors.push(describeChain(member, budget));
  }
  const names = new Set(keysOf(link).filter((key) => !isReserved(key)));
  if (typeof code === 'string') names.delete('code');
  if (typeof code === 'number') names.add('code');
  if (members !== undefined) names.delete('errors');
  if (known === 'QuorateError') names.delete('data');
  if (isCut || errors.length < (members?.length ?? 0)) names.add(gap);
  const fields = copyFields(link, [...names], maxThrownBytes);
  const given = known === 'QuorateError' ? fieldOf(link, 'data') : undefined;
  const data = copyFields(given, keysOf(given), maxThrownBytes);
  // Node reports a refused connection to a host with several addresses as an AggregateError without a message.
  const message =
    (isError(link) ? textOf(link, 'message') : messageOf(link)) || errors.map((error) => error.message).join('; ');
  return {
    name,
    message: cutText(message, maxMessage),
    ...(typeof code === 'string' && { code: cutText(code, maxName) }),
    ...(known !== undefined && known !== classNamed(name) && { base: known }),
    ...(keysOf(data).length > 0 && { data }),
    ...(keysOf(fields).length > 0 && { fields }),
    ...(errors.length > 0 && { errors }),
  };
}

const keysOf = (value: unknown): string[] =>
  (typeof value === 'object' && value !== null && readable(() => Object.keys(value))) || [];

const textOf = (error: Error, name: 'name' | 'message'): string =>
  readable(() => String(error[name] ?? '')) ?? (name === 'name' ? 'Error' : 'something that cannot be read');

/** Returns the first of the errors that an error gathers. A list of other things named `errors` is an ordinary field. */
function membersOf(error: unknown, known: string | undefined): unknown[] | undefined {
  const first = firstOf(fieldOf(error, 'errors'), maxSiblings + 1);
  if (first === undefined) return undefined;
  return known === 'AggregateError' || (first.length > 0 && first.every(isError)) ? first : undefined;
}

const firstOf = (list: unknown, count: number): unknown[] | undefined =>
  readable(() =>
    Array.isArray(list) ? Array.from({ length: Math.min(list.length, count) }, (_, at) => list[at]) : undefined,
  );

/** Reads a `Thrown` that another node wrote, in whatever shape. Never throws. */
export const thrownIn = (value: unknown): Thrown => describeThrown(revive(value, { left: 2 * maxErrors }));

/**
 * Returns an error with the described name, message, code, fields and causes. It is an instance of its built-in class,
 * of `QuorateError` or of `NonRetryableError`, but not of an application's class.
 */
export const reviveThrown = (thrown: Thrown): Error => revive(thrown, { left: maxErrors });

function revive(value: unknown, budget: ErrorBudget): Error {
  budget.left -= 1;
  const text = (key: string): string | undefined => {
    const found = fieldOf(value, key);
    return typeof found === 'string' ? found : undefined;
  };
  const name = text('name') ?? 'Error';
  const message = typeof value === 'string' ? value : (text('message') ?? '');
  const code = text('code');
  const error = construct(text('base') ?? classNamed(name) ?? 'Error', name, message, code, fieldOf(value, 'data'));
  const define = (key: string, field: unknown, enumerable: boolean): void => {
    Object.defineProperty(error, key, { value: field, enumerable, writable: true, configurable: true });
  };
  if (error instanceof DOMException) define('code', undefined, false); // The description decides, not the name.
  const fields = fieldOf(value, 'fields');
  for (const key of isPlain(fields) ? keysOf(fields) : []) {
    const isOwn = error instanceof QuorateError && key === 'data';
    if (!isReserved(key) && !isOwn) define(key, fieldOf(fields, key), true);
  }
  if (error.name !== name) define('name', name, false);
  if (code !== undefined) define('code', code, true);
  // The frames of this function would point to the wrong place.
  define('stack', headOf(name, message), false);
  const cause = fieldOf(value, 'cause');
  if (cause !== undefined && budget.left > 0) define('cause', revive(cause, budget), false);
  const errors = (firstOf(fieldOf(value, 'errors'), maxSiblings + 1) ?? []).flatMap((member) =>
    budget.left > 0 ? [revive(member, budget)] : [],
  );
  if (errors.length > 0) define('errors', errors, false);
  return error;
}

function construct(base: string, name: string, message: string, code: string | undefined, data: unknown): Error {
  if (base === 'AggregateError') return new AggregateError([], message);
  if (base === 'DOMException') return new DOMException(message, name);
  if (base !== 'QuorateError') return new ((classes.get(base) ?? Error) as ErrorConstructor)(message);
  if (code === undefined) return new Error(message);
  return new QuorateError(code as ErrorCode, message, isPlain(data) ? data : {});
}

const headOf = (name: string, message: string): string => (message === '' ? name : `${name}: ${message}`);

/**
 * Returns the chain as one line, for example
 * `TypeError: fetch failed, caused by Error: certificate has expired (CERT_HAS_EXPIRED)`. It does not repeat a message
 * that the previous error quotes.
 */
export function explainThrown(thrown: Thrown): string {
  return explain(thrown, '').replace(/\s+/g, ' ');
}

/** Explains the causes of an error, from the first that its message does not quote. Undefined if there is none. */
export function explainCauses({ message, cause }: Thrown): string | undefined {
  let untold = cause;
  while (untold !== undefined && untold.errors === undefined && message.includes(untold.message)) untold = untold.cause;
  return untold && explainThrown(untold);
}

/** Appends the untold causes of an error to a text that quotes its message. */
export function withCauses(text: string, thrown: Thrown): string {
  const causes = explainCauses(thrown);
  return causes === undefined ? text : `${text.replace(/\.$/, '')}, caused by ${causes}`;
}

function explain({ name, message, code, fields, cause, errors = [] }: Thrown, said: string): string {
  const label = code ?? (typeof fields?.['code'] === 'number' ? String(fields['code']) : undefined);
  const head = headOf(name, `: ${said}`.endsWith(`: ${message}`) ? '' : message);
  const coded = label === undefined || message.includes(label) ? head : `${head} (${label})`;
  const untold = errors.filter((error) => error.cause !== undefined || !message.includes(error.message));
  const members = untold.length === 0 ? '' : ` [${untold.map((error) => explain(error, '')).join('; ')}]`;
  const line = coded + members;
  return cause === undefined ? line : `${line.replace(/\.$/, '')}, caused by ${explain(cause, message)}`;
}
