/**
 * Declarative binary records. Each field is declared once, in wire order, so the encoder and the decoder cannot
 * diverge. Invalid input is handled as described for `Reader`.
 */
import type { Reader, Writer } from './byte-fields.ts';

/** The encoder and decoder of one type. */
export interface Field<T> {
  readonly write: (writer: Writer, value: T) => void;
  readonly read: (reader: Reader) => T;
}

/** The type that a field or a record decodes to. */
export type ValueOf<F> = F extends Field<infer T> ? Readonly<T> : never;

export const uint: Field<number> = { write: (w, value) => w.uint(value), read: (r) => r.uint() };
export const bool: Field<boolean> = { write: (w, value) => w.uint(value ? 1 : 0), read: (r) => r.bool() };
/** A SHA-256 digest: hexadecimal in memory, 32 bytes on the wire. */
export const digest: Field<string> = { write: (w, value) => w.digest(value), read: (r) => r.digest() };

export function blob(maxLength: number): Field<Uint8Array> {
  return { write: (w, value) => w.bytes(value), read: (r) => r.bytes(maxLength) };
}

/** Returns a field for ASCII text. */
export function text<T extends string>(maxLength: number): Field<T> {
  return { write: (w, value) => w.text(value), read: (r) => r.text(maxLength) as T };
}

export function list<T>(maxItems: number, item: Field<T>): Field<readonly T[]> {
  return { write: (w, value) => w.list(value, item.write), read: (r) => r.list(maxItems, item.read) };
}

export function record<T extends object>(fields: { readonly [Name in keyof T]-?: Field<T[Name]> }): Field<T> {
  const named = Object.entries(fields) as [keyof T, Field<unknown>][];
  return {
    write(writer, value) {
      for (const [name, field] of named) field.write(writer, value[name]);
    },
    read(reader) {
      const value: Partial<Record<keyof T, unknown>> = {};
      for (const [name, field] of named) value[name] = field.read(reader);
      return value as T;
    },
  };
}
