/** `quorate repo`: lets several coding agents work in one repository without overwriting each other's changes. */

import { resolve } from 'node:path';
import { isQuorateError, QuorateError } from '../../base/errors.ts';
import { directOnes } from '../../base/identity/relayed-address.ts';
import { argument, oneOf, option, text } from '../../control/field.ts';
import { toJson } from '../../control/json.ts';
import { given } from '../../control/operation.ts';
import { invocation, isLoopback } from '../../control/shell/join-line.ts';
import type { Shell } from '../../control/shell/terminal.ts';
import { paint, plural } from '../../control/text.ts';
import type { Background, Endpoint } from '../../integrations/repo/background.ts';
import { describeBoard, readBoard } from '../../integrations/repo/board.ts';
import type { Checkouts } from '../../integrations/repo/checkouts.ts';
import { byHookVariable } from '../../integrations/repo/hook-script.ts';
import { withProcessLock } from '../../integrations/repo/process-lock.ts';
import { Checkout, realPath } from '../../integrations/sessions/checkout.ts';
import { addresses } from '../addresses.ts';
import { command } from '../command.ts';
import { exitCodes } from '../exit-codes.ts';
import { isStandardInput } from '../input.ts';

const help = `
Sets up the coding agents in this repository to check before each edit. An edit
is refused if another agent is working on the file. Run the command again to see
who works on what.

To connect the agents of two machines, create a key and copy it to the other:
  quorate keygen --network --out mesh.key
Then run the first line on one machine, and the second on the other:
  quorate repo --listen 0.0.0.0:4700 --network-key-file mesh.key
  quorate repo --bootstrap 10.0.0.1:4700 --network-key-file mesh.key`;

export const repo = command({
  name: 'repo',
  summary: 'let coding agents share this repository',
  input: {
    action: argument('[action]', "'remove' undoes the setup", oneOf('remove')),
    listen: option('--listen <address...>', 'let other machines join here: host:port or port', addresses),
    bootstrap: option('--bootstrap <address...>', 'join the mesh of another machine', addresses),
    networkKeyFile: option('--network-key-file <file>', "the network key, from 'quorate keygen --network'", text),
  },
  help,
  isOffline: true,
  async run({ action, listen, bootstrap, networkKeyFile }, { terminal, interrupted, json }) {
    const here = Checkout.around(realPath(process.cwd()));
    if (here === undefined) {
      throw new QuorateError(
        'INVALID_ARGUMENT',
        `${process.cwd()} is not in a git repository. Go to one, or make it one: git init`,
      );
    }
    const { Background: InBackground } = await import('../../integrations/repo/background.ts');
    const background = new InBackground();
    const { Checkouts: AllCheckouts } = await import('../../integrations/repo/checkouts.ts');
    const checkouts = new AllCheckouts(background.folder);
    const shell = { terminal, interrupted };
    if (action === 'remove') {
      await withProcessLock(shell, () => remove(background, checkouts, here.root, shell));
      return exitCodes.ok;
    }
    if (isStandardInput(networkKeyFile)) {
      const why =
        'The key is read again at each start of the background process, so it needs a file, not standard input.';
      throw new QuorateError('INVALID_ARGUMENT', why);
    }
    const { demandPackage } = await import('../optional-packages.ts');
    demandPackage('@modelcontextprotocol/server', 'quorate repo');
    const joining = given({ listen, bootstrap, networkKeyFile: networkKeyFile && resolve(networkKeyFile) });
    const done = await withProcessLock(shell, async () => {
      if (process.env[byHookVariable] !== undefined && !checkouts.has(here.root)) return undefined;
      const running = await background.start(interrupted, joining);
      // A new process may listen on a different port, so the other checkouts must be updated too.
      const others = running.isNew ? checkouts.roots() : [];
      return { started: running, setUp: await setUpAll(checkouts, here.root, others, running.endpoint) };
    });
    if (done === undefined) return exitCodes.ok;
    const { started, setUp } = done;
    const { client, isNew } = started;
    try {
      if (!json) terminal.out(describeSetUp(here, setUp, isNew));
      if (!json) terminal.out(await describeMesh(started, isNew || setUp.isChanged));
      if (terminal.isTty && process.stdin.isTTY === true && !json) {
        const { showLive } = await import('../../integrations/repo/live.ts');
        await showLive(client, here, terminal, interrupted);
        return exitCodes.ok;
      }
      const board = await readBoard(client, here);
      const { agents, steps, gaps, problems } = setUp;
      const text = `\n${describeBoard(board, (one) => board.questions.indexOf(one) + 1)}`;
      terminal.out(json ? `${toJson({ root: here.root, agents, steps, gaps, problems, ...board })}\n` : text);
      return exitCodes.ok;
    } catch (error) {
      if (!isQuorateError(error, 'NO_QUORUM')) throw error;
      const advice = `If the validators are gone for good, start over: run '${invocation()} repo remove', then this command again.`;
      throw new QuorateError(error.code, `${error.message} ${advice}`, error.data, { cause: error });
    } finally {
      client.close();
    }
  },
});

