/** What gives a value one encoding: the order of its keys, the shortest width of a float, and the seconds of a date. */

const floats = new DataView(new ArrayBuffer(4));

/** The keys that were sorted last, by their number: records of one kind follow each other. */
const recent: (readonly [given: readonly string[], sorted: readonly string[]] | undefined)[] = new Array(48).fill(
  undefined,
);
const maxRecentLength = 32;

/** Returns the keys of a record in canonical order. */
export function sortedKeys(record: object): readonly string[] {
  const keys = Object.keys(record);
  if (keys.length < 2) return keys;
  const known = recent[keys.length];
  if (known?.[0].every((key, index) => key === keys[index])) return known[1];
  const sorted = [...keys];
  sortKeys(sorted);
  const isSmall = keys.length < recent.length && (sorted.at(-1) as string).length <= maxRecentLength;
  if (isSmall) recent[keys.length] = [keys, sorted];
  return sorted;
}

/**
 * Sorts keys by their encoded bytes, shorter keys first. Uses insertion sort for short lists, which are common and
 * often already sorted.
 */
function sortKeys(keys: string[]): void {
  const order = keys.every(isAscii) ? byAscii : byUtf8;
  if (keys.length > 16) {
    keys.sort(order);
    return;
  }
  for (let from = 1; from < keys.length; from++) {
    const key = keys[from] as string;
    let to = from;
    for (; to > 0 && order(keys[to - 1] as string, key) > 0; to--) keys[to] = keys[to - 1] as string;
    keys[to] = key;
  }
}

function isAscii(text: string): boolean {
  for (let index = 0; index < text.length; index++) if (text.charCodeAt(index) > 0x7f) return false;
  return true;
}

const byAscii = (a: string, b: string): number => a.length - b.length || (a < b ? -1 : 1);

function byUtf8(a: string, b: string): number {
  const [first, second] = [Buffer.from(a), Buffer.from(b)];
  // Halves of surrogate pairs all become the same bytes.
  return first.length - second.length || Buffer.compare(first, second) || (a < b ? -1 : 1);
}

/** Returns the exact binary16 encoding of a number, or −1 if there is none. The number must be a float32 or NaN. */
export function halfOf(value: number): number {
  if (Number.isNaN(value)) return 0x7e00;
  floats.setFloat32(0, value);
  const bits = floats.getUint32(0);
  const sign = (bits >>> 16) & 0x8000;
  const exponent = ((bits >>> 23) & 0xff) - 127;
  const fraction = bits & 0x7f_ffff;
  if (exponent === 128) return sign | 0x7c00;
  if (exponent > 15) return -1;
  if (exponent >= -14) return (fraction & 0x1fff) === 0 ? sign | ((exponent + 15) << 10) | (fraction >>> 13) : -1;
  if (value === 0) return sign;
  // Below 2^-14 the steps are of 2^-24.
  const steps = Math.abs(value) * 2 ** 24;
  return Number.isInteger(steps) ? sign | steps : -1;
}

/** Decodes an IEEE 754 binary16 number. */
export function halfFloat(bits: number): number {
  const exponent = (bits >> 10) & 0x1f;
  const fraction = bits & 0x3ff;
  const sign = bits & 0x8000 ? -1 : 1;
  if (exponent === 0) return sign * fraction * 2 ** -24;
  if (exponent === 31) return fraction === 0 ? sign * Number.POSITIVE_INFINITY : Number.NaN;
  return sign * (1 + fraction / 1024) * 2 ** (exponent - 15);
}

/**
 * Converts tag 1 (seconds as a double) to a Date. Multiplying by 1,000 can be off by one millisecond for dates in the
 * far past or future. So this picks the millisecond that converts back to exactly these seconds.
 */
export function dateOfSeconds(seconds: number): Date {
  const near = Math.round(seconds * 1000);
  return new Date([near, near - 1, near + 1].find((ms) => ms / 1000 === seconds) ?? near);
}

/**
 * Tags that are read, although no node writes them. They only say how their content is shown, or what it holds: 21 to
 * 23 base64 or hex, 24 CBOR, 32 a URI, 33 and 34 base64, 35 a regular expression, 36 MIME. 55799 marks CBOR as
 * such. The content is the value.
 */
export const hintTags: ReadonlySet<number> = new Set([21, 22, 23, 24, 32, 33, 34, 35, 36, 55_799]);

const isoTime = /^((?:\d{4}|[+-]\d{6})-\d\d-\d\d)T\d\d:\d\d(?::\d\d(?:\.\d+)?)?(?:Z|[+-]\d\d:?\d\d)$/;

/**
 * Returns the milliseconds since 1970 of an ISO time, or undefined if there is no such time. It needs its zone, because it
 * would otherwise mean another moment on another machine.
 */
export function parseIsoTime(text: string): number | undefined {
  const [, day] = isoTime.exec(text) ?? [];
  // Date.parse takes 30 February for a day in March.
  if (day === undefined || new Date(`${day}T00:00Z`).getUTCDate() !== Number(day.slice(-2))) return undefined;
  const time = Date.parse(text);
  return Number.isNaN(time) ? undefined : time;
}

const dateTime =
  /^(\d{4}-\d\d-\d\d)T((?:[01]\d|2[0-3]):[0-5]\d):([0-5]\d|60)(?:\.(\d+))?(Z|[+-](?:[01]\d|2[0-3]):[0-5]\d)$/;

/** Converts tag 0 (a text of RFC 3339) to a Date, cut to milliseconds. A leap second becomes the second after it. */
export function dateOfText(text: unknown): Date | undefined {
  const [, day, minute, second, fraction = '', zone] = (typeof text === 'string' && dateTime.exec(text)) || [];
  const start = parseIsoTime(`${day}T${minute}${zone}`);
  return start === undefined ? undefined : new Date(start + Number(`${second}${fraction.slice(0, 3).padEnd(3, '0')}`));
}
