/** `quorate export` and `quorate agents export`. They can read an archive without a node, and wait for a slow pipe. */
import { homesInWords } from '../../base/absent-homes.ts';
import { custom } from '../../base/checks/arguments.ts';
import { isQuorateError, QuorateError } from '../../base/errors.ts';
import { printable } from '../../base/reporting/printable.ts';
import { untilAborted } from '../../base/runtime/waiting.ts';
import type { Value } from '../../base/value.ts';
import { columnOptions, csvRow } from '../../control/columns.ts';
import { option, text } from '../../control/field.ts';
import { toJson } from '../../control/json.ts';
import type { Input, Operation } from '../../control/operation.ts';
import { chooseNode } from '../../control/shell/running-node.ts';
import type { Terminal } from '../../control/shell/terminal.ts';
import { paint, plural } from '../../control/text.ts';
import { type ExportReply, exportReplies, unwritten } from '../../features/transfer/control/export.ts';
import { lineText } from '../../features/transfer/control/line-text.ts';
import { problemWithArchiveUrl } from '../../storage/archive-url.ts';
import type { CliCommand, CommandContext } from '../command.ts';
import { encryptionKeyFile, keyIn } from '../encryption-key.ts';
import { exitCodes } from '../exit-codes.ts';
import { type Progress, showProgress } from '../progress.ts';
import { machineModules, machinesIn } from './backup.ts';

const ofArchive = {
  from: option('--from <url>', 'read this archive instead of a running node: s3://bucket/prefix, or a folder', {
    ...text,
    schema: custom<string>(problemWithArchiveUrl),
  }),
  mesh: option('--mesh <name>', 'with --from: the mesh, if the archive has several', text),
  load: machineModules,
  encryptionKeyFile,
};
type Given = Input<typeof ofArchive & typeof columnOptions>;

const wrong = (message: string): QuorateError => new QuorateError('INVALID_ARGUMENT', message);

export function exportCommand(operation: Operation): CliCommand {
  const isOfAgents = 'fields' in operation.input;
  // The command always shows its progress.
  const { progress: _, ...fields } = operation.input;
  return {
    ...operation,
    input: { ...fields, ...(isOfAgents && columnOptions), ...ofArchive },
    async run(input: Given, context) {
      const { terminal, interrupted, json } = context;
      if (json && input.csv) throw wrong('Choose one format: --json or --csv.');
      const summary = new Summary(input.fields);
      try {
        using _progress = showProgress(context, () => summary.progress());
        for await (const given of repliesOf(operation, input, context)) {
          const [reply, text] = written(given, input);
          summary.add(reply);
          terminal.out(text);
          const draining = terminal.drained?.();
          if (draining !== undefined) await untilAborted(draining, interrupted);
        }
        interrupted.throwIfAborted();
      } catch (error) {
        // A reader that has seen enough, such as `head`, is not a failure.
        if (error === interrupted.reason && isQuorateError(error) && error.message.includes('EPIPE'))
          return exitCodes.ok;
        throw error;
      }
      summary.print(terminal, json);
      if (summary.isIncomplete) return exitCodes.failure;
      return isOfAgents && summary.isEmpty ? exitCodes.noMatch : exitCodes.ok;
    },
  };
}

async function* repliesOf(
  { name }: Operation,
  { from, mesh, load, encryptionKeyFile: keyFile, csv: _, ...input }: Given,
  { node, interrupted: signal }: CommandContext,
): AsyncGenerator<ExportReply, void> {
  if (from !== undefined) {
    if (node !== undefined) throw wrong('Choose one source: a running node with --node, or an archive with --from.');
    return yield* exportReplies(
      from,
      { ...input, progress: true, mesh, ...keyIn(keyFile), machines: await machinesIn(load) },
      { signal },
    );
  }
  if ((mesh ?? load ?? keyFile) !== undefined)
    throw wrong(
      '--mesh, --load and --encryption-key-file are for --from. A running node has its own; choose it with --node.',
    );
  using client = (await chooseNode(node)).client;
  const ask = (fields: object) =>
    client.stream(name, fields as Record<string, Value>, signal) as AsyncIterable<ExportReply>;
  try {
    yield* ask('at' in input ? { ...input, progress: true } : input);
  } catch (error) {
    // A node that does not know the field refuses it before it reads anything.
    if (!isQuorateError(error, 'INVALID_ARGUMENT') || !('progress' in Object(error.data['fields']))) throw error;
    yield* ask(input);
  }
}

