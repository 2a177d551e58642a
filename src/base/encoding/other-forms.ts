/** The tags of RFC 8949 that are read, although no node writes them. */

/**
 * These only say how their content is shown, or what it holds: 21 to 23 base64 or hex, 24 CBOR, 32 a URI, 33 and 34
 * base64, 35 a regular expression, 36 MIME. 55799 marks CBOR as such. The content is the value.
 */
export const hintTags: ReadonlySet<number> = new Set([21, 22, 23, 24, 32, 33, 34, 35, 36, 55_799]);

const dateTime =
  /^(\d{4}-\d\d-\d\d)T((?:[01]\d|2[0-3]):[0-5]\d):([0-5]\d|60)(?:\.(\d+))?(Z|[+-](?:[01]\d|2[0-3]):[0-5]\d)$/;

/** Converts tag 0 (a text of RFC 3339) to a Date, cut to milliseconds. A leap second becomes the second after it. */
export function dateOfText(text: unknown): Date | undefined {
  const [, day, minute, second, fraction = '', zone] = (typeof text === 'string' && dateTime.exec(text)) || [];
  // `Date` takes 30 February for a day in March.
  if (day === undefined || new Date(day).getUTCDate() !== Number(day.slice(8))) return undefined;
  return new Date(Date.parse(`${day}T${minute}:00${zone}`) + Number(`${second}${fraction.slice(0, 3).padEnd(3, '0')}`));
}
