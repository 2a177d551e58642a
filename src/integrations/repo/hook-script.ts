/**
 * Generates the scripts that the hooks of coding agents run, and the commands that run them. The Node.js script does
 * the whole job. Where there is a shell, a shell script first tries `curl`, which starts in a few milliseconds, and
 * leaves everything else to the Node.js script. The scripts contain the port and the start command, so the hook
 * settings stay the same when those change.
 */
import { QuorateError } from '../../base/errors.ts';
import { type System, systemOf } from '../../base/system.ts';
import { quote } from '../../control/shell/join-line.ts';

/**
 * What the script does if the process does not answer: `edit` warns that the edit is unchecked, `start` restarts it.
 */
export type HookMode = 'edit' | 'start';

/** Longer than the process takes to give up, and shorter than the hosts wait for a hook before an edit. */
const askWithinSeconds = 5;

const messages = {
  edit: 'quorate does not answer, so nobody checks whether another agent edits this file. To start it, run quorate repo.',
  start:
    'quorate was not running. It starts now, and then checks again who edits which file. If you read this each time, run quorate repo: it says why.',
  gone: 'quorate is no longer installed, so nobody checks who edits which file. Install it again, and run quorate repo.',
};

/** Returns the reply that shows a warning. Cursor has no `systemMessage`, and reads another field at each event. */
export const warning = (agent: string, text: string): object =>
  agent === 'cursor' ? { user_message: text, agent_message: text, additional_context: text } : { systemMessage: text };

const replies = (agent: string): Record<keyof typeof messages, string> => {
  const reply = (text: string): string => JSON.stringify(warning(agent, text));
  return { edit: reply(messages.edit), start: reply(messages.start), gone: reply(messages.gone) };
};

export const caller = (agent: string, root: string): string => `${agent}?in=${encodeURIComponent(root)}`;

/**
 * Marks a `quorate repo` that a hook runs. It may come after the user's `repo remove`, and must not undo that. Earlier
 * releases ignore a variable, where they would refuse an option.
 */
export const byHookVariable = 'QUORATE_BY_HOOK';

const nodeScriptOf = (hook: string): string => `${hook}.mjs`;

/**
 * Returns the command of a hook. It contains neither the port nor the secret, because Codex asks the user to trust
 * every changed command. Throws `INVALID_ARGUMENT` if no command can name the script.
 */
