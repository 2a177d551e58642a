/** The forms in which editors and shells save a text. The text needs a letter such as ë, or Latin-1 equals UTF-8. */
type Form = readonly [name: string, save: (text: string) => Buffer<ArrayBuffer>];

const crlf = (text: string): string => text.replaceAll('\n', '\r\n');
export const utf16 = (text: string): Buffer<ArrayBuffer> => Buffer.from(crlf(text), 'utf16le');

/** Each must give the same result as the text itself. */
export const readForms: readonly Form[] = [
  ['UTF-8', (text) => Buffer.from(text)],
  ['a byte order mark', (text) => Buffer.from(`\ufeff${text}`)],
  ['CRLF', (text) => Buffer.from(crlf(text))],
  ['a byte order mark and CRLF', (text) => Buffer.from(`\ufeff${crlf(text)}`)],
  ['CR', (text) => Buffer.from(text.replaceAll('\n', '\r'))],
  ['no last line end', (text) => Buffer.from(text.trimEnd())],
  ['trailing blanks', (text) => Buffer.from(`${text.replaceAll('\n', ' \t\n')}\n\n`)],
];

/** Each must be refused, with the name of the file and the cause. */
export const refusedForms: readonly Form[] = [
  ['UTF-16', (text) => utf16(`\ufeff${text}`)],
  ['big-endian UTF-16', (text) => utf16(`\ufeff${text}`).swap16()],
  // With ASCII alone, these two are valid UTF-8.
  ['UTF-16 without a mark', (text) => utf16(text.replace(/\P{ASCII}/gu, 'e'))],
  ['big-endian UTF-16 without a mark', (text) => utf16(text.replace(/\P{ASCII}/gu, 'e')).swap16()],
  ['Latin-1', (text) => Buffer.from(text.replace(/[^\s -\xff]/gu, 'e'), 'latin1')],
];