/** Returns a reply with its text, or what stands for it if that text would be longer than a string can be. */
function written(reply: ExportReply, input: Given): readonly [ExportReply, string] {
  try {
    return [reply, textOf(reply, input)];
  } catch (error) {
    if (!(error instanceof RangeError)) throw error;
    const line = unwritten(reply, error);
    return [line, textOf(line, input)];
  }
}

function textOf(reply: ExportReply, { fields, csv }: Given): string {
  if (reply.type === 'progress') return '';
  if (fields === undefined) return lineText(reply);
  if (reply.type === 'row') return csv ? csvRow(fields.map((path) => reply.fields[path])) : `${toJson(reply.fields)}\n`;
  return csv && reply.type === 'export' ? csvRow(fields) : '';
}

const nouns: Partial<Record<ExportReply['type'], string>> = {
  agent: 'agent',
  row: 'agent',
  document: 'document',
  entry: 'map value',
  counter: 'counter',
  sequence: 'sequence',
};

/** What goes to standard error, because the lines themselves mostly go into a file or a pipe. */
class Summary {
  isIncomplete = false;
  readonly #counts = new Map<string, number>();
  readonly #notes: string[] = [];
  /** The fields that no agent has had so far. */
  readonly #unseen: Set<string>;
  /** The time of each home. In an archive, those differ. */
  readonly #homes = new Map<string, string>();
  #at = '';
  #lastAgent = '';
  #restoring: (ExportReply & { type: 'progress' }) | undefined;

  constructor(fields: readonly string[] | undefined) {
    this.#unseen = new Set(fields);
  }

  get isEmpty(): boolean {
    return this.#counts.size === 0;
  }

  get #counted(): string {
    return [...this.#counts].map(([noun, count]) => plural(count, noun)).join(', ') || 'nothing';
  }

  progress(): Progress {
    if (this.#restoring === undefined)
      return { progress: Object.fromEntries(this.#counts), words: `Exported ${this.#counted} so far.` };
    const { home, replayedTo } = this.#restoring;
    const stage = replayedTo ? `its log is replayed up to ${replayedTo.toISOString()}` : 'copying its snapshot';
    return { progress: { home, replayedTo }, words: `Restoring ${homesInWords([home])} from the archive: ${stage}.` };
  }

  add(reply: ExportReply): void {
    this.#restoring = reply.type === 'progress' ? reply : undefined;
    if (reply.type === 'progress') return;
    if (reply.type === 'agent') {
      // An agent that was read again comes twice.
      if (reply.id === this.#lastAgent) return;
      this.#lastAgent = reply.id;
    } else if (reply.type === 'export') this.#at = reply.at.toISOString();
    else if (reply.type === 'row') {
      for (const path of this.#unseen) if (reply.fields[path] !== undefined) this.#unseen.delete(path);
    } else if (reply.type === 'omitted') {
      this.isIncomplete ||= reply.isMissing === true;
      this.#notes.push(`${reply.isMissing ? 'MISSING' : 'Left out'}: ${reply.what}.`);
    }
    if ('home' in reply && reply.home && reply.at) this.#homes.set(reply.home, reply.at.toISOString());
    const noun = nouns[reply.type];
    if (noun !== undefined) this.#counts.set(noun, (this.#counts.get(noun) ?? 0) + 1);
  }

  print(terminal: Terminal, json: boolean): void {
    const notes = [
      `Exported ${this.#counted}, as of ${this.#at}.`,
      ...[...this.#homes].flatMap(([home, at]) =>
        at === this.#at ? [] : `The data of ${homesInWords([home])} is as of ${at}.`,
      ),
      ...[...this.#unseen].flatMap((path) => (this.isEmpty ? [] : `None of these agents has ${path}.`)),
      ...this.#notes,
    ];
    const style = this.isIncomplete ? paint.yellow : paint.dim;
    terminal.err(`${json ? toJson({ notes }) : style(notes.map(printable).join('\n'))}\n`);
  }
}
