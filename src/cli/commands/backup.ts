/** `quorate backup` copies a node's data directory into a file. `quorate restore` creates a data directory from it. */
import { resolve } from 'node:path';
import { argument, oneOf, option, requiredOption, text } from '../../control/field.ts';
import { toJson } from '../../control/json.ts';
import { given } from '../../control/operation.ts';
import { QuorateError } from '../../errors.ts';
import { command } from '../command.ts';
import { exitCodes } from '../exit-codes.ts';
import { quote, upWords } from '../join-line.ts';
import { chooseNode } from '../running-node.ts';

export const backup = command({
  name: 'backup',
  summary: "back up a node's data to a file",
  input: {
    file: argument('<file>', 'the file to create; it will contain the private key of the node', text),
    dataDir: option('--data-dir <dir>', 'the data directory to back up (default: that of the running node)', text),
  },
  async run({ file, dataDir }, { terminal, json, node }) {
    const path = dataDir ?? (await askDataDir(node));
    const { backupDataDir } = await import('../../admin.ts');
    await backupDataDir(path, file);
    terminal.out(json ? `${toJson({ file, dataDir: path })}\n` : `Backed up ${path} to ${file}. Keep it secret.\n`);
    return exitCodes.ok;
  },
});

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
    file: argument('<file>', "a file from 'quorate backup'", text),
    dataDir: requiredOption('--data-dir <dir>', 'the directory to create', text),
    validator: option(
      '--validator <alone|new>',
      "required if the node was a validator. 'alone': it is the only one, and continues from the backup. 'new': there are others, and it gets a new identity",
      oneOf('alone', 'new'),
    ),
  },
  isOffline: true,
  async run({ file, dataDir, validator }, { terminal, json }) {
    const { restoreDataDir } = await import('../../admin.ts');
    const { id, mesh, zone } = await restoreDataDir(file, dataDir, given({ validator }));
    const known = { mesh: mesh ?? 'default', zone, hybrid: zone !== undefined };
    const start = [...upWords(known), '--data-dir', quote(dataDir)].join(' ');
    const elsewhere = mesh === undefined ? ' Add --mesh if it was in a mesh other than the default one.' : '';
    const text = `${dataDir} is node ${id} now. Start it: ${start}${elsewhere}\nA program uses it with dataDir: ${JSON.stringify(resolve(dataDir))}.`;
    terminal.out(json ? `${toJson({ node: id, dataDir, mesh, zone })}\n` : `${text}\n`);
    return exitCodes.ok;
  },
});
