/** `quorate restore` creates a data directory from a backup file, or from any point in an archive. */
import { resolve } from 'node:path';
import type { ArchivedGroup as Part, VerifiedArchive } from '../../admin.ts';
import { custom } from '../../base/checks/arguments.ts';
import { QuorateError } from '../../base/errors.ts';
import { printableLines } from '../../base/reporting/printable.ts';
import { argument, flag, oneOf, option, text } from '../../control/field.ts';
import { toJson } from '../../control/json.ts';
import { given, type Input } from '../../control/operation.ts';
import { moment } from '../../features/selections/control/terms.ts';
import { problemWithArchiveUrl } from '../../storage/archive-url.ts';
import { type CommandContext, command } from '../command.ts';
import { encryptionKeyFile, keyIn } from '../encryption-key.ts';
import { exitCodes } from '../exit-codes.ts';
import { asFile } from '../input.ts';
import { describeRecovery, homeFlags, machineModules, machinesIn, namesOfHomes, startLine } from './backup.ts';

const ofArchive = {
  list: option('--list', 'only show the meshes in the archive, and the times that can be restored', flag),
  verify: option('--verify', 'only rehearse: read and check all that a restore needs, and write nothing', flag),
  promote: option('--promote', 'only make --group the current one, in place of a mesh that is stopped', flag),
  copy: option('--copy', 'make a copy, as for staging, which can never replace the mesh', flag),
  at: option('--at <time>', 'the point to restore, such as 2026-03-01T09:00Z (default: the latest)', moment),
  mesh: option('--mesh <name>', 'the mesh to restore, if the archive has several', text),
  ...homeFlags('restore'),
  group: option('--group <id>', 'the group of validators to restore, as --list shows it', text),
  anchor: option('--anchor <anchor>', "trust no validators before this anchor ('quorate validators' shows it)", text),
  full: option('--full', 'also download all large values, so that the mesh does not need the archive', flag),
  quick: option('--quick', 'do not read the large values, so damaged ones are not reported', flag),
  load: machineModules,
};

const input = {
  file: argument('[file]', "a file from 'quorate backup'; '-' reads standard input", text),
  dataDir: option('--data-dir <dir>', "the directory to create (default with --from: where 'quorate up' looks)", text),
  validator: option(
    '--validator <alone|new>',
    "required for the file of a validator. 'alone': it is the only one, and continues from the backup. 'new': there are others, and it gets a new identity",
    oneOf('alone', 'new'),
  ),
  from: option('--from <url>', 'restore the mesh from this archive: s3://bucket/prefix, or a folder', {
    ...text,
    schema: custom<string>(problemWithArchiveUrl),
  }),
  ...ofArchive,
  encryptionKeyFile,
};
type Options = Input<typeof input>;

const wrong = (message: string): QuorateError => new QuorateError('INVALID_ARGUMENT', message);

export const restore = command({
  name: 'restore',
  help: `
To bring back a whole mesh from a file, use 'quorate recover --backup'.

A restore exits with 0 even if some data was lost, so scripts should read
'losses' from --json. --verify exits with 1 on any loss, and --list if it
finds damage in a group's latest point.`,
  summary: 'restore from a backup or an archive',
  input,
  isOffline: true,
  async run(options, context) {
    const { file, from, validator, list } = options;
    if (from === undefined) await fromFile(options, context);
    else if (file !== undefined) throw wrong('Choose one source: a backup file, or an archive with --from.');
    else if (validator !== undefined) throw wrong('--validator is for a backup file. Leave it out with --from.');
    else if (options.root && options.home !== undefined) throw wrong('Restore --root first, and then each --home.');
    else if (options.promote) await promote(from, options, context);
    else if (options.verify) return verify(from, options, context);
    else if (list) return listParts(from, options, context);
    else await fromArchive(from, options, context);
    return exitCodes.ok;
  },
});

