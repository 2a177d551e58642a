/**
 * `quorate keygen`: generates a node, network or encryption key. Secrets go to files with mode 0600, or to standard output.
 */
import { writeFileSync } from 'node:fs';
import { messageOf, QuorateError } from '../../base/errors.ts';
import { flag, option, text } from '../../control/field.ts';
import { toJson } from '../../control/json.ts';
import { command } from '../command.ts';
import { encryptionKeyFile, keyIn } from '../encryption-key.ts';
import { exitCodes } from '../exit-codes.ts';

const founding = `
To choose the validators of a new mesh, create their keys first. Then start each
one with the ids of all:
  for n in 1 2 3 4; do quorate keygen --data-dir node-$n; done
  ids=ID1,ID2,ID3,ID4
  quorate up --data-dir node-1 --validators $ids --listen 4701
  quorate up --data-dir node-2 --validators $ids --bootstrap 127.0.0.1:4701
Start nodes 3 and 4 like node 2. Four validators tolerate one malicious
validator (f = 1). Three with --f 0 tolerate one crash. Other nodes join as
usual.`;

export const keygen = command({
  name: 'keygen',
  summary: 'create a node, network or encryption key',
  input: {
    dataDir: option(
      '--data-dir <dir>',
      'create a node key there if it has none, and print the node id (for --allow)',
      text,
    ),
    network: option('--network', 'create a pre-shared key; only nodes that have it can connect', flag),
    encryption: option('--encryption', 'create a key for the data directory, backups and the archive', flag),
    out: option('--out <file>', 'write the key to this new file (mode 0600) instead of printing it', text),
    encryptionKeyFile,
  },
  help: founding,
  isOffline: true,
  check({ network, encryption, dataDir, encryptionKeyFile: keyFile }) {
    if ([network, encryption, dataDir].filter((one) => one !== undefined).length !== 1) {
      throw new QuorateError(
        'INVALID_ARGUMENT',
        'Choose one key: --data-dir for a node, --network for a mesh, or --encryption for its data.',
      );
    }
    if (keyFile !== undefined && dataDir === undefined) {
      throw new QuorateError(
        'INVALID_ARGUMENT',
        '--encryption-key-file opens a --data-dir. To write a new key, use --out.',
      );
    }
  },
  async run({ dataDir, out, network, encryptionKeyFile: keyFile }, { terminal, json }) {
    const print = (facts: object, line: string): void => terminal.out(json ? `${toJson(facts)}\n` : line);
    if (dataDir === undefined) makeKey(network ? 'network' : 'encryption', out, print);
    else {
      const { ensureNodeKey } = await import('../../admin.ts');
      const node = await ensureNodeKey(dataDir, keyIn(keyFile));
      print({ node, dataDir }, `${node}\n`);
    }
    return exitCodes.ok;
  },
});

function makeKey(
  kind: 'network' | 'encryption',
  out: string | undefined,
  print: (facts: object, line: string) => void,
): void {
  const key = crypto.getRandomValues(new Uint8Array(32)).toHex();
  if (out === undefined) print({ [`${kind}Key`]: key }, `${key}\n`);
  else {
    writeSecret(out, `${key}\n`);
    const care = kind === 'encryption' ? 'Keep a copy elsewhere: without it, the data cannot be read.\n' : '';
    print({ file: out }, `Written to ${out}. Give it to every node: --${kind}-key-file ${out}\n${care}`);
  }
}

/** Writes a new file. Throws `INVALID_ARGUMENT` if the file exists, because it may contain a key that is in use. */
function writeSecret(file: string, secret: string): void {
  try {
    writeFileSync(file, secret, { mode: 0o600, flag: 'wx' });
  } catch (cause) {
    const why = messageOf(cause);
    throw new QuorateError('INVALID_ARGUMENT', `The key was not written: ${why}.`, { file }, { cause });
  }
}
