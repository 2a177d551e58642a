/** Values as people see and type them: the form of `json-form.ts`, or plain text. */
import { isQuorateError } from '../base/errors.ts';
import { printableJson } from '../base/reporting/printable.ts';
import type { Value } from '../base/value.ts';
import { isMeantAsJson } from './json-faults.ts';
import { readValue, writeValue } from './json-form.ts';
import { wantsPlainJson, writePlain } from './plain-json.ts';

/** Reads JSON that a person or a script has typed. Throws like `readValue`. */
export const fromJson = (text: string): Value => (wantsPlainJson() ? JSON.parse(text) : readValue(text));

/** Writes a value so that it is safe to print. */
export function toJson(value: unknown, indent?: number): string {
  return printableJson((wantsPlainJson() ? writePlain : writeValue)(value, indent));
}

/**
 * Parses a message as JSON, or else returns it as plain text. Returns undefined for text that is meant as JSON but is
 * not valid, so that a missing quote is reported instead of sent. Throws for a broken tag, and for too large a value.
 */
export function parseMessage(typed: string): { readonly value: Value } | undefined {
  try {
    return { value: fromJson(typed) };
  } catch (error) {
    if (error instanceof SyntaxError) return isMeantAsJson(typed) ? undefined : { value: typed };
    // Plain text can fail the measuring too, with its brackets. It is too large to be parsed, so its ends decide.
    const isBracketed = /^\s*[[{]/.test(typed) && /[\]}]$/.test(typed.trimEnd());
    if (isQuorateError(error, 'INVALID_ARGUMENT') || isBracketed || isMeantAsJson(typed)) throw error;
    return { value: typed };
  }
}

/** Formats a value for scripts: strings are returned unchanged, and other values as JSON. */
export function plainValue(value: unknown): string {
  return typeof value === 'string' ? value : toJson(value ?? null);
}

/** Formats a value like `plainValue`, and cuts it after `most` characters. */
export function preview(value: unknown, most: number): string {
  const text = plainValue(value);
  return text.length <= most ? text : `${text.slice(0, most - 1).toWellFormed()}…`;
}
