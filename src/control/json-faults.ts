/** Tells broken JSON from plain text, and says why it is broken. */
import { escapedCharacter, printable } from '../base/reporting/printable.ts';

/** A label at the start of a sentence: `[bug]`, `{name}` or `"Login"`. */
const label = /^(?:\[+[^[\]{}"“”]*\]+|\{+[^{}":“”]*\}+|"[^"]*"(?![\p{L}\p{N}]|\s*:\s*(?:["[{\d-]|true|false|null)))/u;

/** For text that is not valid JSON: reports whether it starts like JSON, and is no sentence that starts with a label. */
export function isMeantAsJson(typed: string): boolean {
  const start = typed.trimStart().slice(0, 4_096);
  if (!/^[[{"]/.test(start)) return false;
  const [first] = label.exec(start) ?? [];
  if (first === undefined) return true;
  const rest = start.slice(first.length).trimStart();
  if (/^[\s[\]{}",;]*$|^,\s*[[{"]/.test(rest)) return true;
  // Several values in a row, as in JSON Lines.
  return /^[[{"]/.test(rest) && [first, rest.split('\n', 1)[0] as string].every((one) => !jsonFault(one));
}

/** For plain text: names what stands around something that looks like JSON, or returns undefined. */
export function aroundJson(text: string): string | undefined {
  const [start, end] = [text.slice(0, 4_096), text.trimEnd().slice(-8)];
  // cmd.exe passes single quotes on.
  if (/^['‘“][[{]/.test(start) && /[\]}]['’”]$/.test(end)) return 'the quotes around it';
  if (/^```(json)?\s+[[{]/.test(start) && /[\]}]\s+```$/.test(end)) return 'the Markdown fence';
  return /^(\/\/.*\n)+[[{]/.test(start) && /[\]}]$/.test(end) ? 'the comment' : undefined;
}

export interface JsonFault {
  /** What is wrong, and what usually mends it. */
  readonly cause: string;
  /** Both are counted from 1. `JSON.parse` does not always name them. */
  readonly position?: { readonly line: number; readonly column: number } | undefined;
}

const rules = 'JSON needs straight double quotes around names and texts, and has no comments, trailing commas or NaN';

/** Returns what `JSON.parse` has against a text, or undefined. It builds the value, so call `measureJson` first. */
export function jsonFault(text: string): JsonFault | undefined {
  try {
    JSON.parse(text);
    return undefined;
  } catch (error) {
    if (!(error instanceof SyntaxError)) throw error;
    // What follows a double quote is a piece of the text, which may hold a secret.
    const message = error.message.replace(/,? ?(\.\.\.)?".*/s, '') || 'Unexpected word';
    const [, what = message, line, column] =
      /^(.*?)(?: in JSON)? at position \d+ \(line (\d+) column (\d+)\)/.exec(message) ?? [];
    const cause = `${printable(what).replace(/(?! )\p{Zs}/gu, escapedCharacter)}. ${rules}`;
    return { cause, position: line === undefined ? undefined : { line: Number(line), column: Number(column) } };
  }
}

/** Returns the rest of a sentence such as "The request is". */
export const describeFault = ({ cause, position }: JsonFault): string =>
  `not valid JSON${position ? ` at line ${position.line}, column ${position.column}` : ''}: ${cause}.`;
