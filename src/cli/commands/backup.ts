/** `quorate backup` copies a node's data into a file. `quorate recover` continues a mesh that has lost its validators. */
import type { RecoveredNode } from '../../admin.ts';
import { QuorateError } from '../../base/errors.ts';
import { printable } from '../../base/reporting/printable.ts';
import { lacksRoot } from '../../control/default-home.ts';
import { argument, flag, option, text, words } from '../../control/field.ts';
import { toJson } from '../../control/json.ts';
import { quote, type StorageFacts, storageWords, upWords } from '../../control/shell/join-line.ts';
import { chooseNode } from '../../control/shell/running-node.ts';
import { few, plural } from '../../control/text.ts';
import { command } from '../command.ts';
import { encryptionKeyFile, keyIn } from '../encryption-key.ts';
import { exitCodes } from '../exit-codes.ts';
import { asFile } from '../input.ts';
import { type Loaded, loadAll } from '../load.ts';

export const backup = command({
  name: 'backup',
  help: '\nOnly the backup of a validator can bring back the mesh. Each home needs its own.',
  summary: "back up a node's data to a file",
  input: {
    file: argument('<file>', 'the file to create; it will contain the private key of the node', text),
    dataDir: option(
      '--data-dir <dir>',
      "the data directory to back up (default: that of this machine's validator)",
      text,
    ),
    incomplete: option(
      '--incomplete',
      'continue even if some votes, large values, saved states or documents are missing or unreadable',
      flag,
    ),
    encryptionKeyFile,
  },
  async run({ file, dataDir, incomplete, encryptionKeyFile: keyFile }, { terminal, json, node }) {
    const { backupDataDir, validatorDataDir } = await import('../../admin.ts');
    const { dataDir: own, homes: known } = dataDir === undefined ? await askNode(node) : { dataDir, homes: [''] };
    const ofValidator = await validatorDataDir(own);
    const path = dataDir === undefined && node === undefined ? (ofValidator ?? own) : own;
    const losses: string[] = [];
    let coldValues: number | undefined;
    const onCold = (count: number): void => {
      coldValues = count;
    };
    let homes: readonly string[] = [];
    await backupDataDir(path, file, {
      onCold,
      onHomes(all) {
        homes = all;
      },
      ...keyIn(keyFile),
      ...(incomplete && { onLoss: (what) => losses.push(what) }),
    });
    const lines = [`Backed up ${path} to ${file}. Keep it secret.`, ...losses.map(lossLine)];
    const lacksState = homes.length === 0;
    const lacks = known.filter((home) => !homes.includes(home));
    const hasHomes = [...homes, ...lacks].some(Boolean);
    if (hasHomes && !lacksState)
      lines.push(describeHomes(homes, lacks, "Back up a validator of each ('quorate homes' lists them)."));
    if (lacksState) {
      const next =
        ofValidator === undefined ? "one that 'quorate validators' lists" : `--data-dir ${quote(ofValidator)}`;
      lines.push(`This node is not a validator, so the file cannot bring back the mesh. For that, back up ${next}.`);
    }
    if (coldValues !== undefined)
      lines.push(`It needs the archive too, which has ${plural(coldValues, 'cold value')}.`);
    terminal.out(
      `${json ? toJson({ file, dataDir: path, ...(lacksState && { validator: false }), ...(hasHomes && { homes, lacks }), ...(coldValues && { coldValues }), ...(incomplete && { losses }) }) : lines.join('\n')}\n`,
    );
    return exitCodes.ok;
  },
});

const lossLine = (what: string): string => `It is incomplete: ${what}.`;

export const namesOfHomes = (homes: readonly string[]): string =>
  few(
    homes.map((name) => name || 'the root'),
    20,
  );

/** Says which homes a backup has, and which it lacks. */
const describeHomes = (has: readonly string[], lacks: readonly string[], advice: string): string =>
  printable(
    `It has the state of ${namesOfHomes(has)}${lacks.length === 0 ? '.' : `, and lacks that of ${namesOfHomes(lacks)}. ${advice}`}`,
  );

/** The flags that choose a home. The root has the empty name, which is awkward to type. */
export const homeFlags = (verb: string) => ({
  home: option('--home <name>', `${verb} this home; the rest of the mesh may keep running`, text),
  root: option('--root', `${verb} the root of a mesh that has homes`, flag),
});

type AskedStatus = Parameters<typeof lacksRoot>[0] & {
  readonly dataDir?: string;
  readonly name: string;
  readonly homes?: readonly { readonly name: string }[];
};

