/** In production, keeps a node from confirming what it cannot keep, and from starting over beside its own archive. */
import { isQuorateError, QuorateError } from '../../base/errors.ts';
import { mustKeepData } from '../../base/hosting.ts';
import type { Finding } from '../../base/reporting/finding.ts';
import { archiveFolder } from '../../storage/archive-url.ts';
import { ephemeralPlaceOf } from '../../storage/ephemeral-disk.ts';
import { groupsFor, groupsKeptIn } from '../files/former-groups.ts';
import { isArchived } from '../files/open-archive.ts';
import { type Ephemeral, isSoleValidator, ofVolume } from '../health/volume.ts';
import type { MeshParts } from '../parts.ts';
import type { ResolvedOptions } from '../resolved-options.ts';

type Options = Omit<ResolvedOptions, 'metadata'>;

const orThrowaway = 'If this deployment may lose its data, set QUORATE_THROWAWAY=true.';

async function ephemeral(path: string | undefined): Promise<Ephemeral | undefined> {
  const place = path === undefined ? undefined : await ephemeralPlaceOf(path);
  return path === undefined || place === undefined ? undefined : { path, place };
}

async function risksOf(dataDir: string | undefined, options: Options): Promise<Finding[]> {
  const data = await ephemeral(dataDir);
  if (data === undefined) return [];
  const archive = options.archive ?? options.homeArchive;
  return ofVolume({ data, archive, ofArchive: await ephemeral(archive && archiveFolder(archive.url)) });
}

/** Checks the directory of a validator that has nobody to join, before it founds anything. Throws `INVALID_OPTIONS`. */
export async function requireLastingData(dataDir: string | undefined, options: Options): Promise<void> {
  if (!mustKeepData(process.env)) return;
  const refusal = (found: string, advice = ''): QuorateError => {
    const message = `This node does not start in production, because ${found}. ${advice} ${orThrowaway}`;
    return new QuorateError('INVALID_OPTIONS', message, { fields: { dataDir: found } });
  };
  const inMemory = 'the only copy of the data would be in memory';
  if (!options.coordination.durable) throw refusal(inMemory, 'Leave out coordination.durable: false.');
  if (dataDir === undefined) throw refusal(inMemory, 'Set dataDir to a directory that lasts.');
  const [risk] = await risksOf(dataDir, options);
  if (risk !== undefined) throw refusal(risk.found, risk.advice);
  if (options.archive?.takeOver === true) return;
  const kept = (await groupsKeptIn(dataDir)).map(({ definition }) => definition.name);
  for (const { name } of groupsFor(dataDir, options)) {
    const archive = name === options.mesh ? options.archive : options.homeArchive;
    if (archive === undefined || kept.includes(name) || !(await isArchived(archive, name, options.signal))) continue;
    const advice = `Mount the disk that has it, or run 'quorate restore --from ${archive.url}'. To begin anew, choose another archive.`;
    throw refusal(`${dataDir} lacks the data of '${name}', which is in the archive`, advice);
  }
}

/** Reports whether an empty node that has others to join may found their mesh, if they turn out to be empty too. */
export async function mayFoundBesideArchive({ archive, mesh, signal, logger }: Options): Promise<boolean> {
  if (archive === undefined || !mustKeepData(process.env)) return true;
  const waits = 'This node has no data, and only joins a mesh that runs';
  try {
    if (!(await isArchived(archive, mesh, signal))) return true;
    logger.warn(
      `${waits}, because the archive has one. If all disks were lost, run 'quorate restore --from ${archive.url}'.`,
    );
  } catch (error) {
    if (!isQuorateError(error, 'ARCHIVE_UNAVAILABLE')) throw error;
    logger.warn(`${waits}, because the archive may have one. ${error.message}`);
  }
  return false;
}

/** A node with peers can become the sole validator at any time. Returns the function that gives the findings. */
export async function watchEphemeralData(
  options: Options,
  { id, coordination }: Pick<MeshParts<unknown>, 'id' | 'coordination'>,
): Promise<() => Finding[]> {
  const risks = await risksOf(options.dataDir, options);
  if (risks.length === 0) return () => [];
  return () => {
    const status = coordination.status();
    return isSoleValidator(id, status) || isSoleValidator(id, status.zone) ? risks : [];
  };
}
