/** Checks the definition of a schedule and fills in its defaults, and turns the stored form back. */

import * as v from 'valibot';
import { checkCall, invalid, oneOf, type Problems, wholeFrom } from '../../base/checks/arguments.ts';
import { timeZoneName, warnOfZone } from '../../base/checks/time-zones.ts';
import { messageOf } from '../../base/errors.ts';
import type { Warn } from '../../base/reporting/warn-once.ts';
import type { Value } from '../../base/value.ts';
import { maxAttempts, maxBackoffMs } from '../../protocols/coordination/primitives/tasks/commands.ts';
import { encodeInput, givenName } from '../../protocols/store/store.ts';
import { calendarOf, loadCron } from './calendar.ts';
import type { Call } from './calls.ts';
import { type Definition, maxCronLength, maxTime, minEveryMs, type Target, type Timing } from './commands.ts';
import { respell } from './cron-dialects.ts';
import type { ScheduleDefinition, ScheduleStatus } from './schedules.ts';

const yearMs = 366 * 86_400_000;
/** A smaller number was probably meant as a delay, or as seconds. It is in 2001. */
export const leastAt = 1e12;
const atText = 'must be a date, or milliseconds since 1970 (not a delay)';
const cronText = `must be a cron expression of at most ${maxCronLength} characters, such as '0 8 * * 1-5'`;

const fields = v.object({
  cron: v.optional(v.pipe(v.string(cronText), v.maxLength(maxCronLength, cronText), v.regex(/^[^:]+$/, cronText))),
  timeZone: v.optional(timeZoneName),
  everyMs: v.optional(wholeFrom(minEveryMs, 100 * yearMs)),
  at: v.optional(
    v.pipe(
      v.union([v.date(), v.number()], atText),
      v.transform((at) => Math.ceil(Number(at))),
      v.check((at) => at >= leastAt && at <= maxTime, atText),
    ),
  ),
  workflow: v.optional(givenName),
  queue: v.optional(givenName),
  agent: v.optional(givenName),
  method: v.optional(givenName),
  timeoutMs: v.optional(wholeFrom(1, 2 ** 31 - 1)),
  group: v.optional(givenName),
  priority: v.optional(wholeFrom(Number.MIN_SAFE_INTEGER, Number.MAX_SAFE_INTEGER)),
  attempts: v.optional(wholeFrom(1, maxAttempts)),
  backoffMs: v.optional(wholeFrom(0, maxBackoffMs)),
  missed: v.optional(oneOf('latest', 'skip', 'all'), 'latest'),
  graceMs: v.optional(wholeFrom(minEveryMs, 100 * yearMs), 60_000),
  overlap: v.optional(oneOf('skip', 'queue', 'allow', 'cancel')),
  input: v.optional(v.unknown()),
});
type Given = v.InferOutput<typeof fields>;
type Field = keyof Given;

/** The options that only go with certain others. */
const companions: readonly (readonly [Field, ...Field[]])[] = [
  ['timeZone', 'cron'],
  ['method', 'agent'],
  ['timeoutMs', 'agent'],
  ['group', 'queue'],
  ['priority', 'queue'],
  ['backoffMs', 'queue'],
  ['attempts', 'queue', 'agent'],
];
const choices: readonly (readonly [Field, ...Field[]])[] = [
  ['cron', 'everyMs', 'at'],
  ['workflow', 'queue', 'agent'],
];

function conflictsIn(given: Given): Problems {
  const has = (field: Field): boolean => given[field] !== undefined;
  const problems: Problems = {};
  for (const [first, ...others] of choices) {
    const [one, two] = [first, ...others].filter(has);
    if (one === undefined) problems[first] = `or ${others.join(' or ')} must be given`;
    else if (two !== undefined) problems[two] = `cannot be combined with ${one}`;
  }
  for (const [field, ...others] of companions) {
    if (has(field) && !others.some(has)) problems[field] = `applies only with ${others.join(' or ')}`;
  }
  if (given.missed === 'all' && (given.overlap === 'skip' || given.overlap === 'cancel')) {
    problems['overlap'] =
      "must be 'queue' or 'allow' with missed: 'all', or the missed ticks would displace each other";
  }
  return problems;
}