async function askNode(node: string | undefined): Promise<{ dataDir: string; homes: string[] }> {
  using client = (await chooseNode(node, { mustBeNamed: node !== undefined })).client;
  const status = (await client.request('status')) as AskedStatus;
  const { dataDir, name, homes = [] } = status;
  const root = lacksRoot(status) ? [] : [''];
  if (dataDir !== undefined) return { dataDir, homes: [...root, ...homes.map((home) => home.name)] };
  throw new QuorateError('INVALID_ARGUMENT', `${name} cannot be backed up: it has no data directory.`, {
    node: name,
  });
}

export const machineModules = option(
  '--load <module...>',
  "a module that exports the mesh's state machines as 'machines'",
  words,
);

export async function machinesIn(paths: readonly string[] = []): Promise<NonNullable<Loaded['machines']>> {
  return (await loadAll(paths)).flatMap((module) => module.machines ?? []);
}

export const recover = command({
  name: 'recover',
  summary: 'rebuild a mesh from one validator after the others are lost',
  input: {
    dataDir: option(
      '--data-dir <dir>',
      "a stopped validator's directory, or with --backup a new one (default: the usual place)",
      text,
    ),
    backup: option('--backup <file>', "a file from 'quorate backup'; '-' reads standard input", text),
    ...homeFlags('recover'),
    load: machineModules,
    encryptionKeyFile,
  },
  isOffline: true,
  async run(options, { terminal, interrupted, json }) {
    const { dataDir: named, backup: file } = options;
    if (named === undefined && file === undefined)
      throw new QuorateError('INVALID_ARGUMENT', 'Say what to recover from: --backup FILE, or --data-dir DIR.');
    const { meshOfBackup, recoverDataDir, vacantDataDir } = await import('../../admin.ts');
    const settings = { machines: await machinesIn(options.load), ...keyIn(options.encryptionKeyFile) };
    const wanted = [...(options.root ? [''] : []), ...(options.home === undefined ? [] : [options.home])];
    const choice = wanted.length === 0 ? {} : { homes: wanted };
    const recoverFrom = async (path?: string): Promise<[string, RecoveredNode]> => {
      const names = named !== undefined || path === undefined ? undefined : await meshOfBackup(path, settings);
      const target = named ?? (await vacantDataDir(names?.mesh, names?.zone));
      return [
        target,
        await recoverDataDir(target, { ...settings, ...choice, ...(path !== undefined && { backup: path }) }),
      ];
    };
    const [dataDir, recovered] = await (file === undefined
      ? recoverFrom()
      : asFile(file, { terminal, interrupted }, recoverFrom));
    const { id, mesh, zone, home, homes, otherHomes, group, asOf, losses } = recovered;
    const lines = [
      ...describeRecovery(dataDir, recovered, options),
      'When it runs, start the other hosts: with empty disks, or with their own unless they have agreed on more. Do not recover them too.',
    ];
    terminal.out(
      `${json ? toJson({ node: id, dataDir, mesh, zone, ...(home && { home, homes }), otherHomes, group, asOf, losses }) : lines.join('\n')}\n`,
    );
    return exitCodes.ok;
  },
});

/** The flags that the start of a restored node repeats. */
interface StartFlags extends StorageFacts {
  readonly dataDir?: string | undefined;
  readonly load?: readonly string[] | undefined;
}

export function describeRecovery(dataDir: string, node: RecoveredNode, flags: StartFlags): string[] {
  const { id, group, asOf, losses, zone, home, homes, otherHomes } = node;
  const state = asOf === 0 ? 'It has no agreed state' : `It has what was agreed until ${new Date(asOf).toISOString()}`;
  return [
    `${dataDir} is node ${id} now, the only validator of the new group ${group.slice(0, 8)}. ${state}.`,
    ...((home ?? otherHomes) === undefined ? [] : [`This has brought back only ${namesOfHomes(homes)}.`]),
    ...(otherHomes === undefined
      ? []
      : [`The root lists ${namesOfHomes(otherHomes)}. Those that are lost need a restore of their own, with --home.`]),
    ...losses.map(lossLine),
    `Start it first, with its usual addresses and keys. Run your application, or: ${startLine(node, flags)}`,
    ...(zone === undefined || node.isSurvivor === true
      ? []
      : [`If it is a linked site, set QUORATE_LINK to the line of 'quorate invite ${quote(zone)} --replace'.`]),
  ];
}

export function startLine(node: Pick<RecoveredNode, 'mesh' | 'zone' | 'home'>, flags: StartFlags): string {
  const { mesh = 'default', zone, home } = node;
  const line = [...upWords({ mesh, zone, home, hybrid: zone !== undefined }), ...storageWords(flags)];
  if (flags.dataDir !== undefined) line.push('--data-dir', quote(flags.dataDir));
  if (flags.load !== undefined) line.push('--load', ...flags.load.map(quote));
  return line.join(' ');
}