export function hookCommand(hook: string, agent: string, root: string, mode?: HookMode, system = systemOf()): string {
  if (system.hasShell) {
    const words = ['sh', hook, caller(agent, root)].map(quote).join(' ');
    // `$PPID` is the agent's process id.
    return `${words} $PPID${mode === undefined ? '' : ` ${mode} ${quote(root)}`}`;
  }
  // The host picks PowerShell, Git Bash or cmd.exe. PowerShell does not run a quoted program, so the PATH finds it.
  // They share no way to name the agent's process.
  const bare = caller(agent, root).replace(/[!'()*~]/g, (sign) => `%${sign.charCodeAt(0).toString(16)}`);
  return `node ${forAnyShell(nodeScriptOf(hook))} ${bare} 0${mode === undefined ? '' : ` ${mode}`}`;
}

/** Quotes a Windows path. Git Bash drops backslashes, and it and PowerShell expand `$` between double quotes. */
function forAnyShell(file: string): string {
  const path = file.replaceAll('\\', '/');
  if (/^[\w.:/@-]+$/.test(path)) return path;
  if (!/[$`“”„]/.test(path)) return `"${path}"`;
  if (!/['‘’‚‛]/.test(path)) return `'${path}'`;
  throw new QuorateError(
    'INVALID_ARGUMENT',
    `Hooks cannot run ${file}: the shells of Windows do not agree on how to quote it. Set QUORATE_STATE_DIR to a folder without quotes in its path.`,
    { file },
  );
}

/** Where the scripts find the background process. */
export interface HookTarget {
  /** The path of the shell script. The Node.js script lies beside it. */
  readonly hook: string;
  readonly port: number;
  /** A file with the authorization header, because other users can read arguments. */
  readonly header: string;
}

/** Returns the text of each script by its path, in the order in which to write them. */
export const hookScripts = (target: HookTarget, system = systemOf()): ReadonlyMap<string, string> =>
  new Map([
    [nodeScriptOf(target.hook), nodeScript(target, system)],
    [target.hook, shellScript(target)],
  ]);

function shellScript({ hook, port, header }: HookTarget): string {
  return `# Written by 'quorate repo'. It takes the arguments of hook.mjs, and is a shortcut for it.
input=$(cat)
if command -v curl >/dev/null; then
  answer=$(printf %s "$input" | curl -qsf --noproxy '*' -m ${askWithinSeconds} -H ${quote(`@${header}`)} --data-binary @- "http://127.0.0.1:${port}/hook/$1&pid=$2") &&
    case $answer in '{'*) printf %s "$answer"; exit ;; esac
  asked=asked
else
  asked=
fi
for node in ${quote(process.execPath)} node; do
  command -v "$node" >/dev/null && printf %s "$input" | "$node" ${quote(nodeScriptOf(hook))} "$1" "$2" "$3" "$asked" && exit
done
case $1:$3 in
  cursor*) echo ${quote(replies('cursor').gone)} ;;
  *:edit | *:start) echo ${quote(replies('').gone)} ;;
esac
`;
}

function nodeScript({ port, header }: HookTarget, { hasShell }: System): string {
  const own = { port, header, node: process.execPath, program: process.argv[1], hasShell };
  return `// Written by 'quorate repo'. Arguments: who asks and where, its process id, and what to do when nobody answers.
import { spawn, spawnSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { Agent, request } from 'node:http';
import { delimiter, join } from 'node:path';
import { buffer, text } from 'node:stream/consumers';

const { port, header, node, program, hasShell } = ${JSON.stringify(own)};
const [, script, caller, pid, mode, step] = process.argv;
const isCursor = caller.startsWith('cursor?');
const replies = isCursor ? ${JSON.stringify(replies('cursor'))} : ${JSON.stringify(replies(''))};
const root = decodeURIComponent(caller.slice(caller.indexOf('=') + 1));
const input = await buffer(process.stdin);

async function ask() {
  const headers = { authorization: readFileSync(header, 'utf8').replace('Authorization:', '').trim() };
  const path = '/hook/' + caller + '&pid=' + pid;
  const signal = AbortSignal.timeout(${askWithinSeconds * 1_000});
  // An agent of its own uses no proxy.
  const asked = request({ host: '127.0.0.1', port, path, method: 'POST', headers, signal, agent: new Agent() });
  const response = await new Promise((resolve, reject) => asked.on('response', resolve).on('error', reject).end(input));
  const answer = await text(response);
  return response.statusCode === 200 && answer.startsWith('{') ? answer : undefined;
}

// The program may have been in a worktree that was deleted. Another installed one will do. None is downloaded.
function starter() {
  const options = { cwd: root, env: { ...process.env, ${byHookVariable}: '1' }, stdio: 'ignore', windowsHide: true };
  if (existsSync(node) && existsSync(program)) return () => spawnSync(node, [program, 'repo'], options);
  const folders = [join(root, 'node_modules', '.bin'), ...(process.env.PATH ?? '').split(delimiter).filter(Boolean)];
  const other = folders.map((folder) => join(folder, hasShell ? 'quorate' : 'quorate.cmd')).find(existsSync);
  if (other === undefined) return undefined;
  return () => (hasShell ? spawnSync(other, ['repo'], options) : spawnSync('"' + other + '" repo', { ...options, shell: true }));
}

function unanswered() {
  // Cursor takes an empty reply for a refusal, and its hooks of earlier releases have no mode.
  if (mode !== 'start') return mode === 'edit' || isCursor ? replies.edit : '';
  if (starter() === undefined) return replies.gone;
  const options = { stdio: ['pipe', 'ignore', 'ignore'], detached: true, windowsHide: true };
  const child = spawn(process.execPath, [script, caller, pid, mode, 'restart'], options);
  child.stdin.end(input);
  child.unref();
  return replies.start;
}

if (step === 'restart') {
  starter()?.();
  // This file may now have another port.
  spawnSync(process.execPath, [script, caller, pid], { input, windowsHide: true });
} else {
  const answer = step === 'asked' ? undefined : await ask().catch(() => undefined);
  // PowerShell may pass the reply on in another encoding.
  const escaped = (sign) => '\\\\u' + sign.charCodeAt(0).toString(16).padStart(4, '0');
  process.stdout.write((answer ?? unanswered()).replace(/[\\x80-\\uffff]/g, escaped));
}
`;
}
