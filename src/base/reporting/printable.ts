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

export const escapedCharacter = (character: string): string =>
  `\\u{${(character.codePointAt(0) as number).toString(16)}}`;

export const withoutStop = (text: string): string => text.replace(/\.$/, '');
