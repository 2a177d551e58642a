/** Reads the errors of providers by their fields, which `APICallError`, the gateway's errors and error parts share. */

import { parseRetryAfter } from '../../base/moments.ts';

interface ProviderError {
  readonly statusCode?: unknown;
  readonly name?: unknown;
  readonly code?: unknown;
  readonly isRetryable?: unknown;
  readonly responseHeaders?: Readonly<Record<string, string>>;
  readonly cause?: ProviderError;
}

/** The pause after a 429 that names no time. */
const usualPauseMs = 1_000;

const fieldsOf = (error: unknown): ProviderError => Object(error);

export function statusOf(error: unknown): number | undefined {
  const { statusCode, cause } = fieldsOf(error);
  return [statusCode, cause?.statusCode].find((code) => typeof code === 'number');
}

/** Reports whether the provider is at fault. Before it has answered, an unknown error is a mistake of the caller. */
export function isProviderFault(error: unknown, hasAnswered: boolean): boolean {
  const status = statusOf(error);
  if (status === undefined) return hasAnswered || fieldsOf(error).isRetryable === true;
  return status === 408 || status < 400 || status >= 500;
}

/** Reports whether the provider, or its adapter, will never take this prompt. */
export function isRefusal(error: unknown): boolean {
  const { name, code } = fieldsOf(error);
  return (
    [400, 413, 415, 422].includes(statusOf(error) ?? 0) ||
    code === 'context_length_exceeded' ||
    /^AI_(UnsupportedFunctionality|InvalidPrompt|InvalidDataContent)Error$/.test(String(name))
  );
}

/** Returns how long the provider wants no calls, in milliseconds. */
export function pauseMsOf(error: unknown, now: number): number {
  const status = statusOf(error);
  if (status !== 429 && status !== 503) return 0;
  return toldPauseMs(error, now) ?? (status === 429 ? usualPauseMs : 0);
}

/** Returns the time that the headers of an error name for the next attempt, in milliseconds from `now`. */
export function toldPauseMs(error: unknown, now: number): number | undefined {
  const { responseHeaders, cause } = fieldsOf(error);
  const given = Object.entries(responseHeaders ?? cause?.responseHeaders ?? {});
  const headers = new Map(given.map(([name, value]) => [name.toLowerCase(), String(value).trim()]));
  const ms = headers.get('retry-after-ms') ?? '';
  if (/^\d+(\.\d+)?$/.test(ms)) return Number(ms);
  // The provider's clock may differ from ours.
  return parseRetryAfter(headers.get('retry-after') ?? '', Date.parse(headers.get('date') ?? '') || now);
}
