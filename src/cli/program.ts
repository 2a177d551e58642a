/** Assembles all commands into one program, and runs it. */

import { Command, CommanderError } from 'commander';
import { currentCommit } from '../base/commit.ts';
import { readTerm } from '../base/terms.ts';
import { describeVersion, formats, version } from '../base/version.ts';
import type { Operation } from '../control/operation.ts';
import { groups, operationsByHeading } from '../control/operations.ts';
import { networkKeyVariable } from '../control/shell/network-key.ts';
import type { Shell, Terminal } from '../control/shell/terminal.ts';
import { addCommand, type CliCommand } from './command.ts';
import { commonCommands, commonHeading, fullList, shortList, wrapping } from './command-list.ts';
import { addTasks } from './commands/add-tasks.ts';
import { backup, recover } from './commands/backup.ts';
import { callEach, pauseAgents, withWhere } from './commands/bulk.ts';
import { call } from './commands/call.ts';
import { check } from './commands/check.ts';
import { claim, claims } from './commands/claim.ts';
import { deleteAgent } from './commands/delete-agent.ts';
import { demo } from './commands/demo.ts';
import { doctor } from './commands/doctor.ts';
import { exportCommand } from './commands/export.ts';
import { importCommands } from './commands/import.ts';
import { init } from './commands/init.ts';
import { keygen } from './commands/keygen.ts';
import { lock } from './commands/lock.ts';
import { mcp } from './commands/mcp.ts';
import { repo } from './commands/repo.ts';
import { restore } from './commands/restore.ts';
import { listRuns, searchAgents } from './commands/select.ts';
import { listQuestions, listSchedules, listTasks } from './commands/select-work.ts';
import { top } from './commands/top.ts';
import { up } from './commands/up.ts';
import { verify } from './commands/verify.ts';
import { exitCodes, exitCodesHelp } from './exit-codes.ts';
import { helpOn, topics } from './help.ts';
import { checkArguments } from './input.ts';
import { asking } from './operation-command.ts';
import { reportError } from './output.ts';

/** Commands that do more than send their operation and print the reply. */
const special: readonly CliCommand[] = [doctor, lock, claim, claims, top, listRuns, searchAgents];

function commandsOf(operation: Operation): readonly CliCommand[] {
  const own = special.find(({ name }) => name === operation.name);
  if (own !== undefined) return [own];
  if (operation.name === 'call') return [call(operation)];
  if (operation.name === 'agents delete') return [deleteAgent(operation)];
  if (operation.name === 'agents call-each') return [callEach(operation)];
  if (operation.name === 'agents pause' || operation.name === 'agents unpause') return [pauseAgents(operation)];
  if (operation.name === 'export' || operation.name === 'agents export') return [exportCommand(operation)];
  if (operation.name === 'import') return importCommands(operation);
  if (operation.name === 'tasks add') return [addTasks(operation)];
  if (operation.name === 'tasks list') return [listTasks(operation)];
  if (operation.name === 'tasks questions') return [listQuestions(operation)];
  if (operation.name === 'schedules list') return [listSchedules(operation)];
  return operation.text === undefined ? [] : [asking(operation)];
}

/** The commands that are no operations, by their heading. */
const ownCommands: Readonly<Record<string, readonly CliCommand[]>> = {
  'Nodes:': [demo, init, up, check, backup, restore, recover],
  'Access:': [keygen],
  'Agents:': [mcp, repo],
  'Coordination:': [verify],
};

const listed = Object.entries(operationsByHeading).flatMap(([heading, operations]) =>
  [...operations.flatMap(commandsOf).map(withWhere), ...(ownCommands[heading] ?? [])].map((command) => ({
    heading,
    command,
    firstWord: command.name.replace(/ .*/, ''),
  })),
);

/** All commands, in the order of the help. */
const ordered: typeof listed = [
  ...commonCommands
    .flatMap((name) => listed.filter(({ firstWord }) => firstWord === name))
    .map((one) => ({ ...one, heading: commonHeading })),
  ...listed.filter(({ firstWord }) => !commonCommands.includes(firstWord)),
];

/** Returns the parent command of `name`: the program itself, or the group named by the first of two words. */
function groupOf(program: Command, name: string): Command {
  const [first = '', second] = name.split(' ');
  if (second === undefined) return program;
  const group = program.commands.find((command) => command.name() === first);
  return group ?? program.command(first).description(groups[first] ?? '');
}

/** Gives every command the exit code help, and makes it throw instead of exiting the process. */
function finish(commands: readonly Command[]): void {
  for (const command of commands) {
    const passesOn = ['lock', 'claim'].includes(command.name()) ? "\n  Otherwise it returns the command's code." : '';
    command.exitOverride().addHelpText('after', exitCodesHelp + passesOn);
    finish(command.commands);
  }
}

/** Maps words that users often try to the command that they probably want. */
const otherWords = new Map<string, string>([
  ['run', 'workflows'],
  ['runs', 'workflows'],
  ['budget', 'limits'],
  ['budgets', 'limits'],
  ['quota', 'limits'],
  ['quotas', 'limits'],
  ['disk', 'storage'],
  ['usage', 'storage'],
  ['queue', 'tasks'],
  ['queues', 'tasks'],
  ['jobs', 'tasks'],
  ['nodes', 'members'],
  ['regions', 'homes'],
  ['shards', 'homes'],
  ['zones', 'homes'],
  ['sites', 'links'],
  ['fleet', 'links'],
  ['start', 'up'],
  ['ps', 'status'],
  ['health', 'doctor'],
  ['archive', 'up --archive'],
]);