interface SetUp {
  /** The agents whose hooks are in place. */
  readonly agents: readonly string[];
  /** The agents among them that run the hooks only after the user has confirmed something there. */
  readonly steps: readonly string[];
  /** The ways to start them in which they run no hooks. */
  readonly gaps: readonly string[];
  readonly problems: readonly string[];
  readonly isChanged: boolean;
}

/** Sets the checkouts up, and reports what the first one then really has. */
async function setUpAll(
  checkouts: Checkouts,
  root: string,
  others: readonly string[],
  endpoint: Endpoint,
): Promise<SetUp> {
  const { inspectCheckout, isProxied, proxyProblem } = await import('../../integrations/repo/checkouts.ts');
  const { files, problems: failed } = checkouts.setUp(root, endpoint);
  for (const other of others) if (other !== root) checkouts.setUp(other, endpoint);
  const all = inspectCheckout(root, endpoint, `${invocation()} repo`);
  const asking = all.filter(({ hooks }) => hooks === undefined);
  const found = all.flatMap(({ name, hooks, tools, leak }) => [
    ...(hooks === undefined ? [] : [`${name}: ${hooks} Until then, its edits are not checked.`]),
    ...(tools === undefined || tools === hooks ? [] : [`${name}: ${tools} Until then, it lacks the tools.`]),
    ...(leak === undefined ? [] : [`${name}: ${leak}`]),
  ]);
  const untold = failed.filter((problem) => !found.some((one) => one.includes(problem)));
  const steps = asking.flatMap(({ name, step }) => (step === undefined ? [] : [`${name}: not until you ${step}`]));
  const gaps = asking.flatMap(({ name, except }) => (except === undefined ? [] : [`${name}: not ${except}.`]));
  const problems = [...(isProxied(process.env) ? [proxyProblem] : []), ...untold, ...found];
  return { agents: asking.map(({ name }) => name), steps, gaps, problems, isChanged: files.length > 0 };
}

function describeSetUp(
  checkout: Checkout,
  { agents, steps, gaps, problems, isChanged }: SetUp,
  isNew: boolean,
): string {
  const names = agents.map((name) => paint.bold(name)).join(', ');
  const asking = `Before an edit in ${checkout.root}, these${isChanged ? ' now' : ''} ask whether another agent has the file: ${names}\n`;
  const none = `Claude Code, Codex, Gemini CLI and Cursor can ask before they edit, and none was found. Others can use the tools: ${invocation()} mcp --help\n`;
  const first = agents.length > 0 ? asking : problems.length > 0 ? '' : none;
  const restart = isChanged && agents.length > 0 ? '  Restart any sessions that are already running.\n' : '';
  const process = isNew ? 'A process in the background decides who edits what. ' : '';
  const undo = isChanged || isNew ? `${process}To undo everything: ${paint.cyan(`${invocation()} repo remove`)}\n` : '';
  const lines = (some: readonly string[]): string => some.map((line) => paint.yellow(`  ${line}\n`)).join('');
  return first + lines([...steps, ...gaps]) + restart + lines(problems) + undo;
}

/** Describes which mesh this machine has joined, and how another machine can join. */
async function describeMesh(
  { client, joining: { bootstrap, networkKeyFile } }: Awaited<ReturnType<Background['start']>>,
  isChanged: boolean,
): Promise<string> {
  const whose =
    bootstrap === undefined
      ? ''
      : `This machine joins the mesh at ${bootstrap.join(' ')}, as configured. Use --bootstrap to change that, or 'repo remove' to end it.\n`;
  if (!isChanged) return whose;
  const { addresses: all } = (await client.request('status')) as { readonly addresses: readonly string[] };
  const reached = directOnes(all).find((address) => !isLoopback(address));
  const key = networkKeyFile === undefined ? '' : ' --network-key-file FILE';
  const words = reached === undefined ? '--help' : `--bootstrap ${reached}${key}`;
  return `${whose}Agents of another machine join with: ${paint.cyan(`${invocation()} repo ${words}`)}\n`;
}

async function remove(
  background: Background,
  checkouts: Checkouts,
  root: string,
  { terminal, interrupted }: Shell,
): Promise<void> {
  const { files, problems } = checkouts.remove(root) ?? {};
  if (files === undefined) terminal.out(`${root} was not set up.\n`);
  else terminal.out(`Changed back:\n${files.map((file) => `  ${file}\n`).join('') || '  nothing\n'}`);
  for (const problem of problems ?? [])
    terminal.out(`${paint.yellow(problem)} Remove the entries that mention 'quorate'.\n`);
  const others = checkouts.roots();
  if (others.length > 0) {
    const { client, endpoint } = await background.start(interrupted);
    client.close();
    // The process may have been started only now, at another port.
    for (const other of others) checkouts.setUp(other, endpoint);
    terminal.out(`The background process keeps running for ${plural(others.length, 'other checkout')}.\n`);
    return;
  }
  const kept = await background.end();
  if (kept === undefined) return;
  terminal.out(
    `Other nodes have used the mesh, so its data stays in ${kept}. Delete it when it is no longer needed.\n`,
  );
}