function timingOf({ cron, timeZone = 'UTC', everyMs, at }: Given): Timing {
  if (cron !== undefined) return { cron: cron.trim().replace(/\s+/g, ' '), timeZone };
  return everyMs === undefined ? { at: at as number } : { everyMs };
}

function targetOf(given: Given): Target {
  const { workflow, queue, agent, method, timeoutMs, group, priority = 0, attempts, backoffMs = 1_000 } = given;
  if (workflow !== undefined) return { kind: 'workflow', name: workflow };
  if (queue !== undefined) {
    const task = { ...(group !== undefined && { group }), priority, attempts: attempts ?? 5, backoffMs };
    return { kind: 'queue', name: queue, ...task };
  }
  const call = { ...(method !== undefined && { method }), ...(timeoutMs !== undefined && { timeoutMs }) };
  return { kind: 'agent', name: agent as string, ...call, attempts: attempts ?? 20 };
}

async function faultOfCron(timing: Extract<Timing, { cron: string }>, now: number): Promise<string | undefined> {
  await loadCron();
  try {
    const first = (await calendarOf(timing, now)).after(now);
    return first === undefined ? `'${timing.cron}' matches no time in the future` : undefined;
  } catch (error) {
    return `'${timing.cron}' is not valid (${messageOf(error).replace(/^CronPattern: |\.$/g, '')})`;
  }
}

/** A spelling that works, but that its author may have meant otherwise, is no problem, and goes to `warn`. */
async function problemOfCron(timing: Timing, now: number, warn: Warn | undefined): Promise<Problems> {
  if (!('cron' in timing)) return {};
  const foreign = respell(timing.cron);
  const advice = foreign && `'${timing.cron}' ${foreign.why}. Write ${foreign.write}`;
  const fault = foreign?.isMisread ? advice : await faultOfCron(timing, now);
  if (fault !== undefined) return { cron: advice ?? fault };
  if (advice !== undefined) warn?.(`The cron expression ${advice}.`);
  warnOfZone(timing.timeZone, warn);
  return {};
}

/** Returns what the validators store. Rejects with `INVALID_ARGUMENT`, or with an error of encoding the input. */
export async function storedForm(
  subject: string,
  options: ScheduleDefinition,
  now: number,
  { warn, lastThrow }: { readonly warn?: Warn | undefined } & Pick<Call, 'lastThrow'> = {},
): Promise<{ readonly definition: Definition; readonly input: Uint8Array }> {
  const given = checkCall('a schedule', fields, options as object);
  const refuse = (problems: Problems): void => {
    if (Object.keys(problems).length > 0) throw invalid(`${subject} cannot be set`, problems);
  };
  refuse(conflictsIn(given));
  const { missed, graceMs, overlap = missed === 'all' ? 'queue' : 'skip', agent, method, timeoutMs } = given;
  const call = { method, timeoutMs, message: given.input, ...(lastThrow !== undefined && { lastThrow }) };
  const value = agent === undefined ? given.input : ({ agent, ...call } satisfies Call);
  const input = encodeInput('The input of a schedule', value);
  const definition = { timing: timingOf(given), target: targetOf(given), missed, graceMs, overlap };
  refuse(await problemOfCron(definition.timing, now, warn));
  return { definition, input };
}

export function shownForm({ timing, target, ...policy }: Definition): ScheduleStatus['definition'] {
  const { kind, name, ...options } = target;
  return { ...timing, [kind]: name, ...options, ...policy } as ScheduleStatus['definition'];
}

/** Returns the input that the user gave, from the stored one. */
export const inputIn = ({ target }: Definition, stored: Value): Value =>
  target.kind === 'agent' ? ((stored as Partial<Call> | null | undefined)?.message as Value) : stored;
