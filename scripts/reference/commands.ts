/** The commands, from the program that `quorate` runs. */
import type { Command, Option } from 'commander';
import { exitCodesHelp } from '../../src/cli/exit-codes.ts';
import { topics } from '../../src/cli/help.ts';
import { createProgram } from '../../src/cli/program.ts';
import { code, contents, fence, list, sentence } from './markdown.ts';

const isShared = ({ long }: Option): boolean => long === '--node' || long === '--json';
const nameOf = (command: Command): string => `${command.parent ? `${nameOf(command.parent)} ` : ''}${command.name()}`;

/** Marks quoted words, flags, addresses and variables as code. */
const marked = (text: string): string =>
  text.replace(
    /(?<!\w)'([^']+)'(?!\w)|\{.*\}|--[a-z][a-z-]*|QUORATE_\w+|\w+:\/\/[\w./]*\w|[\w-]*<[^>]+>/g,
    (all, quoted) => code(quoted ?? all),
  );

const item = (term: string, help: string): string => `${code(term)}: ${sentence(marked(help))}`;
const flag = ({ flags, description, mandatory }: Option): string =>
  `${item(flags, description)}${mandatory ? ' Required.' : ''}`;

/** Returns what `--help` prints between the flags and the exit codes. */
function notesOf(command: Command): string[] {
  const printed: string[] = [];
  command.configureOutput({ writeOut: (text) => printed.push(text) }).outputHelp();
  const [notes = ''] = printed.slice(1).join('').split(exitCodesHelp);
  return (notes.match(/(^ {2}.*\n)+|(^\S.*\n)+/gm) ?? []).map((lines) =>
    lines.startsWith(' ')
      ? fence('text', lines.replace(/^ {2}/gm, '').trim())
      : marked(lines.trim().replaceAll('\n', ' ')),
  );
}

function entry(command: Command): string[] {
  const name = nameOf(command);
  return [
    `${'#'.repeat(name.split(' ').length)} ${name}`,
    sentence(marked(command.description())),
    command.options.length === 0 ? '' : fence('text', `${name} ${command.usage().replace(/\n +/g, '\n')}`),
    list([
      ...command.registeredArguments.map((argument) => item(argument.name(), argument.description)),
      ...command.options.filter((option) => !isShared(option)).map(flag),
    ]),
    ...notesOf(command),
    ...command.commands.flatMap(entry),
  ];
}

export function commands(): string[] {
  const terminal = { out: console.log, err: console.error, isTty: false, columns: 80 };
  const program = createProgram({ terminal, interrupted: new AbortController().signal }, process.exit);
  const groups = [...Map.groupBy(program.commands, (command) => command.helpGroup())];
  const status = program.commands.find((command) => command.name() === 'status');
  return [
    '# Commands',
    'In a project that has the package installed, type `npx --no -- quorate` for `quorate`. `--no` keeps npx from downloading an unrelated package of that name. In a clone, type `npm run -s quorate --`.',
    list(
      groups.map(
        ([heading, all]) =>
          `**${heading}** ${contents(
            all.map((one) => one.name()),
            'quorate ',
          )}`,
      ),
    ),
    'Most commands talk to a node that is running on this machine: `quorate up`, or your own program if it calls `serveControl(mesh)` from `quorate/admin`. If that node is too old for a command or flag, the command fails and changes nothing. These commands share two flags:',
    list(status?.options.filter(isShared).map(flag) ?? []),
    '## Input',
    ...topics.input,
    '## Output and exit codes',
    ...topics['exit-codes'],
    ...groups.flatMap(([, all]) => all.flatMap(entry)),
  ];
}
