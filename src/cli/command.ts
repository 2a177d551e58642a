/**
 * Defines commands. One declaration provides the flags, their help texts and their types. Commander does the parsing.
 */

import { type Command, Option } from 'commander';
import { checkPath } from '../base/checks/arguments.ts';
import { isQuorateError, QuorateError } from '../base/errors.ts';
import { aroundJson } from '../control/json-faults.ts';
import { checkInput, type Fields, type Input, type Signature, type Typed } from '../control/operation.ts';
import type { Shell } from '../control/shell/terminal.ts';
import { paint } from '../control/text.ts';
import { exitCodes } from './exit-codes.ts';
import { checkOneReader, readText, sourceOf } from './input.ts';
import { reportError } from './output.ts';

export interface CommandContext extends Shell {
  /** Whether to print JSON (`--json`). */
  readonly json: boolean;
  /** The value of `--node`. */
  readonly node: string | undefined;
  readonly typed: Typed;
}

export interface CliCommand<Of extends Fields = Fields> extends Signature<Of> {
  /** Whether the command works without a running node. */
  readonly isOffline?: boolean;
  /** The field that `--from-file` takes from a file, because the system limits an argument to about 128 KiB. */
  readonly largeField?: string;
  /** Replaces the usage line that is generated from the fields. */
  readonly usage?: string;
  /** Resolves with the exit code. */
  run(input: Input<Of>, context: CommandContext): Promise<number>;
}

/** Declares a command, and infers the input type of `run` from its fields. */
export function command<Of extends Fields>(declared: CliCommand<Of>): CliCommand {
  return declared;
}

/** An option that is stored under the name of its field. Error messages use the same name. */
class FieldOption extends Option {
  readonly #field: string;

  constructor(field: string, kind: Fields[string]) {
    super(kind.usage, helpOf(kind));
    this.#field = field;
    this.makeOptionMandatory(kind.isRequired);
  }

  override attributeName(): string {
    return this.#field;
  }
}

const helpOf = ({ help, piped }: Fields[string]): string => (piped ? `${help}; '-' reads standard input` : help);

const isArgument = ({ usage }: Fields[string]): boolean => !usage.startsWith('--');

/** Adds the command to its group. Calls `exit` with the exit code after the command has run. */
export function addCommand(group: Command, declared: CliCommand, shell: Shell, exit: (code: number) => void): void {
  const { name, summary, hint, input, isDefault = false, isOffline = false, usage, help, largeField } = declared;
  const built = group
    .command(name.split(' ').at(-1) ?? name, { isDefault })
    .description(summary)
    .enablePositionalOptions();
  if (!isOffline) {
    built.option('--node <name>', 'the running node to use: its name, process id, part of its id, or mesh');
  }
  built.option('--json', 'print JSON, one value per line');
  for (const [field, kind] of Object.entries(input)) {
    if (isArgument(kind)) built.argument(kind.usage, helpOf(kind));
    else built.addOption(new FieldOption(field, kind));
  }
  if (largeField !== undefined) {
    built.option('--from-file', `treat the ${largeField} as the path of a file to read it from`);
  }
  if (hint !== undefined) built.showHelpAfterError(`(${hint}; add --help for usage)`);
  if (usage !== undefined) built.usage(usage);
  if (help !== undefined) built.addHelpText('after', help);
  built.action(async () => exit(await run(declared, built, shell)));
}

async function run(declared: CliCommand, built: Command, shell: Shell): Promise<number> {
  const { node, json = false, fromFile } = built.opts<{ node?: string; json?: boolean; fromFile?: boolean }>();
  try {
    const typed = typedFor(declared, built);
    const files = filesOf(declared, typed, fromFile === true);
    checkPaths(declared, typed);
    const input = await inputFrom(declared, typed, files, shell);
    if (!json) noteDoubts(declared, input, files, shell);
    return await declared.run(input, { ...shell, json, node, typed });
  } catch (error) {
    const { reason } = shell.interrupted;
    if (error === reason && !isQuorateError(reason)) return exitCodes.interrupted;
    return reportError(shell.terminal, json, withCommands(withFlags(error, built)));
  }
}

function typedFor({ input, arrange }: CliCommand, built: Command): Typed {
  const words = [...built.processedArgs];
  const options = built.opts();
  const typed = Object.fromEntries(
    Object.entries(input).map(([name, field]) => [name, isArgument(field) ? words.shift() : options[name]]),
  );
  return arrange?.(typed, built.parent?.args ?? []) ?? typed;
}

