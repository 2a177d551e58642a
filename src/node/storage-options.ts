/** Validates the options `archive` and `encryptionKey`, which a page does not have. */
import { isAbsolute, relative, resolve, sep } from 'node:path';
import * as v from 'valibot';
import { custom, type Problems, problemOf, problemsIn, unknownIn } from '../base/checks/arguments.ts';
import { mustKeepData } from '../base/hosting.ts';
import type { Logger } from '../base/reporting/log.ts';
import { archiveFolder, archiveVariable, problemWithArchiveUrl } from '../storage/archive-url.ts';
import { stateDirectory } from '../storage/state-directory.ts';
import type { MeshOptions } from './options.ts';
import type { ResolvedOptions } from './resolved-options.ts';

export type StorageOptions = Pick<
  MeshOptions,
  'mode' | 'home' | 'dataDir' | 'archive' | 'encryptionKey' | 'bootstrap' | 'allow' | 'coordination'
>;

const hourMs = 3_600_000;
const atLeast = (ms: number, problem: string) => v.pipe(v.number(problem), v.minValue(ms, problem));
const archiveSchema = v.object({
  url: v.optional(custom<string>(problemWithArchiveUrl)),
  homeUrl: v.optional(custom<string>(problemWithArchiveUrl)),
  keepMs: v.optional(atLeast(60_000, 'must be at least a minute (60000 ms)'), 7 * 24 * hourMs),
  coldAfterMs: v.optional(atLeast(0, 'must be 0 or more milliseconds, or Infinity'), hourMs),
  takeOver: v.optional(v.boolean('must be true or false')),
});

const isLocal = ({ mode = 'local' }: StorageOptions): boolean => mode === 'local';

const hasHome = ({ mode, home }: StorageOptions): boolean => mode === 'hybrid' || home !== undefined;

/** Returns the option in its long form. */
function archiveOf(options: StorageOptions, env: NodeJS.ProcessEnv): object | undefined {
  const url = (!isLocal(options) && env[archiveVariable]) || undefined;
  const { archive = url } = options;
  if (archive === undefined || archive === false) return undefined;
  const isLong = typeof archive === 'object' && archive !== null && !(archive instanceof URL);
  return isLong ? { ...archive, url: archive.url ?? url } : { url: archive };
}

export function storageProblems(options: StorageOptions, env: NodeJS.ProcessEnv): Problems {
  const problems: Problems = {};
  const { archive: given, encryptionKey } = options;
  const keys = [encryptionKey].flat();
  if (encryptionKey !== undefined && (keys.length === 0 || keys.some((key) => typeof key !== 'string'))) {
    problems['encryptionKey'] = 'must be a key (quorate keygen --encryption), or a list with the newest key first';
  }
  if (isLocal(options) && mustKeepData(env)) {
    if (options.mode === undefined)
      problems['mode'] =
        "is needed in production. Add mode: 'cluster' to keep the data, or mode: 'local' to lose it with the process";
    else if (given === undefined && env[archiveVariable])
      problems[archiveVariable] = `has no effect ${inLocalMode}, or archive: false`;
  }
  const archive = archiveOf(options, env);
  if (archive === undefined) return problems;
  if (isLocal(options)) return { ...problems, archive: `has no effect ${inLocalMode}, or leave it out` };
  const parsed = v.safeParse(archiveSchema, archive, { message: problemOf });
  const found = problemsIn(parsed.issues);
  const { url, homeUrl, takeOver } = (archive ?? {}) as Partial<v.InferOutput<typeof archiveSchema>>;
  if ((url ?? homeUrl) === undefined) found['url'] = `${problemWithArchiveUrl(url)}`;
  for (const [name, location] of parsed.success ? Object.entries({ url, homeUrl }) : []) {
    if (location !== undefined && isLostWithNode(location, options.dataDir, env))
      found[name] = 'must be outside the data directory, or it is lost with it. Choose a bucket, or a shared disk';
  }
  if (homeUrl !== undefined && !hasHome(options)) found['homeUrl'] = "needs the option home, or mode: 'hybrid'";
  if (takeOver === true && options.home !== undefined) {
    found['takeOver'] =
      'takes over only the root, so the home would be lost with the container. Leave out home, or give this node a lasting disk';
  }
  if (parsed.success && parsed.output.takeOver === true && !isReplaceable(options)) {
    found['takeOver'] =
      "is for a mesh on one machine, whose node gets a new id each time. It needs mode: 'cluster', without bootstrap, allow, coordination.validators, coordination.group and coordination.durable: false";
  }
  const source = given === undefined ? archiveVariable : 'archive';
  for (const [name, problem] of Object.entries(found)) problems[name === 'url' ? source : `archive.${name}`] = problem;
  return { ...problems, ...unknownIn(archive, archiveSchema.entries, 'createMesh', 'archive.') };
}

function isReplaceable({ mode, bootstrap, allow, coordination }: StorageOptions): boolean {
  const isNamed = (allow ?? coordination?.validators ?? coordination?.group) !== undefined;
  return mode === 'cluster' && !bootstrap?.length && !isNamed && coordination?.durable !== false;
}

const inLocalMode = "in mode 'local', which keeps everything in memory. Add mode: 'cluster'";

function isLostWithNode(url: string, dataDir: unknown, env: NodeJS.ProcessEnv): boolean {
  const [folder, home] = [archiveFolder(url), typeof dataDir === 'string' ? dataDir : stateDirectory(undefined, env)];
  if (folder === undefined || home === undefined) return false;
  const way = relative(home, folder);
  return way.split(sep)[0] !== '..' && !isAbsolute(way);
}

/** Applies the defaults to options that have no problems. */
export function resolveArchives(
  options: StorageOptions,
  env: NodeJS.ProcessEnv,
  logger: Logger,
): Pick<ResolvedOptions, 'archive' | 'homeArchive'> {
  if (isLocal(options) && options.archive === undefined && env[archiveVariable]) {
    logger.warn(`Nothing is archived: ${archiveVariable} has no effect ${inLocalMode}, or archive: false.`);
  }
  const { url, homeUrl = url, ...settings } = v.parse(archiveSchema, archiveOf(options, env) ?? {});
  const at = (location: string | undefined): ResolvedOptions['archive'] => {
    if (location === undefined) return undefined;
    // The validator may start after the working directory has changed.
    const folder = archiveFolder(location);
    return { ...settings, url: folder === undefined ? location : resolve(folder) };
  };
  return { archive: at(url), ...(hasHome(options) && homeUrl !== undefined && { homeArchive: at(homeUrl) }) };
}
