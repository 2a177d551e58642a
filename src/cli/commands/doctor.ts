/** `quorate doctor`: checks a running node, or this machine if no node runs, and prints advice. */
import { statSync } from 'node:fs';
import { currentCommit } from '../../base/commit.ts';
import { isQuorateError, type QuorateError } from '../../base/errors.ts';
import { type Finding, fail, ok } from '../../base/reporting/finding.ts';
import { isOpenToOthers } from '../../base/system.ts';
import { describeVersion, formats, version } from '../../base/version.ts';
import type { ControlClient } from '../../control/client.ts';
import { checkDataDir, dial, nodeVersion } from '../../control/diagnosis/diagnosis.ts';
import { option, text } from '../../control/field.ts';
import { toJson } from '../../control/json.ts';
import type { Input } from '../../control/operation.ts';
import { doctor as operation } from '../../control/operations/doctor.ts';
import { invocation } from '../../control/shell/join-line.ts';
import { readable } from '../../control/shell/readable.ts';
import { chooseNode, type NodeChoice } from '../../control/shell/running-node.ts';
import { describeFinding, paint, plural } from '../../control/text.ts';
import { Checkout, realPath } from '../../integrations/sessions/checkout.ts';
import { stateDirectory } from '../../storage/state-directory.ts';
import { addresses } from '../addresses.ts';
import { type CommandContext, command } from '../command.ts';
import { encryptionKeyFile, keyIn } from '../encryption-key.ts';
import { exitCodes } from '../exit-codes.ts';

const input = {
  dataDir: option('--data-dir <dir>', 'check whether a node can start with this data directory', text),
  bootstrap: option('--bootstrap <address...>', 'check whether a node answers there', addresses),
  encryptionKeyFile,
};

export const doctor = command({
  name: 'doctor',
  summary: operation.summary,
  input,
  async run(asked, context) {
    const { terminal, json } = context;
    const found = [...(await collect(asked, context)), ...(await checkRepository())];
    // Problems are printed last, so that they stay on the screen.
    const checks = levels.flatMap((level) => found.filter((one) => one.level === level));
    for (const check of checks) terminal.out(json ? `${toJson(check)}\n` : describeFinding(readable(check)));
    const failed = checks.filter(({ level }) => level === 'fail').length;
    const warned = checks.filter(({ level }) => level === 'warn').length;
    const verdict =
      failed + warned === 0 ? paint.green('All is well.') : `${failed} failed, ${plural(warned, 'warning')}.`;
    if (!json) terminal.out(`\n${verdict}\n`);
    return failed === 0 ? exitCodes.ok : exitCodes.failure;
  },
});

async function collect(
  { dataDir, bootstrap = [], encryptionKeyFile: keyFile }: Input<typeof input>,
  { terminal, interrupted, json, node: wanted }: CommandContext,
): Promise<Finding[]> {
  const node = await findNode(wanted);
  const asked = [
    ...(dataDir === undefined ? [] : await checkDirectory(dataDir, keyFile)),
    ...(await Promise.all(bootstrap.map((address) => checkAddress(address, interrupted)))),
  ];
  if (isQuorateError(node)) {
    const level = node.data['silent'] === undefined ? 'warn' : 'fail';
    const own = ok(
      'versions',
      `this command is quorate ${describeVersion({ version, commit: currentCommit(), formats })}`,
    );
    return [nodeVersion(), own, { check: 'running', level, found: node.message }, ...asked];
  }
  using client = node.client;
  if (node.note !== undefined && !json) terminal.err(`${paint.dim(node.note)}\n`);
  const checks = (await client.request('doctor')) as unknown as Finding[];
  return [describeNode(client), checkSocket(client.path), ...checks, ...asked];
}

/**
 * Returns the node to check. If no node runs, returns the error so that it can be reported as a finding. Throws if the
 * requested node is not found, or if the choice is ambiguous.
 */
async function findNode(wanted: string | undefined): Promise<NodeChoice | QuorateError> {
  try {
    return await chooseNode(wanted);
  } catch (error) {
    const none = isQuorateError(error, 'CONTROL_UNAVAILABLE') && error.data['nodes'] === undefined;
    if (none && wanted === undefined) return error;
    throw error;
  }
}

async function checkDirectory(dataDir: string, keyFile: string | undefined): Promise<Finding[]> {
  const access = checkDataDir(dataDir);
  if (access.some(({ check, level }) => check === 'data' && level === 'fail')) return access;
  const { checkStoredFiles } = await import('../../admin.ts');
  return [...access, ...(await checkStoredFiles(dataDir, keyIn(keyFile)))];
}

async function checkRepository(): Promise<readonly Finding[]> {
  const here = Checkout.around(realPath(process.cwd()));
  const state = stateDirectory(undefined);
  if (here === undefined || state === undefined) return [];
  const { checkCheckout } = await import('../../integrations/repo/diagnosis.ts');
  return checkCheckout(here.root, state, `${invocation()} repo`);
}

function describeNode({ greeting }: ControlClient): Finding {
  const { name, mesh, version, pid } = greeting;
  return ok('running', `${name} in mesh '${mesh}', quorate ${version}, process ${pid}`);
}

function checkSocket(path: string): Finding {
  const mode = statSync(path).mode & 0o777;
  const found = `${path} is ${mode.toString(8).padStart(4, '0')}`;
  const isOpen = isOpenToOthers(mode);
  if (isOpen === undefined) return ok('control', `a named pipe, which admits only those who can read ${path}`);
  if (!isOpen) return ok('control', found);
  return fail('control', found, `Other users of this machine can control the node. Run: chmod 600 ${path}`);
}

async function checkAddress(address: string, signal: AbortSignal): Promise<Finding> {
  const { open, why } = await dial(address, signal);
  if (open) return ok('bootstrap', `${address} answers`);
  return fail('bootstrap', `${address} does not answer: ${why}`, 'Check the address, and that the node is running.');
}

const levels: readonly Finding['level'][] = ['ok', 'warn', 'fail'];
