/** Tells broken JSON from plain text, and says where it breaks and why. `JSON.parse` often names neither. */
import { type Position, positionIn } from '../base/encoding/text.ts';
import { printable } from '../base/reporting/printable.ts';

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
  return /^[[{"]/.test(rest) && [first, rest.split('\n', 1)[0] as string].every((one) => !firstFault(one));
}

/** For plain text: names what stands around something that looks like JSON, or returns undefined. */
export function aroundJson(text: string): string | undefined {
  const [start, end] = [text.slice(0, 4_096), text.trimEnd().slice(-8)];
  // cmd.exe passes single quotes on.
  if (/^['‘“][[{]/.test(start) && /[\]}]['’”]$/.test(end)) return 'the quotes around it';
  if (/^```(json)?\s+[[{]/.test(start) && /[\]}]\s+```$/.test(end)) return 'the Markdown fence';
  return /^(\/\/.*\n)+[[{]/.test(start) && /[\]}]$/.test(end) ? 'the comment' : undefined;
}

export interface JsonFault extends Position {
  /** What is wrong, as a clause. */
  readonly cause: string;
  /** The text around the fault. */
  readonly near: string;
}

/** Describes the first fault of a text, or returns undefined if it is valid JSON. */
export function jsonFault(text: string): JsonFault | undefined {
  const fault = firstFault(text);
  if (fault === undefined) return undefined;
  const { at, cause } = fault;
  const [from, to] = [Math.max(0, at - 30), at + 30];
  const around = printable(text.slice(from, to).toWellFormed().replace(/\s+/g, ' ').trim());
  return { ...positionIn(text, at), cause, near: `${from > 0 ? '…' : ''}${around}${to < text.length ? '…' : ''}` };
}

interface Fault {
  readonly at: number;
  readonly cause: string;
}

type Expected = 'a value' | 'a name in double quotes' | 'a colon' | 'a comma' | 'the end';

const space = /[ \t\r\n]*/y;
const scalar = /(?:true|false|null|-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?)(?![\w.+-])/y;
const ordinary = /[ !#-[\]-\uffff]*/y;
const escaped = /\\(?:["\\/bfnrt]|u[0-9a-fA-F]{4})/y;

/** Returns the offset after the match at `at`, or `at` if there is none. */
function after(pattern: RegExp, text: string, at: number): number {
  pattern.lastIndex = at;
  return pattern.test(text) ? pattern.lastIndex : at;
}

/**
 * Follows the grammar of RFC 8259, without recursion. `jsonc-parser` cannot do this here: an application that is bundled
 * with it fails to load, and it names neither the place of a fault within a string nor one in a deeply nested text.
 */
function firstFault(text: string): Fault | undefined {
  const closers: string[] = [];
  const afterValue = (): Expected => (closers.length === 0 ? 'the end' : 'a comma');
  let expected = 'a value' as Expected;
  let previous = '';
  for (let at = after(space, text, 0); ; at = after(space, text, at)) {
    const [found, closer] = [text[at], closers.at(-1)];
    if (found === undefined) {
      if (expected === 'the end') return undefined;
      const missing = expected === 'a comma' ? `the closing ${closer}` : expected;
      return { at: text.trimEnd().length, cause: `it ends where ${missing} must follow` };
    }
    let end: number | Fault = at + 1;
    if (found === closer && (expected === 'a comma' || previous === '[' || previous === '{')) {
      closers.pop();
      expected = afterValue();
    } else if (found === ',' && expected === 'a comma') {
      expected = closer === '}' ? 'a name in double quotes' : 'a value';
    } else if (found === ':' && expected === 'a colon') expected = 'a value';
    else if (found === '"' && (expected === 'a value' || expected === 'a name in double quotes')) {
      end = afterString(text, at);
      expected = expected === 'a value' ? afterValue() : 'a colon';
    } else if ((found === '[' || found === '{') && expected === 'a value') {
      closers.push(found === '[' ? ']' : '}');
      if (found === '{') expected = 'a name in double quotes';
    } else if (expected === 'a value' && after(scalar, text, at) > at) {
      end = after(scalar, text, at);
      expected = afterValue();
    } else return { at, cause: causeOf(text, at, expected, previous, closer) };
    if (typeof end !== 'number') return end;
    at = end;
    previous = found;
  }
}

function afterString(text: string, start: number): number | Fault {
  for (let at = after(ordinary, text, start + 1); ; at = after(ordinary, text, after(escaped, text, at))) {
    if (text[at] === '"') return at + 1;
    if (after(escaped, text, at) > at) continue;
    if (text[at] === '\\') return { at, cause: 'a backslash in a string must be doubled' };
    if (at < text.length && text[at] !== '\n') {
      return { at, cause: 'a tab or control character in a string must be escaped' };
    }
    const curly = text.slice(start, at).search(/[“”]/);
    if (curly >= 0) return { at: start + curly, cause: curlyQuotes };
    return { at: start, cause: 'the string that starts here has no closing quote on its line' };
  }
}

const curlyQuotes = 'it has curly quotes, and JSON needs straight ones (")';
const shellHint = "If the shell removed them, put the JSON in single quotes, or pipe it in with '-'";

function causeOf(text: string, at: number, expected: Expected, previous: string, closer = ''): string {
  const rest = text.slice(at, at + 40);
  const [found = ''] = /^[\p{L}\p{N}_$.+-]+|^./su.exec(rest) ?? [];
  if (/^[“”„‘’«»]/.test(rest)) return curlyQuotes;
  if (found === "'") return 'it has single quotes, and JSON needs double ones';
  if (rest.startsWith('\\"')) return 'a quote has a backslash before it, which this shell does not need';
  if (/^(\/[/*]|#)/.test(rest)) return 'JSON has no comments';
  if (found === closer && previous === ',') return `a comma before ${closer} is not allowed`;
  if (/^[\p{Z}\p{C}]/u.test(rest)) {
    return `it has the invisible character U+${rest.codePointAt(0)?.toString(16).toUpperCase().padStart(4, '0')}`;
  }
  if (expected === 'the end' && /^[[{"]/.test(rest)) {
    return "a second value follows the first. JSON Lines are read by 'tasks add --lines', and must end with LF or CRLF";
  }
  if (expected === 'a value' && /^(True|False|None|NaN|-?Infinity|undefined|TRUE|FALSE|NULL)$/.test(found)) {
    return `JSON has no ${found}, only numbers, true, false and null`;
  }
  if (expected === 'a value' && /^[\d.+-]/.test(found))
    return `${found} is not a JSON number, and has no double quotes`;
  if ((expected === 'a value' || expected === 'a name in double quotes') && /^[\p{L}\p{N}_$]/u.test(found)) {
    return `${found} has no double quotes${text.includes('"') || closer === '' ? '' : `. ${shellHint}`}`;
  }
  return `${expected === 'a comma' ? `a comma or ${closer}` : expected} must come here, not ${printable(found)}`;
}