/** A shell leaves the `~` of `--data-dir=~/data` alone, and so does a process manager. */
function checkPaths({ input }: CliCommand, typed: Typed): void {
  for (const [name, { usage, isFile = () => true }] of Object.entries(input)) {
    if (!/[<[](file|dir|folder|module)\b/.test(usage)) continue;
    for (const word of [typed[name]].flat()) {
      if (typeof word === 'string' && isFile(word)) checkPath(usage.replace(/ .*/, ''), word);
    }
  }
}

/** The file of each field that is read from one, or from standard input. */
type Files = ReadonlyMap<string, string>;

function filesOf({ input, largeField }: CliCommand, typed: Typed, fromFile: boolean): Files {
  const files = new Map<string, string>();
  for (const [name, { piped, isFile }] of Object.entries(input)) {
    const word = typed[name]?.toString();
    if (piped && word !== undefined && (word === '-' || isFile?.(word))) files.set(name, word);
  }
  if (fromFile && largeField !== undefined) {
    const file = typed[largeField];
    if (typeof file !== 'string') {
      throw new QuorateError('INVALID_ARGUMENT', `--from-file needs the path of a file in place of the ${largeField}.`);
    }
    files.set(largeField, file);
  }
  checkOneReader([...files.values()]);
  return files;
}

/** Parses and validates the arguments. Throws `INVALID_ARGUMENT` if they are not valid. */
async function inputFrom(declared: CliCommand, typed: Typed, files: Files, shell: Shell): Promise<Input<Fields>> {
  const input: Record<string, unknown> = {};
  for (const [name, word] of Object.entries(typed)) {
    const [field, file] = [declared.input[name], files.get(name)];
    if (word === undefined) continue;
    if (file !== undefined && field?.piped) input[name] = await parseFile(file, field.piped, shell);
    else input[name] = typeof word === 'boolean' ? word : field?.parse(...[word].flat());
  }
  return checkInput(declared, input);
}

/** Adds the name of the file to a complaint about its text. */
async function parseFile(file: string, parse: (text: string) => unknown, shell: Shell): Promise<unknown> {
  const text = await readText(file, shell);
  try {
    return parse(text);
  } catch (cause) {
    if (!isQuorateError(cause)) throw cause;
    throw new QuorateError(cause.code, `In ${sourceOf(file)}: ${cause.message}`, cause.data, { cause });
  }
}

/** Warns of values that are valid as plain text, and so are sent, but were probably not meant that way. */
function noteDoubts({ input: fields }: CliCommand, input: Input<Fields>, files: Files, { terminal }: Shell): void {
  for (const [name, value] of Object.entries(input)) {
    if (!fields[name]?.piped || typeof value !== 'string') continue;
    const around = aroundJson(value);
    const warn = (note: string): void => terminal.err(`${paint.yellow(note)}\n`);
    if (around !== undefined) warn(`The ${name} is taken as plain text. If it is meant as JSON, remove ${around}.`);
    if (value === '' && files.has(name)) warn(`The ${name} is empty.`);
  }
}

/** Replaces library calls in an error message with the equivalent commands. */
function withCommands(error: unknown): unknown {
  if (!isQuorateError(error)) return error;
  const message = error.message
    .replaceAll('registry.query', "'quorate agents'")
    .replaceAll('registry.watch', "'quorate watch'")
    .replaceAll('openQuestions', "'quorate tasks questions'")
    .replaceAll('agents.list()', "'quorate agents'")
    .replace(/agents\.plan\('([^']*)'\)/g, "'quorate place $1'");
  return new QuorateError(error.code, message, error.data, { cause: error.cause });
}

/** The options whose fields have other names than in the library. */
const otherNames: Readonly<Record<string, RegExp>> = {
  announceLinks: /\bacceptLinks\.announce\b/g,
  acceptLinks: /\bacceptLinks\.listen\b/g,
  link: /\blink\.invitation\b/g,
  offer: /\blink\.offer\b/g,
  linkProxy: /\blink\.proxy\b/g,
  linkPing: /\b(link|acceptLinks)\.pingMs\b/g,
  linkPingTimeout: /\b(link|acceptLinks)\.pingTimeoutMs\b/g,
  archiveKeep: /\barchive\.keepMs\b/g,
  encryptionKeyFile: /\bencryptionKey\b/g,
};

/**
 * Replaces option names in an error message with their flags: `timeoutMs` with `--timeout`, `onLost: 'proceed'` with
 * `--on-lost proceed`, and `wait: false` with `--no-wait`. Leaves names that are used as ordinary English words.
 */
export function withFlags(error: unknown, { options }: Pick<Command, 'options'>): unknown {
  if (!isQuorateError(error)) return error;
  let { message } = error;
  for (const [name, inLibrary] of Object.entries(otherNames)) {
    if (options.some((option) => option.attributeName() === name)) message = message.replace(inLibrary, name);
  }
  for (const option of options) {
    const name = option.attributeName();
    if (option.negate) {
      message = message.replaceAll(`${name}: false`, `${option.long}`);
      continue;
    }
    // A lowercase name may be an English word, so it is replaced only if `Ms` or a value follows it.
    const alone = /[A-Z]/.test(name) ? `${name}(?:Ms)?` : `${name}(?:Ms|(?=: '))`;
    const typed = new RegExp(
      // In a list of invalid options, each line begins with an option name, so that name is always replaced.
      `(?<![\\w.])(?:coordination\\.${name}(?:Ms)?|(?<=^  )${name}(?=[.:])|${alone})\\b(?:\\.\\d+)?(?:: '([^']*)')?`,
      'gm',
    );
    message = message.replace(typed, (_, value) =>
      value === undefined ? `${option.long}` : `${option.long} ${value}`,
    );
  }
  return new QuorateError(error.code, message, error.data, { cause: error.cause });
}
