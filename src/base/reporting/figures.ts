/** Formats measurements for people to read. */

/** Formats a number with four significant digits. A tiny one, such as a learning rate, gets an exponent. */
export function figure(value: number): string {
  const rounded = Number(value.toPrecision(4));
  if (rounded !== 0 && Math.abs(rounded) < 1e-4) return rounded.toExponential();
  return rounded.toLocaleString('en-US', { maximumSignificantDigits: 4 });
}

export const percent = (share: number): string => `${Math.round(100 * share)} %`;

const units = ['KiB', 'MiB', 'GiB', 'TiB', 'PiB'];

/** Returns a size for people to read, with three digits at most: "512 bytes", "1.5 MiB". */
export function byteSize(bytes: number): string {
  if (bytes < 1024) return `${bytes} ${bytes === 1 ? 'byte' : 'bytes'}`;
  const power = Math.min(units.length, Math.floor(Math.log2(bytes) / 10));
  const size = bytes / 1024 ** power;
  return `${size < 1000 ? Number(size.toPrecision(3)) : Math.round(size)} ${units[power - 1]}`;
}

/** Formats a duration for messages: `50 ms`, `2.5 s`, `3 min 20 s`, `6 h 45 min`, `7 days`. */
export function duration(ms: number): string {
  if (ms < 1_000) return `${Math.round(ms)} ms`;
  if (ms < 120_000) return `${Math.round(ms / 100) / 10} s`;
  const [unit, units, part, parts] = unitsFor(ms);
  const whole = Math.round(ms / part) * part;
  const rest = (whole % unit) / part;
  return `${Math.floor(whole / unit)} ${units}${rest === 0 ? '' : ` ${rest} ${parts}`}`;
}

function unitsFor(ms: number): readonly [unit: number, units: string, part: number, parts: string] {
  if (ms < 2 * 3_600_000) return [60_000, 'min', 1_000, 's'];
  return ms < 48 * 3_600_000 ? [3_600_000, 'h', 60_000, 'min'] : [24 * 3_600_000, 'days', 3_600_000, 'h'];
}

/** Words an estimate in days: "in about 12 days". */
export const inDays = (days: number): string => (days <= 1 ? 'within a day' : `in about ${days} days`);
