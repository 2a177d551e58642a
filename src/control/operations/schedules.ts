/** Operations that show and control schedules. */

import { QuorateError } from '../../base/errors.ts';
import { parseInstant } from '../../base/moments.ts';
import type { Mesh } from '../../node/mesh.ts';
import { argument, flag, json, oneOf, option, text, timeout, wholeFrom } from '../field.ts';
import { preview, toJson } from '../json.ts';
import { type Operation, operation } from '../operation.ts';
import { timingOf } from '../overview/schedules.ts';
import { paint, paintState, plural, table } from '../text.ts';
import { collect, lacking, limit, without } from './listing.ts';

type Details = NonNullable<Awaited<ReturnType<Mesh['schedules']['get']>>>;
type Status = Omit<Details, 'input'>;
type Definition = Parameters<Mesh['schedules']['set']>[1];
type WaitOptions = Parameters<Mesh['schedules']['get']>[1];

const name = argument('<name>', 'the name of the schedule', text);
const timeoutMs = timeout();

async function read(mesh: Mesh, wanted: string, waitOptions: WaitOptions): Promise<Details> {
  const found = await mesh.schedules.get(wanted, waitOptions);
  if (found !== undefined) return found;
  throw missing(wanted);
}

const missing = (wanted: string): QuorateError =>
  new QuorateError('NOT_FOUND', `There is no schedule '${wanted}'. 'quorate schedules' lists them.`, { name: wanted });

/** The input may be large, and only `show` is asked for it. */
const withoutInput = ({ input: _, ...status }: Details): Status => status;

function scheduleCommand(word: 'pause' | 'resume', summary: string): Operation {
  return operation({
    name: `schedules ${word}`,
    access: 'administration',
    summary,
    input: { name, timeoutMs },
    async run(mesh, { name: wanted, ...options }, { signal }) {
      await mesh.schedules[word](wanted, { ...options, signal });
      return withoutInput(await read(mesh, wanted, { ...options, signal }));
    },
    text: describeSchedule,
  });
}

export const schedules: readonly Operation[] = [
  operation({
    name: 'schedules list',
    access: 'administration',
    isReading: true,
    summary: 'list the schedules, with their next and last start times',
    isDefault: true,
    input: {
      prefix: option('--prefix <text>', 'only names that start with this', text),
      stalled: option('--stalled', 'only schedules whose work cannot start', flag),
      limit,
      without,
      timeoutMs,
    },
    run: (mesh, { limit: most, without: homes, ...options }, { signal }) =>
      lacking(homes, (onAbsent) =>
        collect(mesh.schedules.list({ ...options, signal, onAbsent }), { limit: most, narrowing: '--prefix' }),
      ),
    text(all) {
      if (all.length === 0) return `${paint.dim('There are no schedules.')}\n`;
      const rows = all.map(({ name: of, state, definition, next: [next], recent: [last] }) => [
        of,
        painted(state),
        timingOf(definition),
        targetOf(definition),
        next === undefined ? '' : moment(next),
        last === undefined ? '' : `${moment(last.at)} ${painted(last.state)}`,
      ]);
      return table(['SCHEDULE', 'STATE', 'WHEN', 'STARTS', 'NEXT', 'LAST'], rows);
    },
  }),
  operation({
    name: 'schedules show',
    access: 'administration',
    isReading: true,
    summary: 'show when a schedule starts next, and its latest outcomes',
    input: { name, timeoutMs },
    run: (mesh, { name: wanted, ...options }, { signal }) => read(mesh, wanted, { ...options, signal }),
    text: describeDetails,
  }),
  operation({
    name: 'schedules set',
    help: `
Times are printed in UTC. To start a workflow at 8:00 on weekdays:
  quorate schedules set digest --cron '0 8 * * 1-5' --workflow digest`,
    access: 'administration',
    summary: 'create a schedule, or replace its whole definition',
    largeField: 'input',
    input: {
      name,
      input: argument('[input]', 'JSON, or plain text', json),
      cron: option('--cron <expression>', "when to start the work, such as '0 8 * * 1-5' or @daily", text),
      timeZone: option('--time-zone <zone>', 'the time zone of --cron, such as Europe/Berlin (default UTC)', text),
      everyMs: option('--every <ms>', 'start the work at this interval', wholeFrom(1_000)),
      at: option('--at <time>', 'start the work once, at a time with a UTC offset, such as 2031-05-04T08:00Z', text),
      workflow: option('--workflow <name>', 'start this workflow', text),
      queue: option('--queue <name>', 'add a task to this queue', text),
      agent: option('--agent <id>', 'call this agent', text),
      method: option('--method <name>', 'with --agent: the method to call', text),
      attempts: option('--attempts <n>', 'maximum number of attempts for a task or call', wholeFrom(1)),
      missed: option(
        '--missed <ticks>',
        'which missed starts to make up for: latest (default), skip or all',
        oneOf('latest', 'skip', 'all'),
      ),
      graceMs: option(
        '--grace <ms>',
        'how late a start may be before it counts as missed (default 60000)',
        wholeFrom(1_000),
      ),
      overlap: option(
        '--overlap <what>',
        'what to do if the previous work is still running: skip (default), queue, allow or cancel',
        oneOf('skip', 'queue', 'allow', 'cancel'),
      ),
      timeoutMs,
    },
    check({ at }) {
      if (at === undefined || parseInstant(at) !== undefined) return;
      const text = '--at needs a time with an offset, on a day that exists, such as 2031-05-04T08:00+02:00.';
      throw new QuorateError('INVALID_ARGUMENT', text);
    },
    async run(mesh, { name: wanted, at, timeoutMs: within, ...fields }, { signal }) {
      const waitOptions = { timeoutMs: within, signal };
      const definition = { ...fields, ...(at !== undefined && { at: parseInstant(at) }) } as object as Definition;
      const change = await mesh.schedules.set(wanted, definition, waitOptions);
      return { change, ...withoutInput(await read(mesh, wanted, waitOptions)) };
    },
    text: ({ change, ...status }) => `${change}: ${describeSchedule(status)}`,
  }),
  scheduleCommand('pause', 'pause a schedule, so that it starts no more work'),
  scheduleCommand('resume', 'resume a paused schedule at its next regular time'),
  operation({
    name: 'schedules trigger',
    access: 'administration',
    summary: 'start the work of a schedule now, in addition to its regular times',
    input: { name, timeoutMs },
    run: async (mesh, { name: wanted, ...options }, { signal }) => ({
      id: await mesh.schedules.trigger(wanted, { ...options, signal }),
    }),
    text: ({ id }) => `started ${id}\n`,
  }),
  operation({
    name: 'schedules delete',
    access: 'administration',
    summary: 'delete a schedule; work that has already started continues',
    input: {
      name: argument('[name]', 'the name of the schedule', text),
      prefix: option('--prefix <text>', 'all schedules whose names start with this', text),
      timeoutMs,
    },
    check({ name: wanted, prefix }) {
      if ((wanted === undefined) !== (prefix === undefined)) return;
      throw new QuorateError('INVALID_ARGUMENT', 'Give either the name of a schedule, or --prefix.');
    },
    async run({ schedules: all }, { name: wanted, prefix = '', ...options }, { signal }) {
      if (wanted === undefined) return { deleted: await all.deleteAll(prefix, { ...options, signal }) };
      if (await all.delete(wanted, { ...options, signal })) return { deleted: 1 };
      throw missing(wanted);
    },
    text: ({ deleted }) => `${plural(deleted, 'schedule')} deleted\n`,
  }),
];