async function fromFile(options: Options, { terminal, interrupted, json }: CommandContext): Promise<void> {
  const { file, dataDir, validator, encryptionKeyFile: keyFile } = options;
  if (file === undefined || file.startsWith('s3://')) throw wrong('Name a backup file, or an archive with --from.');
  const stray = Object.keys(ofArchive).find((name) => options[name as keyof Options] !== undefined);
  if (stray !== undefined) throw wrong(`--${stray} is for an archive, and needs --from in place of the file.`);
  if (dataDir === undefined)
    throw wrong(
      "To bring back the whole mesh from a file, run 'quorate recover --backup FILE'. To restore a single node, add --data-dir DIR.",
    );
  const { restoreDataDir } = await import('../../admin.ts');
  const { id, mesh, zone, home } = await asFile(file, { terminal, interrupted }, (path) =>
    restoreDataDir(path, dataDir, { ...given({ validator }), ...keyIn(keyFile) }),
  );
  const start = startLine({ mesh, zone, home }, options);
  const elsewhere = mesh === undefined ? ' Add --mesh if it was in a mesh other than the default one.' : '';
  const text = `${dataDir} is node ${id} now. Start it: ${start}${elsewhere}\nA program uses it with dataDir: ${JSON.stringify(resolve(dataDir))}.`;
  terminal.out(json ? `${toJson({ node: id, dataDir, mesh, zone, home })}\n` : `${text}\n`);
}

async function fromArchive(url: string, options: Options, { terminal, json }: CommandContext): Promise<void> {
  const { listArchive, restoreFromArchive, vacantDataDir } = await import('../../admin.ts');
  const [key, machines] = [keyIn(options.encryptionKeyFile), await machinesIn(options.load)];
  let { dataDir, mesh: name } = options;
  if (dataDir === undefined) {
    const part = onlyMesh(url, chosen(url, await listArchive(url, key), options));
    name = part.mesh;
    dataDir = await vacantDataDir(...name.split('/', part.home === undefined ? 2 : 1));
  }
  warnOfFuture(options, terminal);
  const choice = given({
    at: options.at,
    mesh: name,
    home: homeOf(options),
    group: options.group,
    anchor: options.anchor,
    full: options.full,
    copy: options.copy,
  });
  const restored = await restoreFromArchive(url, dataDir, { ...choice, ...key, machines, checkValues: !options.quick });
  const { id, mesh, zone, home, group, asOf, losses, isCopy, otherHomes, homesElsewhere } = restored;
  const lines = [
    ...(isCopy ? [copyNote] : []),
    ...describeRecovery(dataDir, restored, {
      ...options,
      ...(home === undefined ? { archive: url } : { homeArchive: url }),
    }),
    ...describeOtherHomes(restored),
    ...(options.quick && !options.full ? ['The large values were not checked. The running mesh does that.'] : []),
    `A program needs the same archive${options.dataDir === undefined ? '' : `, and dataDir: ${JSON.stringify(resolve(dataDir))}`}.`,
    'When it runs, start the other hosts with empty data directories. Do not restore them too.',
    "The archive holds no exclusions and no network key. Use the latest key, and repeat each 'quorate access exclude'.",
  ];
  terminal.out(
    `${json ? toJson({ node: id, dataDir, mesh, zone, home, group, asOf, losses, isCopy, otherHomes, homesElsewhere }) : lines.join('\n')}\n`,
  );
}

const homeOf = ({ home, root }: Options): string | undefined => (root ? '' : home);

function describeOtherHomes({
  otherHomes = [],
  homesElsewhere = [],
}: Pick<VerifiedArchive, 'otherHomes' | 'homesElsewhere'>): string[] {
  const here = otherHomes.filter((home) => !homesElsewhere.includes(home));
  return [
    ...(here.length === 0 ? [] : [`This archive also has ${namesOfHomes(here)}, each for a --home of its own.`]),
    ...(homesElsewhere.length === 0
      ? []
      : [`This archive lacks ${namesOfHomes(homesElsewhere)}. 'quorate homes' shows the archive of each.`]),
  ];
}

const copyNote =
  'This is a copy: it can neither replace the mesh in the archive nor delete its data. To replace the mesh, stop all its nodes, and then restore its current group without --copy.';

async function promote(url: string, options: Options, { terminal, json }: CommandContext): Promise<void> {
  const stray = (['list', 'verify', 'copy', 'at', 'anchor', 'dataDir'] as const).some(
    (name) => options[name] !== undefined,
  );
  if (options.group === undefined || stray)
    throw wrong('--promote takes only --from, and the --group that --list shows.');
  const { promoteInArchive } = await import('../../admin.ts');
  const promoted = await promoteInArchive(url, { group: options.group });
  const text = `Group ${promoted.group.slice(0, 8)} is now the mesh ${promoted.mesh}. The group before it expires with its retention.`;
  terminal.out(`${json ? toJson(promoted) : text}\n`);
}

