/** Escapes untrusted text for terminals and logs. Raw text could clear the screen, hide output or set the clipboard. */
import { withReadableIds } from './run-names.ts';

/** Control characters, invisible and bidirectional format characters, lone surrogates and line separators. */
const steering = /[\p{Cc}\p{Cf}\p{Cs}\p{Zl}\p{Zp}]/gu;

/** Returns the text as one line, with readable ids, and with control characters and line breaks escaped as `\u{…}`. */
export function printable(text: string): string {
  return withReadableIds(text).replace(steering, escapedCharacter);
}

/** Escapes like `printable`, but keeps line breaks and tabs. */
export function printableLines(text: string): string {
  const lines = text.replaceAll('\r\n', '\n');
  return lines.replace(steering, (found) => (found === '\n' || found === '\t' ? found : escapedCharacter(found)));
}

/** JSON escapes only some terminal control characters. Escaping the others does not change the value. */
export function printableJson(text: string): string {
  return text.replace(/[\u007f-\u009f\u2028\u2029\p{Cf}]/gu, escapedInJson);
}

/** Escapes each UTF-16 code unit of a character. Characters above U+FFFF have two. */
function escapedInJson(character: string): string {
  const units = Array.from({ length: character.length }, (_, at) => character.charCodeAt(at));
  return units.map((unit) => `\\u${unit.toString(16).padStart(4, '0')}`).join('');
}

export const escapedCharacter = (character: string): string =>
  `\\u{${(character.codePointAt(0) as number).toString(16)}}`;

export const withoutStop = (text: string): string => text.replace(/\.$/, '');
