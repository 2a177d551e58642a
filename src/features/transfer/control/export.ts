/** The operations `agents export` and `export`. Neither takes the location of an archive: only the command line does. */

import * as v from 'valibot';
import type { Need, Principal } from '../../../base/access/access.ts';
import type { Where } from '../../../base/selection/conditions.ts';
import { conditionsOf, valuesOf } from '../../../base/selection/conditions.ts';
import { ofAgents } from '../../../base/selection/vocabularies.ts';
import { notGranted } from '../../../control/access/guard.ts';
import { checkColumns, columnOptions, pickFields } from '../../../control/columns.ts';
import type { CommandGroup } from '../../../control/command-group.ts';
import { argument, names, option, text } from '../../../control/field.ts';
import { isInternal } from '../../../control/internal-names.ts';
import { type OperationContext, operation } from '../../../control/operation.ts';
import * as replies from '../../../control/replies.ts';
import type { Mesh } from '../../../node/mesh.ts';
import { needsOfAgents } from '../../selections/control/needs.ts';
import { agentTerms, moment } from '../../selections/control/terms.ts';
import { type ArchiveExportOptions, type DataType, dataTypes } from '../api/export.ts';
import { onlySchema, withIds } from '../export/input.ts';
import type { ExportLine } from '../format/lines.ts';

/** With `fields`, each agent comes as a row. */
export type ExportReply = ExportLine | { readonly type: 'row'; readonly fields: Readonly<Record<string, unknown>> };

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
  { fields, ...given }: ArchiveExportOptions & { readonly fields?: readonly string[] },
  { signal, client }: Pick<OperationContext, 'signal' | 'client'>,
): AsyncGenerator<ExportReply, void> {
  // A restore is much work, and shows what was deleted before the grant was given.
  if (client !== undefined && given.at !== undefined)
    throw notGranted("No grant allows an export of the past. Leave out 'at'.");
  const { linesOfArchive, linesOfMesh } = await import('../export/requests.ts');
  const options = { ...given, signal };
  const mayRead = (type: DataType, name: string): boolean =>
    !isInternal(name) && (client?.may(needOf(type, name)) ?? true);
  const narrowing = { isTable: fields !== undefined, mayRead };
  const lines =
    typeof from === 'string' ? linesOfArchive(from, options, narrowing) : linesOfMesh(from, options, narrowing);
  for await (const whole of lines) {
    const line = client === undefined ? whole : shownTo(client, whole);
    if (fields === undefined || line.type !== 'agent') yield line;
    else yield { type: 'row', fields: pickFields({ ...line, key: line.id.slice(line.kind.length + 1) }, fields) };
  }
}

/** A client that serves an agent learns its callers, but one that reads a map does not learn its writers. */
function shownTo(client: Principal, line: ExportLine): ExportLine {
  return line.type !== 'agent' && 'subject' in line && line.subject !== client.subject
    ? { ...line, subject: undefined }
    : line;
}

const at = option('--at <time>', "read this point from the archive: '2 hours ago', or an ISO time", moment);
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
  },
  run: exportReplies,
});

export const exporting: CommandGroup = {
  name: exportAll.name,
  summary: exportAll.summary,
  section: 'work',
  operations: [exportAgents, exportAll],
};
