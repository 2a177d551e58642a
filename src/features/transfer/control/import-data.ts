/** Imports into the mesh of this process. */
import * as v from 'valibot';
import type { Need, Principal } from '../../../base/access/access.ts';
import { isInternal } from '../../../base/access/owned-ids.ts';
import { checkCall, wholeFrom } from '../../../base/checks/arguments.ts';
import { attributionOptions } from '../../../base/checks/attribution.ts';
import { QuorateError } from '../../../base/errors.ts';
import { demand, notGranted } from '../../../control/access/guard.ts';
import { writeWithHints } from '../../../control/json-form.ts';
import { allNames } from '../../../control/operation.ts';
import type { Mesh } from '../../../node/mesh.ts';
import type { ImportOptions, ImportReport } from '../api/import.ts';
import { type BatchOptions, ImportBatch } from '../import/batch.ts';
import { Destination } from '../import/destination.ts';
import type { DataLine } from '../import/grouping.ts';
import { importLines } from './import-reading.ts';

type Lines = Iterable<string | object> | AsyncIterable<string | object>;

const flag = v.optional(v.boolean('must be true or false'));
const importArguments = v.object({
  dryRun: flag,
  force: flag,
  waitMs: v.optional(wholeFrom(0, 86_400_000)),
  onProblem: v.optional(v.function('must be a function')),
  ...attributionOptions,
  signal: v.optional(v.instance(AbortSignal, 'must be an AbortSignal')),
});

/**
 * Writes the lines of an export into a mesh. They may be the objects of `exportData`, lines of text, or one whole text.
 * Each agent is replaced whole, between two of its actions. See docs/operations/export.md.
 *
 * A line that cannot be imported does not stop the others, so check `failed`. Rejects with `INVALID_ARGUMENT` if there
 * are no lines, and with `NO_QUORUM`. It is safe to repeat.
 *
 * @example
 * const { failed, problems } = await importData(mesh, lines, { reason: 'deleted by mistake' });
 */
export async function importData(mesh: Mesh, lines: Lines, options: ImportOptions = {}): Promise<ImportReport> {
  checkCall('importData', importArguments, options);
  return importFor(mesh, lines, options, { log: {} });
}

export interface Importer {
  /** Set if the importer has a grant. */
  readonly client?: Principal | undefined;
  /** The requests of one import share this, so that the operations log gets one entry. */
  readonly log: { entry?: Promise<void> };
}

export function importFor(
  mesh: Mesh,
  lines: Lines,
  options: ImportOptions,
  { client, log }: Importer,
): Promise<ImportReport> {
  const { by, reason } = options;
  const batchOptions: BatchOptions = {
    ...options,
    admit: (line) => admit(line, client),
    beforeWrite: (name) =>
      (log.entry ??= mesh.operationsLog.record({ verb: 'import', target: `beginning with ${name}`, by, reason })),
    async afterAgent(target) {
      if (by === undefined && reason === undefined) return; // The agent has the date of its import anyway.
      await mesh.operationsLog.record({ verb: 'import', target, by, reason, partOf: 'an import' });
    },
  };
  return importLines(textOf(lines), {
    ...options,
    async send(groups) {
      const destination = new Destination(mesh);
      await destination.requireReady({ signal: options.signal });
      return new ImportBatch(destination, batchOptions).run(groups);
    },
  });
}

async function* textOf(lines: Lines): AsyncGenerator<string, void> {
  for await (const line of typeof lines === 'string' ? [lines] : lines) {
    if (line instanceof Uint8Array || typeof line === 'number')
      throw new QuorateError('INVALID_ARGUMENT', 'An import takes lines, not bytes. Read the file with readLines().');
    yield* typeof line === 'string' ? line.replace(/\n$/, '').split('\n') : [writeWithHints(line)];
  }
}

function admit(line: DataLine, client: Principal | undefined): void {
  if (client !== undefined && line.type === 'sequence') throw notGranted('No grant reaches sequences.');
  for (const need of needsOf(line)) {
    if (client !== undefined) demand(client, need);
    if (isInternal(need.name))
      throw new QuorateError('NOT_PERMITTED', "This name is the mesh's own, and cannot be imported. Remove the line.");
    const isForOthers = client !== undefined && subjectsIn(line).some((subject) => subject !== client.subject);
    if (isForOthers && !client.may({ ...need, name: allNames })) {
      const text = `This line charges its data to another subject, which needs '${need.verb}' on all ${need.resource}. Remove its 'subject', or ask for such a grant.`;
      throw notGranted(text);
    }
  }
}

function subjectsIn(line: DataLine): string[] {
  const alarms = (line.type === 'agent' && line.alarms) || [];
  return line.type === 'sequence' ? [] : [line, ...alarms].flatMap(({ subject }) => subject ?? []);
}

function needsOf(line: DataLine): Need[] {
  switch (line.type) {
    case 'agent': {
      const names = line.id.startsWith(`${line.kind}/`) ? [line.id] : [line.id, `${line.kind}/`];
      // Only `serve` has ever allowed a client to choose an agent's state, and to set its alarms.
      return (['manage', 'serve'] as const).flatMap((verb) =>
        names.map((name): Need => ({ verb, resource: 'agents', name })),
      );
    }
    case 'document': {
      const ofOwner: Need[] = line.id === undefined ? [] : [{ verb: 'manage', resource: 'agents', name: line.id }];
      return [{ verb: 'manage', resource: 'documents', name: line.name }, ...ofOwner];
    }
    case 'entry':
      return [{ verb: 'manage', resource: 'maps', name: line.map }];
    default:
      return [{ verb: 'manage', resource: 'counters', name: line.name }];
  }
}
