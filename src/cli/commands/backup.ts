/**
 * `quorate backup` copies a node's data directory into a file. `quorate restore` creates a data directory from it, and
 * `quorate recover` continues a mesh that has lost its validators.
 */
import { resolve } from 'node:path';
import { QuorateError } from '../../base/errors.ts';
import { argument, flag, oneOf, option, requiredOption, text, words } from '../../control/field.ts';
import { toJson } from '../../control/json.ts';
import { given } from '../../control/operation.ts';
import { quote, upWords } from '../../control/shell/join-line.ts';
import { chooseNode } from '../../control/shell/running-node.ts';
import { command } from '../command.ts';
import { exitCodes } from '../exit-codes.ts';
import { asFile } from '../input.ts';
import { load } from '../load.ts';

export const backup = command({
  name: 'backup',
  summary: "back up a node's data to a file",
  input: {
    file: argument('<file>', 'the file to create; it will contain the private key of the node', text),
    dataDir: option('--data-dir <dir>', 'the data directory to back up (default: that of the running node)', text),
    incomplete: option(
      '--incomplete',
      'go on without large values, saved states or documents that the node lacks or cannot read',
      flag,
    ),
  },
  async run({ file, dataDir, incomplete }, { terminal, json, node }) {
    const path = dataDir ?? (await askDataDir(node));
    const { backupDataDir } = await import('../../admin.ts');
    const losses: string[] = [];
    await backupDataDir(path, file, incomplete ? { onLoss: (what) => losses.push(what) } : {});
    const lines = [`Backed up ${path} to ${file}. Keep it secret.`, ...losses.map(lossLine)];
    terminal.out(`${json ? toJson({ file, dataDir: path, ...(incomplete && { losses }) }) : lines.join('\n')}\n`);
    return exitCodes.ok;
  },
});

const lossLine = (what: string): string => `It is incomplete: ${what}.`;

async function askDataDir(node: string | undefined): Promise<string> {
  const { client } = await chooseNode(node, { mustBeNamed: true });
  try {
    const { dataDir, name } = (await client.request('status')) as { readonly dataDir?: string; readonly name: string };
    if (dataDir !== undefined) return dataDir;
    throw new QuorateError('INVALID_ARGUMENT', `${name} cannot be backed up: it has no data directory.`, {
      node: name,
    });
  } finally {
    client.close();
  }
}

export const restore = command({
  name: 'restore',
  summary: 'create a data directory from a backup',
  input: {
    file: argument('<file>', "a file from 'quorate backup'; '-' reads standard input", text),
    dataDir: requiredOption('--data-dir <dir>', 'the directory to create', text),
    validator: option(
      '--validator <alone|new>',
      "required if the node was a validator. 'alone': it is the only one, and continues from the backup. 'new': there are others, and it gets a new identity",
      oneOf('alone', 'new'),
    ),
  },
  isOffline: true,
  async run({ file, dataDir, validator }, { terminal, interrupted, json }) {
    const { restoreDataDir } = await import('../../admin.ts');
    const { id, mesh, zone } = await asFile(file, { terminal, interrupted }, (path) =>
      restoreDataDir(path, dataDir, given({ validator })),
    );
    const start = startLine(dataDir, mesh, zone);
    const elsewhere = mesh === undefined ? ' Add --mesh if it was in a mesh other than the default one.' : '';
    const text = `${dataDir} is node ${id} now. Start it: ${start}${elsewhere}\nA program uses it with dataDir: ${JSON.stringify(resolve(dataDir))}.`;
    terminal.out(json ? `${toJson({ node: id, dataDir, mesh, zone })}\n` : `${text}\n`);
    return exitCodes.ok;
  },
});

export const recover = command({
  name: 'recover',
  summary: 'continue a mesh from one validator',
  input: {
    dataDir: requiredOption('--data-dir <dir>', "a stopped validator's directory, or with --backup a new one", text),
    backup: option('--backup <file>', "a file from 'quorate backup'; '-' reads standard input", text),
    load: option('--load <module...>', "a module that exports the mesh's state machines as 'machines'", words),
  },
  isOffline: true,
  async run({ dataDir, backup: file, load: paths = [] }, { terminal, interrupted, json }) {
    const { recoverDataDir } = await import('../../admin.ts');
    const machines = (await Promise.all(paths.map(load))).flatMap((module) => module.machines ?? []);
    const { id, mesh, zone, group, asOf, losses } = await (file === undefined
      ? recoverDataDir(dataDir, { machines })
      : asFile(file, { terminal, interrupted }, (path) => recoverDataDir(dataDir, { machines, backup: path })));
    const state =
      asOf === 0 ? 'Nothing had been agreed' : `It has what was agreed until ${new Date(asOf).toISOString()}`;
    const lines = [
      `${dataDir} is node ${id} now, the only validator of the new group ${group.slice(0, 8)}. ${state}.`,
      ...losses.map(lossLine),
      `Start it first, with its usual addresses and keys: ${startLine(dataDir, mesh, zone)}`,
      'When it runs, start the other hosts, with empty disks or those that they have. Do not recover them too.',
    ];
    terminal.out(`${json ? toJson({ node: id, dataDir, mesh, zone, group, asOf, losses }) : lines.join('\n')}\n`);
    return exitCodes.ok;
  },
});

function startLine(dataDir: string, mesh: string | undefined, zone: string | undefined): string {
  const known = { mesh: mesh ?? 'default', zone, hybrid: zone !== undefined };
  return [...upWords(known), '--data-dir', quote(dataDir)].join(' ');
}