const moment = (at: number): string => new Date(at).toISOString().replace(/\.\d+Z$/, 'Z');

function painted(state: string): string {
  if (state === 'active' || state === 'open') return paint.green(state);
  if (state === 'skipped' || state === 'missed') return paint.yellow(state);
  return state === 'ended' || state === 'forgotten' ? paint.dim(state) : paintState(state);
}

function targetOf({ workflow, queue, agent, method }: Status['definition']): string {
  if (workflow !== undefined) return `workflow ${workflow}`;
  if (queue !== undefined) return `task in ${queue}`;
  return method === undefined ? `call of ${agent}` : `call of ${agent}.${method}`;
}

function describeSchedule({ name: of, state, definition, next, problem }: Status): string {
  const lines = [`${paint.bold(of)} is ${painted(state)}: ${targetOf(definition)}, ${timingOf(definition)}`];
  if (problem !== undefined) lines.push(`  ${paint.red(`since ${moment(problem.since)}: ${problem.message}`)}`);
  if (next.length > 0) lines.push(`  next: ${next.map(moment).join('  ')}`);
  return `${lines.join('\n')}\n`;
}

function describeDetails(details: Details): string {
  const { definition, input, counts, queued, recent } = details;
  const lines = [
    ...(input === undefined ? [] : [`input: ${preview(toJson(input), 200)}`]),
    `missed: ${definition.missed}, overlap: ${definition.overlap}`,
    `ticks: ${counts.started} started, ${counts.missed} missed, ${counts.skipped} skipped, ${queued} queued`,
  ];
  const rows = recent.map(({ at, state, id = '', isTriggered, error = '' }) => [
    `${moment(at)}${isTriggered ? ' (triggered)' : ''}`,
    painted(state),
    id,
    preview(error, 200),
  ]);
  const ticks = rows.length === 0 ? '' : table(['TICK', 'STATE', 'ID', 'ERROR'], rows);
  return `${describeSchedule(details)}${lines.map((line) => `  ${line}\n`).join('')}${ticks}`;
}
