/** Checks the options of an export, and opens its source. */
import * as v from 'valibot';
import { checkCall, invalid, text } from '../../../base/checks/arguments.ts';
import { QuorateError } from '../../../base/errors.ts';
import { momentProblem, parseMoment } from '../../../base/moments.ts';
import { realClock } from '../../../base/runtime/clock.ts';
import { type Condition, conditionsOf, homeTest, refuseSites, valuesOf } from '../../../base/selection/conditions.ts';
import { ofAgents } from '../../../base/selection/vocabularies.ts';
import { machinesArgument } from '../../../node/backup/recover.ts';
import type { Mesh } from '../../../node/mesh.ts';
import { signalArguments } from '../../../protocols/store/store.ts';
import { readEncryptionKeys } from '../../../storage/encryption/keys.ts';
import { type Homes, servedBy, widestOf } from '../../../work/homes/homes.ts';
import { kindAbove } from '../../../work/host-lists.ts';
import { type ArchiveExportOptions, dataTypes, type ExportOptions } from '../api/export.ts';
import type { ExportLine } from '../format/lines.ts';
import { withUndefinedListed } from '../format/undefined.ts';
import { ArchiveReader, type ArchiveRequest } from './archived-source.ts';
import { Export, type Wanted } from './export.ts';
import { onlySchema, withIds } from './input.ts';
import { acrossLinks, homesOf, liveSource } from './live-source.ts';
import { exportPartsOf } from './service.ts';

/** What the caller decides beside the public options. */
type Narrowing = Pick<Wanted, 'isTable' | 'mayRead'> & Pick<ArchiveRequest, 'onRestoring'>;

const exportArguments = v.object({
  where: v.optional(v.unknown()),
  only: v.optional(onlySchema),
  prefix: v.optional(v.union([v.literal(''), text(256)], 'must be a string of at most 256 bytes')),
  at: v.optional(v.union([v.date(), v.number(), v.string()], momentProblem)),
  ...signalArguments.entries,
});
const archiveArguments = v.object({
  ...exportArguments.entries,
  mesh: v.optional(v.string('must be the name of a mesh')),
  machines: machinesArgument,
  encryptionKey: v.optional(v.union([v.string(), v.array(v.string())], 'must be a key, or a list of keys')),
});

export async function* linesOfMesh(
  mesh: Mesh,
  given: ExportOptions,
  narrowing: Narrowing,
): AsyncGenerator<ExportLine, void> {
  const { signal } = checkCall('exportData', exportArguments, given);
  const parts = exportPartsOf(mesh);
  const { homes, options, clock } = parts;
  const wanted = wantedOf(given, narrowing, clock.wallNow());
  const at = timeOf(given, clock.wallNow());
  if (at === undefined)
    return yield* withUndefinedListed(new Export(liveSource(parts, { signal }), wanted, { signal }).lines());
  const urls = [options.homeArchive, options.archive].flatMap((archive) => archive?.url ?? []);
  if (urls.length === 0) {
    const message =
      "This node has no archive, so it can export only the present. Leave out the time, choose a node with the option 'archive', or name an archive with --from.";
    throw new QuorateError('NOT_FOUND', message, { reason: 'no-archive' });
  }
  await using reader = new ArchiveReader({
    urls,
    keys: readEncryptionKeys(options.encryptionKey),
    mesh: options.mesh,
    machines: options.coordination.machines,
    at,
    signal,
    onRestoring: narrowing.onRestoring,
    isNeeded: neededHomes(homes, wanted.conditions ?? []),
    running: {
      present: widestOf(homes).store.client,
      homes: homesOf(parts).map(({ name }) => name),
      groups: servedBy(homes).map(({ coordination }) => coordination.status().group),
      omitted: acrossLinks(parts),
    },
  });
  yield* withUndefinedListed(new Export(await reader.source(), wanted, { signal }).lines());
}

export async function* linesOfArchive(
  url: string,
  given: ArchiveExportOptions,
  narrowing: Narrowing,
): AsyncGenerator<ExportLine, void> {
  const { signal, mesh, machines, encryptionKey } = checkCall('exportArchive', archiveArguments, given);
  const wanted = wantedOf(given, narrowing, realClock.wallNow());
  const at = timeOf(given, realClock.wallNow());
  await using reader = new ArchiveReader({
    urls: [url],
    keys: readEncryptionKeys(encryptionKey),
    mesh,
    machines,
    at,
    signal,
    onRestoring: narrowing.onRestoring,
    isNeeded: homeTest(wanted.conditions ?? []),
  });
  yield* withUndefinedListed(new Export(await reader.source(), wanted, { signal }).lines());
}

function wantedOf({ where, only, prefix }: ExportOptions, narrowing: Narrowing, now: number): Wanted {
  if (where !== undefined && (only ?? prefix) !== undefined)
    throw invalid('This cannot be exported', { where: 'cannot be combined with only or prefix' });
  const conditions = where === undefined ? undefined : conditionsOf(withIds(where), ofAgents, now);
  refuseSites(conditions ?? []);
  return {
    conditions,
    only: dataTypes.filter((type) => only?.includes(type) ?? true),
    prefix: prefix ?? '',
    ...narrowing,
  };
}

function timeOf({ at }: ExportOptions, now: number): number | undefined {
  if (at === undefined) return undefined;
  const time = new Date(typeof at === 'string' ? (parseMoment(at, now) ?? Number.NaN) : at).getTime();
  if (Number.isNaN(time)) throw invalid('This cannot be exported', { at: momentProblem });
  return time;
}

/** Rules out the homes that cannot have the named kinds. One that has been forgotten since may have had any. */
function neededHomes(homes: Homes, conditions: readonly Condition[]): (home: string) => boolean {
  const kinds = valuesOf(conditions, 'kind') ?? valuesOf(conditions, 'id')?.map((id) => kindAbove(String(id)));
  const has = (home: string, kind?: string): boolean => homes.all(kind).some(({ name }) => name === home);
  return (home) =>
    homeTest(conditions)(home) && (!has(home) || (kinds?.some((kind) => has(home, String(kind))) ?? true));
}
