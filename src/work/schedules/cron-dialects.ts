/**
 * Recognises cron expressions in the dialects of AWS, Quartz, Kubernetes and crontab that would mean something else
 * here, or nothing, and spells them as they are read here.
 */

export interface Respelling {
  /** What is foreign about the expression. */
  readonly why: string;
  /** The options that say the same. */
  readonly write: string;
  /** The expression may be valid here, but then certainly means something else. */
  readonly isMisread?: boolean;
}

const weekdays = ['SUN', 'MON', 'TUE', 'WED', 'THU', 'FRI', 'SAT'];
/** The least and the greatest value of each field, from the second to the year. */
const bounds = [
  [0, 59],
  [0, 59],
  [0, 23],
  [1, 31],
  [1, 12],
  [0, 6],
  [1970, 9999],
] as const;
const weekdayField = 5;
const unitMs: Readonly<Record<string, number>> = { s: 1_000, m: 60_000, h: 3_600_000, d: 86_400_000 };

/** Returns undefined if the expression has no foreign form. It may still be invalid. */
export function respell(expression: string): Respelling | undefined {
  const [, zone, rest = ''] = /^(?:(?:CRON_)?TZ=(\S+) )?(.*)$/.exec(expression) ?? [];
  const everyMs = intervalIn(rest);
  if (everyMs !== undefined) return { why: 'is an interval', write: `everyMs: ${everyMs}` };
  const wrapped = /^cron\( ?(.*?) ?\)$/i.exec(rest)?.[1];
  const given = (wrapped ?? rest).split(' ');
  const inZone = zone === undefined ? '' : `, timeZone: '${zone}'`;
  const options = (fields: readonly string[]): string => `cron: '${fields.join(' ')}'${inZone}`;

  // Only AWS has a question mark in these places. Its fields go from the minute to the year.
  if (given.length === 6 && (wrapped !== undefined || given[2] === '?' || given[4] === '?')) {
    const fields = ['0', ...given];
    const named = withRanges(withWeekdayNames(fields, 1));
    const write = options(named[6] === '*' ? named.slice(1, 6) : named);
    return { why: 'ends with a year, as in AWS, but six fields begin with the second', write, isMisread: true };
  }
  if (given.length >= 6 && given[3] === '?' && isNumberedFromOne(given[weekdayField] ?? '')) {
    const [quartz, others] = [1, 0].map((sunday) => options(withRanges(withWeekdayNames(given, sunday))));
    const why = 'has weekdays as numbers, and Sunday is 1 in Quartz but 0 here';
    return { why, write: quartz === others ? `${quartz}` : `${quartz} for Quartz, or else ${others}` };
  }
  const command = given.findIndex(
    (field, at) => at >= 5 && !/^([\d*?,/#+LW-]|SUN|MON|TUE|WED|THU|FRI|SAT)+$/i.test(field),
  );
  if (command === 5) return { why: 'ends with a command', write: options(withRanges(given.slice(0, command))) };
  const fields = withRanges(given);
  if (zone !== undefined) return { why: 'begins with its time zone', write: options(fields) };
  return fields.join(' ') === rest
    ? undefined
    : { why: 'has a step or a range in another form', write: options(fields) };
}

/** Reads `rate(5 minutes)` and `@every 1h30m`. */
function intervalIn(text: string): number | undefined {
  if (!/^(rate\(\d+ (minute|hour|day)s?\)|@every (\d+[hms])+)$/.test(text)) return undefined;
  return text
    .matchAll(/(\d+) ?([dhms])/g)
    .reduce((sum, [, count, unit = '']) => sum + Number(count) * (unitMs[unit] ?? 0), 0);
}

/** A number that is a weekday, and neither a step nor the count in `6#3`. */
const weekdayNumber = /(?<![/#\d])\d+/g;

function isNumberedFromOne(field: string): boolean {
  const numbers = (field.match(weekdayNumber) ?? []).map(Number);
  return numbers.length > 0 && numbers.every((number) => number >= 1 && number <= 7);
}

/** The fields begin with the second. `sunday` is its number in the dialect. */
function withWeekdayNames(fields: readonly string[], sunday: number): string[] {
  const nameOf = (number: string): string =>
    Number(number) > 7 ? number : (weekdays[(Number(number) - sunday) % 7] ?? number);
  const named = (field: string): string => (field === '1-7' ? '*' : field.replace(weekdayNumber, nameOf));
  return fields.map((field, at) => (at === weekdayField ? named(field) : field));
}

/** Turns `5/15` into `5-59/15`, and `22-2` into `22-23,0-2`. */
function withRanges(fields: readonly string[]): string[] {
  return fields.map((field, at) => {
    const index = fields.length === 5 ? at + 1 : at;
    const [least, greatest] = bounds[index] ?? [0, 0];
    const [first, last] = index === weekdayField && /[A-Z]/i.test(field) ? ['SUN', 'SAT'] : [least, greatest];
    const numberOf = (text: string): number => (/\d/.test(text) ? Number(text) : weekdays.indexOf(text.toUpperCase()));
    const spelt = (item: string): string => {
      const [, from = '', to, step] = /^(\w+)(?:-(\w+)|\/(\d+))$/.exec(item) ?? [];
      if (step !== undefined) return `${from}-${last}/${step}`;
      const endsOnSunday = index === weekdayField && to?.toUpperCase() === 'SUN';
      const wraps = to !== undefined && !endsOnSunday && numberOf(to) >= 0 && numberOf(from) > numberOf(to);
      return wraps && numberOf(from) <= greatest ? `${from}-${last},${first}-${to}` : item;
    };
    return field.split(',').map(spelt).join(',');
  });
}
