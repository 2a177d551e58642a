/** Copies the fields of an error as plain, bounded data without credentials, because errors reach logs and disks. */
import { isError, readable } from './errors.ts';
import type { Value } from './value.ts';

export type Fields = { readonly [name: string]: Value };

/** Marks a cut or a credential: in a text, as a value, as the last item of a list, or as the name of a field. */
export const gap = '…';

const maxFields = 64;
const maxNameLength = 128;
const maxFieldDepth = 8;
const maxBigint = 1n << 512n;

const secret = [
  'authorization|cookies?|passw(?:or)?d|passphrase|secrets?|credentials?|token|jwt|signature',
  '(?:api|access|private|secret|subscription|signing|network)[-_]?keys?|\\b(?:auth|pass|pwd)',
].join('|');
const secretName = new RegExp(`(?:${secret})$`, 'i');
/** `key` is a credential only among the parameters of a request. */
const secretParameter = /(?:params|query)\.(?:key|sig)$/i;
/** Credentials in a query or form, JSON, a URL, a header and PEM. The group that matches precedes the secret. */
const secretText = new RegExp(
  [
    `((?:${secret}|[?&](?:key|sig))=)[^&\\s"]+`,
    `((?:${secret})" ?: ?")(?:[^"\\\\]|\\\\.)+`,
    '(://)[^/\\s@"]+(?=@)',
    '(\\bbearer )[\\w.~+/=-]{8,}',
    '(private key-----)[^]+',
  ].join('|'),
  'gi',
);

/** Returns well-formed text of at most `length` characters. */
export function cutText(text: string, length: number): string {
  if (text.length <= length) return text.toWellFormed();
  const start = text.slice(0, Math.max(0, length - 1)).replace(/[\ud800-\udbff]$/, '');
  return (start.endsWith(gap) ? start : start + gap).toWellFormed();
}

export const fieldOf = (source: unknown, name: string | number): unknown =>
  readable(() => (source as Record<string, unknown> | undefined)?.[name]);

/** Also true for plain objects of other realms. */
export function isPlain(value: unknown): value is Readonly<Record<string, unknown>> {
  if (typeof value !== 'object' || value === null) return false;
  const isBare = (prototype: unknown): boolean => prototype === null || Object.getPrototypeOf(prototype) === null;
  return readable(() => isBare(Object.getPrototypeOf(value))) === true;
}

/**
 * Copies the named fields, and cuts each to about `room` bytes. Sizes are never overestimated, so a copy that fits into
 * `room` is unchanged when it is copied again.
 */
export function copyFields(source: unknown, names: readonly string[], room: number): Record<string, Value> {
  const fields: Record<string, Value> = {};
  const real = names.filter((name) => name !== gap);
  for (const name of real.slice(0, maxFields)) {
    const value = new Copier(room).field(name, fieldOf(source, name), 0);
    if (value !== undefined) fields[name] = value;
  }
  if (real.length > maxFields || real.length < names.length) fields[gap] = true;
  return fields;
}

class Copier {
  #room: number;
  readonly #path: object[] = [];
  /** The name of the field that is being copied. */
  #within = '';

  constructor(room: number) {
    this.#room = room;
  }

  field(name: string, value: unknown, depth: number): Value {
    if (name === '__proto__' || name.length > maxNameLength || !name.isWellFormed()) return undefined;
    const isFencingToken = name === 'token' && typeof value === 'number';
    const outer = this.#within;
    const isSecret = secretName.test(name) || secretParameter.test(`${outer}.${name}`);
    if (value !== undefined && isSecret && !isFencingToken) return gap;
    this.#within = name;
    const copy = this.#copy(value, depth);
    this.#within = outer;
    return copy;
  }

  #copy(value: unknown, depth: number): Value {
    if (typeof value === 'string') return this.#text(value);
    this.#room -= 1;
    if (value === null || typeof value === 'number' || typeof value === 'boolean') return value;
    if (typeof value === 'bigint') return value < maxBigint && value > -maxBigint ? value : gap;
    if (typeof value !== 'object') return undefined;
    if (depth >= maxFieldDepth || this.#path.includes(value)) return gap;
    this.#path.push(value);
    const copy = readable(() => this.#object(value, depth + 1));
    this.#path.pop();
    return copy;
  }

  #text(text: string): string {
    const room = Math.max(this.#room, 1);
    // The margin lets the pattern see the end of a credential that begins before the cut.
    const seen = cutText(text, room + 1_024);
    const kept = cutText(seen.replace(secretText, `$1$2$3$4$5${gap}`), room);
    this.#room -= 1 + kept.length;
    return kept;
  }

  /** Returns undefined for instances of other classes: sockets, requests and clients lead to credentials. */
  #object(value: object, depth: number): Value {
    if (Array.isArray(value) || value instanceof Set) return this.#list(value, depth);
    if (value instanceof Date) return Number.isNaN(value.getTime()) ? undefined : new Date(value.getTime());
    if (value instanceof URL) return this.#text(value.href);
    if (value instanceof Uint8Array) {
      if (value.length > this.#room) return gap;
      this.#room -= value.length;
      return new Uint8Array(value);
    }
    if (value instanceof Map) return new Map(this.#entries(value.keys(), (name) => value.get(name), depth));
    if (!isError(value) && !isPlain(value)) return undefined;
    const own = Object.keys(value);
    const names = isError(value) ? new Set(['name', 'message', ...own.filter((name) => name !== 'stack')]) : own;
    return Object.fromEntries(this.#entries(names, (name) => fieldOf(value, name), depth));
  }

  #list(items: Iterable<unknown>, depth: number): Value {
    const list: Value[] = [];
    for (const item of items) {
      if (this.#room <= 0) return [...list, gap];
      list.push(this.#copy(item, depth));
    }
    return list;
  }

  #entries(names: Iterable<unknown>, read: (name: string) => unknown, depth: number): [string, Value][] {
    const entries: [string, Value][] = [];
    for (const name of names) {
      if (this.#room <= 0) return [...entries, [gap, true]];
      this.#room -= typeof name === 'string' ? 1 + name.length : 1;
      if (typeof name !== 'string') continue;
      const value = this.field(name, read(name), depth);
      if (value !== undefined) entries.push([name, value]);
    }
    return entries;
  }
}
