/**
 * `quorate tasks add`, which with `--lines` adds a task for each line of a file. A task's key has its line's number,
 * so a line that is sent again is not added twice.
 */
import { randomBytes } from 'node:crypto';
import { type ErrorCode, isQuorateError, messageOf, QuorateError } from '../../base/errors.ts';
import type { ControlClient } from '../../control/client.ts';
import { argument, json as jsonOrText, option, text, wholeFrom } from '../../control/field.ts';
import { fromJson, toJson } from '../../control/json.ts';
import { jsonFault } from '../../control/json-faults.ts';
import type { Operation } from '../../control/operation.ts';
import { quote } from '../../control/shell/join-line.ts';
import { readable } from '../../control/shell/readable.ts';
import { chooseNode } from '../../control/shell/running-node.ts';
import { paint, plural } from '../../control/text.ts';
import type { Value } from '../../index.ts';
import type { CliCommand, CommandContext } from '../command.ts';
import { exitCodes } from '../exit-codes.ts';
import { readLines, sourceOf } from '../input.ts';
import { asking } from '../operation-command.ts';
import { reportError } from '../output.ts';

const batchLines = 1_000;
const progressEveryMs = 2_000;
/** After these errors it is certain that the task that caused them was not added. */
const refusals: readonly ErrorCode[] = [
  'INVALID_ARGUMENT',
  'ALREADY_EXISTS',
  'NOT_FOUND',
  'LIMIT_EXCEEDED',
  'PAYLOAD_TOO_LARGE',
  'UNSUPPORTED_VALUE',
];

const help = `
With --lines, each line that is not empty is the JSON input of one task. The
task's key is --key (or a random prefix) and the line number, as in crawl-1.
The other flags apply to all tasks.

The command stops at a bad line, a refusal or Ctrl-C, and prints the --key and
--from-line with which to continue. With --json, the error's data has 'added',
'key' and 'nextLine', and 'unknownUntil' if more lines may have been added.

A line that is sent again makes no second task while the mesh keeps the first,
by default for a day after it is done. So do not insert or remove earlier lines
before you continue.
  quorate tasks add pages --lines pages.jsonl --key crawl`;

export function addTasks(operation: Operation): CliCommand {
  const one = asking(operation);
  return {
    ...one,
    help,
    input: {
      ...one.input,
      input: argument('[input]', 'the input for the worker: JSON, or plain text', jsonOrText),
      lines: option(
        '--lines <file>',
        "add a task for each line of this JSON Lines file; '-' reads standard input",
        text,
      ),
      fromLine: option('--from-line <n>', 'with --lines: skip the lines before this one', wholeFrom(1)),
    },
    check({ input, lines, fromLine, replace }) {
      if ((input === undefined) === (lines === undefined))
        throw refused('Give either the input of a task, or --lines.');
      if (lines === undefined && fromLine !== undefined) throw refused('--from-line needs --lines.');
      if (lines !== undefined && replace) {
        throw refused('--lines cannot be combined with --replace: a line that is sent again would run twice.');
      }
    },
    run: (input, context) =>
      input['lines'] === undefined ? one.run(input, context) : addLines(input as unknown as Asked, context),
  };
}

const refused = (why: string): QuorateError => new QuorateError('INVALID_ARGUMENT', why);

const refusedLine = (line: number, { code, message, data }: QuorateError): QuorateError =>
  new QuorateError(code, `Line ${line} was refused: ${message}`, { ...data, line });

interface Asked {
  readonly queue: string;
  readonly lines: string;
  readonly key?: string;
  readonly fromLine?: number;
}

interface Line {
  readonly number: number;
  readonly input: Value;
}

async function addLines(asked: Asked, context: CommandContext): Promise<number> {
  const { terminal, interrupted, json, node } = context;
  const { lines: file, key = randomBytes(8).toString('hex'), fromLine = 1, ...shared } = asked;
  using client = (await chooseNode(node, { mustBeNamed: false })).client;
  const adding = new Adding(client, shared, key, fromLine);
  let shownAt = Number.NEGATIVE_INFINITY;
  try {
    for await (const batch of batchesOf(readLines(file, context), sourceOf(file), fromLine)) {
      // A batch that is under way is never cancelled, so that it is known what was added.
      interrupted.throwIfAborted();
      if (adding.facts.added > 0 && performance.now() - shownAt >= progressEveryMs) {
        shownAt = performance.now();
        terminal.err(`${json ? toJson({ progress: adding.facts }) : paint.dim(readable(adding.summary))}\n`);
      }
      await adding.add(batch);
    }
  } catch (error) {
    const isInterrupt = error === interrupted.reason;
    const code = reportError(
      terminal,
      json,
      adding.explain(isInterrupt ? new QuorateError('STOPPED', 'Interrupted.') : error),
    );
    return isInterrupt ? exitCodes.interrupted : code;
  }
  terminal.out(`${json ? toJson(adding.facts) : readable(adding.summary)}\n`);
  return exitCodes.ok;
}

