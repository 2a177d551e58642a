/** Reads the text of an import, and passes it on in batches. It holds one batch at a time. */
import * as v from 'valibot';
import { isQuorateError, messageOf, QuorateError } from '../../../base/errors.ts';
import { jsonFault } from '../../../control/json-faults.ts';
import { isFields, readValue } from '../../../control/json-form.ts';
import type { ImportOptions, ImportProblem, ImportReport } from '../api/import.ts';
import { lineSchema } from '../format/lines.ts';
import { restoreUndefined } from '../format/undefined.ts';
import { type Group, Grouping, linesIn, type Numbered } from '../import/grouping.ts';
import { failure, sumOf } from '../import/report.ts';
import { type NumberedText, ObjectSplitter } from '../import/splitter.ts';

const batchGroups = 128;
const batchCharacters = 4 << 20;

export interface Reading extends Pick<ImportOptions, 'onProblem' | 'signal'> {
  send(groups: readonly Group[]): Promise<ImportReport>;
}

/** Rejects with `INVALID_ARGUMENT` if the input is empty, and as `send` does. */
export async function importLines(lines: AsyncIterable<string>, reading: Reading): Promise<ImportReport> {
  const { send, onProblem, signal } = reading;
  let report = sumOf([]);
  const note = (part: Partial<ImportReport>): void => {
    for (const problem of part.problems ?? []) onProblem?.(problem);
    report = sumOf([report, part]);
  };
  const batch: Group[] = [];
  let characters = 0;
  for await (const found of groupsIn(lines)) {
    signal?.throwIfAborted();
    if ('reason' in found) {
      note(failure(found));
      continue;
    }
    const size = linesIn(found).reduce((sum, { text }) => sum + text.length, 0);
    if (batch.length === batchGroups || (batch.length > 0 && characters + size > batchCharacters)) {
      note(await send(batch.splice(0)));
      characters = 0;
    }
    batch.push(found);
    characters += size;
  }
  if (batch.length > 0) note(await send(batch));
  return report;
}

async function* groupsIn(lines: AsyncIterable<string>): AsyncGenerator<Group | ImportProblem, void> {
  const grouping = new Grouping();
  let isEmpty = true;
  for await (const text of textsIn(lines)) {
    const parsed = 'reason' in text ? text : parse(text);
    if (parsed === undefined) continue;
    isEmpty = false;
    yield* 'reason' in parsed ? [parsed] : grouping.add(parsed);
  }
  if (isEmpty) {
    const message = 'The input is empty, so nothing was imported. Check the export or the filter that has written it.';
    throw new QuorateError('INVALID_ARGUMENT', message);
  }
  yield* grouping.end();
}

async function* textsIn(lines: AsyncIterable<string>): AsyncGenerator<NumberedText | ImportProblem, void> {
  const splitter = new ObjectSplitter();
  try {
    for await (const line of lines) yield* splitter.add(line);
  } catch (error) {
    if (!isQuorateError(error) || splitter.lines === 0) throw error;
    yield { line: splitter.lines + 1, reason: 'incomplete', message: `${error.message} No later line was read.` };
  }
  yield* splitter.end();
}

/** Returns undefined for a line that only HTTP has added. */
function parse({ number, text }: NumberedText): Numbered | ImportProblem | undefined {
  const invalid = (message: string, line = number): ImportProblem => ({ line, reason: 'invalid', message });
  let value: unknown;
  try {
    // With a second argument, the hints for Python's types are read too.
    value = readValue(text, () => undefined);
  } catch (error) {
    const fault = error instanceof SyntaxError ? jsonFault(text) : undefined;
    if (fault === undefined) return invalid(messageOf(error));
    return invalid(`It is not valid JSON: ${fault.cause}.`, number + (fault.position?.line ?? 1) - 1);
  }
  if (!isFields(value)) return invalid("It is not a JSON object, as 'quorate export' writes them.");
  if (value['type'] === 'heartbeat' || value['type'] === 'end') return undefined;
  const parsed = v.safeParse(lineSchema, value['type'] === 'item' ? value['item'] : value, { abortEarly: true });
  if (!parsed.success) return invalid(describe(parsed.issues[0]));
  restoreUndefined(parsed.output);
  return { number, text, line: parsed.output };
}

function describe(issue: v.GenericIssue): string {
  const field = `The field '${v.getDotPath(issue) ?? 'item'}'`;
  if (issue.expected === 'never') return `${field} is unknown. Check its spelling, and its place.`;
  return issue.input === undefined ? `${field} is missing.` : `${field} ${issue.message}.`;
}
