/** Removes from the lines of an export what an erasure has removed from the mesh since. */

import type { OrderingOptions } from '../../protocols/store/options.ts';
import { type CommandClient, parseReply, unwrap } from '../../protocols/store/store.ts';
import type { ExportLine, LineOf } from './format/lines.ts';
import { type Erased, erasedSchema, maxChecked, pathOf } from './validator/import-commands.ts';
import { transferRules } from './validator/rules.ts';

type OfUser = LineOf<'agent' | 'document' | 'entry' | 'counter'>;

const mayBeOfUser = (line: ExportLine): line is OfUser => ['agent', 'document', 'entry', 'counter'].includes(line.type);

function pathIn(line: OfUser): string {
  if (line.type === 'agent') return pathOf({ type: 'agent', name: line.id, owner: line.id });
  if (line.type === 'entry') return pathOf({ type: 'entry', name: line.map, key: line.key });
  return pathOf(line.type === 'document' ? { ...line, owner: line.id } : line);
}

function withoutSubject<Data extends { readonly subject?: string | undefined }>(data: Data): Data {
  const { subject: _, ...rest } = data;
  return rest as Data;
}

/**
 * Resolves with undefined if the line is named after a user who was erased since its `at`. Any other line only loses
 * such a user's name and alarms. A line without `at` counts as older than all erasures.
 *
 * Ask the root if it is there, because a home that was founded after an erasure has not heard of it.
 */
export async function withoutErased<Line extends ExportLine>(
  client: CommandClient,
  line: Line,
  options?: OrderingOptions,
): Promise<Line | undefined> {
  // A group that was given up keeps the format in which it was left.
  if (!mayBeOfUser(line) || !(await client.supports(transferRules.imports, options))) return line;
  const { subject, at } = line;
  const alarms = (line.type === 'agent' && line.alarms) || [];
  const unasked = [{ path: pathIn(line), subject }, ...alarms.map((one) => ({ path: one.name, subject: one.subject }))];
  const answers: Erased[] = [];
  while (unasked.length > 0) {
    const query = { kind: 'imports.erased', names: unasked.splice(0, maxChecked), at: Number(at ?? 0) };
    answers.push(...parseReply(erasedSchema, unwrap(await client.query(query, options))));
  }
  const [ofLine, ...ofAlarms] = answers;
  if (ofLine === 'own') return undefined;
  const kept = alarms.flatMap((alarm, index) => {
    if (ofAlarms[index] === undefined || alarm.subject === undefined) return [alarm];
    return ofAlarms[index] === 'own' || alarm.subject === subject ? [] : [withoutSubject(alarm)];
  });
  return { ...(ofLine === 'shared' ? withoutSubject(line) : line), ...(alarms.length > 0 && { alarms: kept }) };
}