/** Parses the lines, and skips empty ones. Throws at a bad line, after it has yielded all lines before it. */
async function* batchesOf(
  arriving: AsyncIterable<readonly string[]>,
  source: string,
  fromLine: number,
): AsyncGenerator<readonly Line[], void> {
  let number = 0;
  for await (const lines of arriving) {
    const batch: Line[] = [];
    for (const line of lines) {
      number += 1;
      if (number < fromLine || line.trim() === '') continue;
      try {
        batch.push({ number, input: fromJson(line) });
      } catch (error) {
        if (batch.length > 0) yield batch;
        if (isQuorateError(error)) throw refusedLine(number, error);
        const { cause = messageOf(error), position } = jsonFault(line) ?? {};
        const where = position === undefined ? '' : ` at column ${position.column}`;
        const message = `Line ${number} of ${source} is not valid JSON${where}: ${cause}.\nEach line must be one whole JSON value.`;
        throw new QuorateError('INVALID_ARGUMENT', message, { ...position, line: number });
      }
      if (batch.length === batchLines) yield batch.splice(0);
    }
    if (batch.length > 0) yield batch;
  }
}

/** Sends batches in order, and knows how far it has come. */
class Adding {
  readonly facts: { readonly queue: string; readonly key: string; added: number; nextLine: number };
  readonly #client: ControlClient;
  readonly #shared: Pick<Asked, 'queue'>;
  #firstLine: number | undefined;
  /** The last line of a batch whose outcome is not known. */
  #unknownUntil: number | undefined;

  constructor(client: ControlClient, shared: Pick<Asked, 'queue'>, key: string, fromLine: number) {
    this.#client = client;
    this.#shared = shared;
    this.facts = { queue: shared.queue, key, added: 0, nextLine: fromLine };
  }

  get summary(): string {
    const { queue, key, added, nextLine } = this.facts;
    if (added === 0) return `No task was added to '${queue}'.`;
    const [first, last] = [this.#firstLine, nextLine - 1];
    const which =
      added === 1
        ? `line ${last}, key ${key}-${last}`
        : `lines ${first} to ${last}, keys ${key}-${first} to ${key}-${last}`;
    return `Added ${plural(added, 'task')} to '${queue}': ${which}.`;
  }

  async add(batch: readonly Line[]): Promise<void> {
    const [first, last] = [(batch[0] as Line).number, (batch.at(-1) as Line).number];
    const tasks = batch.map(({ number, input }) => ({ key: `${this.facts.key}-${number}`, input }));
    try {
      await this.#client.request('tasks add-all', { ...this.#shared, tasks });
    } catch (error) {
      if (!isQuorateError(error) || !refusals.includes(error.code)) {
        this.#unknownUntil = Math.max(last, this.#unknownUntil ?? 0);
        throw error;
      }
      if (batch.length === 1) {
        this.#unknownUntil = undefined;
        throw refusedLine(first, error);
      }
      // A part of the batch may have been added. Halving it finds the line that is refused, and adds all before it.
      this.#unknownUntil ??= last;
      await this.add(batch.slice(0, batch.length >> 1));
      await this.add(batch.slice(batch.length >> 1));
      return;
    }
    this.#firstLine ??= first;
    this.facts.added += batch.length;
    this.facts.nextLine = last + 1;
    if (this.#unknownUntil === last) this.#unknownUntil = undefined;
  }

  /** Adds to an error what has been added, and how to go on. */
  explain(error: unknown): QuorateError {
    const { key, added, nextLine } = this.facts;
    const unknownUntil = this.#unknownUntil;
    const lines = [messageOf(error)];
    if (added > 0 || unknownUntil === undefined) lines.push(this.summary);
    if (unknownUntil !== undefined)
      lines.push(`Lines ${nextLine} to ${unknownUntil} may have been added, and no later one.`);
    if (added > 0 || unknownUntil !== undefined) {
      lines.push(`To go on without doubles, repeat the command with: --key ${quote(key)} --from-line ${nextLine}`);
    }
    const { code, data } = isQuorateError(error) ? error : ({ code: 'UNKNOWN_OUTCOME', data: {} } as const);
    const facts = { ...data, ...this.facts, ...(unknownUntil !== undefined && { unknownUntil }) };
    return new QuorateError(code, lines.join('\n'), facts);
  }
}
