/** Exports from the mesh of this process, or from an archive. */
import { isInternal } from '../../../base/access/owned-ids.ts';
import type { Mesh } from '../../../node/mesh.ts';
import type { ArchiveExportOptions, DataType, ExportedLine, ExportOptions } from '../api/export.ts';
import { linesOfArchive, linesOfMesh } from '../export/requests.ts';

/** The mesh's own maps hold its keys. */
const ofApplication = { isTable: false, mayRead: (_: DataType, name: string): boolean => !isInternal(name) };

/**
 * Yields agents with their lists and alarms, documents, maps, counters and sequences, as lines for `importData`. It wakes
 * no agent. Lines of the type `omitted` say what is left out, and have `isMissing` for an absent home, or an item that cannot be read.
 *
 * Throws `INVALID_CRITERIA`, and `NOT_FOUND` if there is no archive for `at`. See docs/operations/export.md.
 *
 * @example
 * await importData(mesh, exportData(mesh, { where: 'order/17', at: '2 hours ago' }));
 */
export function exportData(mesh: Mesh, options: ExportOptions = {}): AsyncIterable<ExportedLine> {
  return linesOfMesh(mesh, options, ofApplication);
}

/**
 * Like `exportData`, from an archive and without a running mesh. It writes nothing to the archive.
 *
 * @example
 * await importData(mesh, exportArchive('s3://bucket/prod', { only: ['maps'] }));
 */
export function exportArchive(url: string, options: ArchiveExportOptions = {}): AsyncIterable<ExportedLine> {
  return linesOfArchive(url, options, ofApplication);
}
