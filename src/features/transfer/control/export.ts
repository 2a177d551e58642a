/** The operations `agents export` and `export`. Neither takes the location of an archive: only the command line does. */

import * as v from 'valibot';
import type { Need, Principal } from '../../../base/access/access.ts';
import { isInternal } from '../../../base/access/owned-ids.ts';
import { whenSettled } from '../../../base/catching.ts';
import { isQuorateError } from '../../../base/errors.ts';
import { realClock } from '../../../base/runtime/clock.ts';
import { within } from '../../../base/runtime/waiting.ts';
import type { Where } from '../../../base/selection/conditions.ts';
import { conditionsOf, valuesOf } from '../../../base/selection/conditions.ts';
import { ofAgents } from '../../../base/selection/vocabularies.ts';
import { notGranted } from '../../../control/access/guard.ts';
import { checkColumns, columnOptions, pickFields } from '../../../control/columns.ts';
import type { CommandGroup } from '../../../control/command-group.ts';
import { argument, flag, names, option, text } from '../../../control/field.ts';
import { type OperationContext, operation } from '../../../control/operation.ts';
import * as replies from '../../../control/replies.ts';
import type { Mesh } from '../../../node/mesh.ts';
import { needsOfAgents } from '../../selections/control/needs.ts';
import { agentTerms, moment } from '../../selections/control/terms.ts';
import { type ArchiveExportOptions, type DataType, dataTypes } from '../api/export.ts';
import type { Restoring } from '../export/archived-source.ts';
import { onlySchema, withIds } from '../export/input.ts';
import { failed, itemOf } from '../export/source.ts';
import type { ExportLine } from '../format/lines.ts';

/** With `fields`, each agent comes as a row. With `progress`, an archive's restore is reported before the first line. */
export type ExportReply =
  | ExportLine
  | { readonly type: 'row'; readonly fields: Readonly<Record<string, unknown>> }
  | ({ readonly type: 'progress' } & Restoring);

const progressMs = 1_000;

/** Returns the line that stands for a reply which cannot be written. */
export const unwritten = (reply: ExportReply, error: unknown): ExportLine =>
  failed(itemOf(reply.type === 'row' ? { type: 'agent', id: reply.fields['id'] } : { ...reply }), error);

const columns = ['id', 'kind', 'key', 'home', 'subject', 'savedAt', 'stateVersion', 'state', 'input', 'alarms'];

/** `read` on an agent never shows its whole state. A client that may `serve` it gets that anyway. */
const needOf = (type: DataType, name: string): Need =>
  type === 'agents'
    ? { verb: 'serve', resource: type, name }
    : { verb: 'read', resource: type === 'sequences' ? 'counters' : type, name };

/** No grant of one name meets both needs. */
const needsUnder = (type: DataType, prefix: string): Need[] => [needOf(type, prefix), needOf(type, `${prefix}*`)];

function needsOfTerms(where: Where): Need[] {
  const conditions = conditionsOf(where, ofAgents, 0);
  // The check of any other term looks at other agents too.
  const ids = conditions.length === 1 ? valuesOf(conditions, 'id') : undefined;
  return ids?.map((id) => needOf('agents', String(id))) ?? needsOfAgents('serve', where);
}