function warnOfFuture({ at }: Options, terminal: CommandContext['terminal']): void {
  if (at === undefined || at <= Date.now()) return;
  const time = new Date(at).toISOString();
  terminal.err(`--at ${time} is in the future, so this restores the latest point. Check the date and its zone.\n`);
}

async function verify(url: string, options: Options, { terminal, json }: CommandContext): Promise<number> {
  const stray = (['list', 'quick'] as const).find((name) => options[name]);
  if (stray !== undefined) throw wrong(`--verify reads all of one point. Leave out --${stray}.`);
  const { verifyArchive } = await import('../../admin.ts');
  warnOfFuture(options, terminal);
  const verified = await verifyArchive(url, {
    ...given({
      at: options.at,
      mesh: options.mesh,
      home: homeOf(options),
      group: options.group,
      anchor: options.anchor,
    }),
    ...keyIn(options.encryptionKeyFile),
    machines: await machinesIn(options.load),
  });
  const { mesh, group, asOf, losses } = verified;
  const state =
    asOf === 0 ? 'nothing had been agreed' : `a restore has what was agreed until ${new Date(asOf).toISOString()}`;
  const verdict =
    losses.length === 0
      ? 'Nothing is lost.'
      : `But ${losses.join('; ')}. Put the objects back, or try another point with --at.`;
  const text = printableLines(
    `mesh ${mesh}, group ${group.slice(0, 8)}: ${state}.\n${[verdict, ...describeOtherHomes(verified)].join('\n')}`,
  );
  terminal.out(`${json ? toJson(verified) : text}\n`);
  return losses.length === 0 ? exitCodes.ok : exitCodes.failure;
}

async function listParts(url: string, options: Options, { terminal, json }: CommandContext): Promise<number> {
  if (options.anchor !== undefined) throw wrong('--list checks no anchor. Use --verify in its place.');
  const { listArchive } = await import('../../admin.ts');
  const parts = chosen(url, await listArchive(url, keyIn(options.encryptionKeyFile)), options);
  for (const part of parts) terminal.out(`${json ? toJson(part) : describe(part)}\n`);
  return parts.some(({ failure, damage }) => (failure ?? damage) !== undefined) ? exitCodes.failure : exitCodes.ok;
}

function describe({
  mesh,
  group,
  role,
  writer,
  restoredFrom,
  earliest,
  latest,
  failure,
  damage,
  unchecked,
}: Part): string {
  const times = failure ?? `${new Date(earliest).toISOString()} to ${new Date(latest).toISOString()}`;
  const origin = restoredFrom === undefined ? '' : `, restored from ${restoredFrom.slice(0, 8)}`;
  const doubt = damage ?? (unchecked && `not read: ${unchecked}`);
  const note = doubt === undefined ? '' : ` (${doubt}; check with --verify)`;
  return printableLines(
    `mesh ${mesh}, group ${group.slice(0, 8)}${origin}: ${times}${note} [${role}${writer ? `, written by ${writer}` : ''}]`,
  );
}

/** Returns the parts that the flags select. Throws `NOT_FOUND` if there is none. */
function chosen(url: string, all: readonly Part[], options: Options): Part[] {
  const { mesh, group = '' } = options;
  const home = homeOf(options);
  const parts = all.filter((part) => {
    const [ofMesh, ofHome = ''] = part.mesh.split('/');
    const names = home === undefined ? [part.mesh] : [part.mesh, ofMesh];
    return (home ?? ofHome) === ofHome && names.includes(mesh ?? part.mesh) && part.group.startsWith(group);
  });
  if (parts.length > 0) return parts;
  const message =
    all.length === 0
      ? `There is no archive in ${url}. Give exactly the URL that the mesh had.`
      : `${url} has no such mesh${home === undefined ? '' : ', home'} or group. It has:\n${all.map(describe).join('\n')}`;
  throw new QuorateError('NOT_FOUND', message, { location: url });
}

function onlyMesh(url: string, parts: readonly Part[]): Part {
  const names = new Set(parts.map(({ mesh }) => mesh));
  if (names.size === 1) return parts.at(-1) as Part;
  const isOneMesh = new Set(names.values().map((name) => name.split('/')[0])).size === 1;
  const choice = isOneMesh ? 'homes. Choose one with --root or --home' : 'meshes. Choose one with --mesh';
  throw wrong(`${url} has several ${choice}:\n${parts.map(describe).join('\n')}`);
}
