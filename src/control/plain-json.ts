/** The JSON of `QUORATE_JSON=plain`, for scripts that expect dates as strings. It cannot be read back without loss. */
import { describeThrown } from '../base/thrown.ts';

export const wantsPlainJson = (): boolean => globalThis.process?.env?.['QUORATE_JSON'] === 'plain';

export const writePlain = (value: unknown, indent?: number): string =>
  JSON.stringify(plain(value), undefined, indent) ?? 'null';

function plain(value: unknown): unknown {
  if (typeof value === 'bigint') return { $bigint: String(value) };
  if (value instanceof Uint8Array) return { $bytes: value.toBase64() };
  if (value instanceof Map) return { $map: plain([...value]) };
  if (value instanceof Error) return { $error: plain(describeThrown(value)) };
  if (Array.isArray(value)) return value.map(plain);
  if (typeof value !== 'object' || value === null || value instanceof Date) return value;
  return Object.fromEntries(Object.entries(value).map(([key, item]) => [key, plain(item)]));
}