/** Yields what a command or a route replies. `from` is a mesh, or the location of an archive. */
export async function* exportReplies(
  from: Mesh | string,
  {
    fields,
    progress,
    ...given
  }: ArchiveExportOptions & { readonly fields?: readonly string[]; readonly progress?: boolean },
  { signal, client }: Pick<OperationContext, 'signal' | 'client'>,
): AsyncGenerator<ExportReply, void> {
  // A restore is much work, and shows what was deleted before the grant was given.
  if (client !== undefined && given.at !== undefined)
    throw notGranted("No grant allows an export of the past. Leave out 'at'.");
  const { linesOfArchive, linesOfMesh } = await import('../export/requests.ts');
  const options = { ...given, signal };
  const mayRead = (type: DataType, name: string): boolean =>
    !isInternal(name) && (client?.may(needOf(type, name)) ?? true);
  let restoring: Restoring | undefined;
  const onRestoring = (latest: Restoring): void => {
    restoring = latest;
  };
  const narrowing = { isTable: fields !== undefined, mayRead, onRestoring };
  const lines =
    typeof from === 'string' ? linesOfArchive(from, options, narrowing) : linesOfMesh(from, options, narrowing);
  try {
    const first = lines.next();
    const isBegun = whenSettled(first).then(() => true);
    while (progress && !(await within(realClock, progressMs, isBegun)))
      if (restoring !== undefined) yield { type: 'progress', ...restoring };
    for (let next = await first; !next.done; next = await lines.next()) {
      const line = client === undefined ? next.value : shownTo(client, next.value);
      try {
        if (fields === undefined || line.type !== 'agent') yield line;
        else yield { type: 'row', fields: pickFields({ ...line, key: line.id.slice(line.kind.length + 1) }, fields) };
      } catch (error) {
        // The control socket throws here if a line is too deep or too large for it.
        if (!isQuorateError(error, 'UNSUPPORTED_VALUE') && !isQuorateError(error, 'PAYLOAD_TOO_LARGE')) throw error;
        yield unwritten(line, error);
      }
    }
  } finally {
    await lines.return();
  }
}

/** A client that serves an agent learns its callers, but one that reads a map does not learn its writers. */
function shownTo(client: Principal, line: ExportLine): ExportLine {
  return line.type !== 'agent' && 'subject' in line && line.subject !== client.subject
    ? { ...line, subject: undefined }
    : line;
}

const at = option('--at <time>', "read this point from the archive: '2 hours ago', or an ISO time", moment);
const progress = option('--progress', 'with `at`: send a line of the type `progress` each second of the restore', flag);
const reply = replies.named('ExportLine', v.objectWithRest({ type: replies.text }, v.any()));

const exportAgents = operation({
  name: 'agents export',
  summary: 'print agents with their lists, alarms and documents as JSON lines',
  help: `
It wakes no agent. 'quorate agents import' reads the lines.

  quorate agents export kind=order > orders.jsonl
  quorate agents export order/17 --at '2 hours ago'
  quorate agents export kind=order --fields id,state.cents --csv`,
  access: {
    needs: ({ where }) => needsOfTerms(where) as [Need],
    help: '`serve` on the `agents` that `where` names by id, or on all that begin with its `prefix` term',
  },
  reply,
  isReading: true,
  input: {
    where: argument('<terms...>', "terms such as kind=order, ids such as order/17, or 'all'", {
      ...agentTerms,
      schema: v.pipe(v.unknown(), v.transform(withIds), agentTerms.schema),
    }),
    at,
    progress,
    fields: columnOptions.fields,
  },
  check: (input) => checkColumns(input, columns),
  run: exportReplies,
});

const exportAll = operation({
  name: 'export',
  summary: 'print agents, documents, maps and counters as JSON lines',
  help: `
'quorate import' reads the lines, in this mesh or in another.

  quorate export > all.jsonl
  quorate export --only maps --prefix prices --at '2 hours ago'`,
  access: {
    needs: ({ only = dataTypes, prefix = '' }) => only.flatMap((type) => needsUnder(type, prefix)) as [Need],
    help: 'for all names that begin with `prefix`: `serve` on `agents`, and `read` on the other types in `only`',
  },
  reply,
  isReading: true,
  input: {
    only: option('--only <types>', `some of ${dataTypes.join(',')} (default: all)`, { ...names, schema: onlySchema }),
    prefix: option('--prefix <text>', 'only ids and names that start with this', text),
    at,
    progress,
  },
  run: exportReplies,
});

export const exporting: CommandGroup = {
  name: exportAll.name,
  summary: exportAll.summary,
  section: 'work',
  operations: [exportAgents, exportAll],
};