/** Flags that users often try, with what to type instead. Commander would suggest a flag that is only spelt alike. */
const otherFlags: Readonly<Record<string, readonly [instead: string, hint: string]>> = {
  '--mode': ['--hybrid', "use --hybrid for mode 'hybrid'; without it, the mode is 'cluster'"],
  '--network-key': [
    '--network-key-file',
    `use --network-key-file or ${networkKeyVariable}, because other users can read arguments`,
  ],
  '--encryption-key': [
    '--encryption-key-file',
    'use --encryption-key-file or QUORATE_ENCRYPTION_KEY, because other users can read arguments',
  ],
  '--archive': ['--from', 'name the archive with --from'],
  '--mesh': ['--node', 'to choose a running node by its mesh, use --node'],
};

/** Adds a hint to the usage error that these arguments may cause. */
function explainMistakes(program: Command, args: readonly string[]): void {
  const flags = args.slice(0, args.includes('--') ? args.indexOf('--') : undefined).map((word) => word.split('=')[0]);
  if (flags[0]?.startsWith('--')) program.showHelpAfterError('(options go after the command; add --help for usage)');
  const named = program.commands.find((command) => command.name() === args[0]);
  const has = (flag: string): boolean => named?.options.some(({ long }) => long === flag) === true;
  for (const [flag, [instead, hint]] of Object.entries(otherFlags)) {
    if (has(instead) && flags.includes(flag) && !has(flag))
      named?.showSuggestionAfterError(false).showHelpAfterError(`(${hint})`);
  }
  for (const command of named?.commands ?? []) explainTerms(command, args);
}

/** Commands that read take bare terms. Those that also take an id need `--where` before them. */
function explainTerms(command: Command, args: readonly string[]): void {
  const takesBare = command.registeredArguments.some((argument) => argument.name() === 'terms');
  const takesWhere = command.options.some(({ long }) => long === '--where');
  const hasWhere = args.includes('--where');
  if (takesBare && !takesWhere && hasWhere) command.showHelpAfterError('(give the terms without --where)');
  if (takesWhere && !takesBare && !hasWhere && args.some((word) => !word.startsWith('-') && readTerm(word)))
    command.showHelpAfterError('(put --where before the terms)');
}

/** Builds the program. It calls `exit` with the exit code of the command that it has run. */
export function createProgram({ terminal, interrupted }: Shell, exit: (code: number) => void): Command {
  const program = new Command('quorate')
    .addHelpText('before', 'Durable agents, with no server or database to run.\n')
    .version(describeVersion({ version, commit: currentCommit(), formats }))
    .enablePositionalOptions() // Options after a subcommand belong to it, such as `--json` in `lock show`.
    .showHelpAfterError('(add --help for usage)')
    .configureHelp(wrapping)
    .exitOverride()
    .configureOutput({ writeOut: terminal.out, writeErr: terminal.err });
  for (const { heading, command } of ordered) {
    program.commandsGroup(heading);
    addCommand(groupOf(program, command.name), command, { terminal, interrupted }, exit);
  }
  program.addHelpCommand(
    new Command('help')
      .argument('[command]')
      .description(`explain a command or error; also ${Object.keys(topics).join(', ')}`)
      .helpGroup(commonHeading),
  );
  finish(program.commands);
  // The commands have already inherited the plain setting.
  return program.configureHelp(shortList(program));
}

/** Runs one command line (without program and script name) and resolves with its exit code. */
export async function runCli(args: readonly string[], terminal: Terminal, interrupted: AbortSignal): Promise<number> {
  try {
    checkArguments(args);
  } catch (error) {
    return reportError(terminal, args.includes('--json'), error);
  }
  let code: number = exitCodes.ok;
  const exit = (value: number): void => {
    code = value;
  };
  const [first, second = ''] = args;
  const topic = first === 'help' && /^\w/.test(second) ? second : undefined;
  const meant = otherWords.get(topic ?? first ?? '');
  const program = createProgram({ terminal, interrupted }, exit);
  if (meant !== undefined) program.showHelpAfterError(`(try 'quorate ${meant}'; add --help for usage)`);
  explainMistakes(program, args);
  try {
    const told = topic === undefined ? undefined : helpOn(topic, terminal.columns);
    // Commander suggests a similar command only if the unknown word comes first.
    const isUnknown = topic !== undefined && !program.commands.some((command) => command.name() === topic);
    if (told !== undefined) terminal.out(told);
    else if (topic === 'commands') program.configureHelp(fullList).outputHelp();
    else if (args.length === 0) program.outputHelp();
    else await program.parseAsync(isUnknown ? [topic] : args, { from: 'user' });
  } catch (error) {
    // Commander throws with code 0 after help or version. Any other code is a usage error that it has printed.
    if (!(error instanceof CommanderError)) throw error;
    return error.exitCode === 0 ? exitCodes.ok : exitCodes.usage;
  }
  return code;
}
