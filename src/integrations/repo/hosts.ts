/**
 * The supported coding agents: their settings files, and the entries that make them check before each edit. Every hook
 * runs the script from `hook-script.ts`.
 */
import { existsSync } from 'node:fs';
import { homedir } from 'node:os';
import { delimiter, join } from 'node:path';
import type { Endpoint } from './background.ts';
import type { Entry } from './files.ts';
import { caller, type HookMode, hookCommand } from './hook-script.ts';
import {
  claudeSwitches,
  codexConflict,
  codexSwitches,
  geminiSwitches,
  homeOf,
  type Switches,
} from './settings/switches.ts';

export interface Host {
  readonly name: string;
  /** The ways to start it in which it runs no hooks, whatever its settings say. */
  readonly except?: string;
  /** Reports whether the user has installed or used this agent. */
  isHere(): boolean;
  /** Returns advice if a server named `quorate` in another file would collide with ours. */
  conflict?(): string | undefined;
  /** Finds the settings that keep the `hooks` or the tools from working. */
  switches?(target: SetupTarget, hooks: readonly Entry[]): Switches;
  entries(target: SetupTarget): readonly Entry[];
}

export interface SetupTarget {
  readonly endpoint: Endpoint;
  /** The root of the checkout. */
  readonly root: string;
  /** The main worktree. Claude Code stores the MCP servers of all worktrees under this path. */
  readonly main: string;
}

/** Reports whether the program is on the `PATH`. */
export function isInstalled(program: string): boolean {
  const folders = (process.env['PATH'] ?? '').split(delimiter);
  return folders.some((folder) => ['', '.exe', '.cmd'].some((end) => existsSync(join(folder, program + end))));
}

const address = (agent: string, { endpoint, root }: SetupTarget): string =>
  `http://127.0.0.1:${endpoint.port}/mcp/${caller(agent, root)}`;
const headers = ({ endpoint }: SetupTarget): object => ({ Authorization: `Bearer ${endpoint.secret}` });

const command = (agent: string, { endpoint, root }: SetupTarget, mode?: HookMode): string =>
  hookCommand(endpoint.hook, agent, root, mode);

const claudeCode: Host = {
  name: 'Claude Code',
  isHere: () => isInstalled('claude') || existsSync(homeOf('CLAUDE_CONFIG_DIR', '.claude')),
  switches: claudeSwitches,
  entries(target) {
    const file = join(target.root, '.claude/settings.local.json');
    const hooks = [{ type: 'command', command: command('claude', target), timeout: 10 }];
    const edit = [{ type: 'command', command: command('claude', target, 'edit'), timeout: 10 }];
    const start = [{ type: 'command', command: command('claude', target, 'start'), timeout: 10 }];
    const server = { type: 'http', url: address('claude', { ...target, root: target.main }), headers: headers(target) };
    const own = homeOf('CLAUDE_CONFIG_DIR', '');
    return [
      { file, at: ['hooks', 'SessionStart', ''], value: { hooks: start } },
      {
        file,
        at: ['hooks', 'PreToolUse', ''],
        value: { matcher: 'Edit|MultiEdit|Write|NotebookEdit|mcp__quorate__.*', hooks: edit },
      },
      { file, at: ['hooks', 'PreToolUse', ''], value: { matcher: 'TaskStop', hooks } },
      { file, at: ['hooks', 'Stop', ''], value: { hooks } },
      { file, at: ['hooks', 'StopFailure', ''], value: { hooks } },
      { file, at: ['hooks', 'SubagentStop', ''], value: { hooks } },
      { file, at: ['hooks', 'Notification', ''], value: { matcher: 'idle_prompt', hooks } },
      { file, at: ['hooks', 'SessionEnd', ''], value: { hooks } },
      { file: join(own, '.claude.json'), at: ['projects', target.main, 'mcpServers', 'quorate'], value: server },
    ];
  },
};

const codex: Host = {
  name: 'Codex',
  isHere: () => isInstalled('codex') || existsSync(homeOf('CODEX_HOME', '.codex')),
  conflict: codexConflict,
  switches: codexSwitches,
  entries(here) {
    // In a linked worktree, Codex reads the hooks of the main one.
    const target = { ...here, root: here.main };
    const file = join(target.root, '.codex/hooks.json');
    const hooks = [{ type: 'command', command: command('codex', target), timeout: 10 }];
    // Codex allows these events 3 s, and warns at each start about a hook that asks for more.
    const brief = [{ type: 'command', command: command('codex', target), timeout: 3 }];
    const edit = [{ type: 'command', command: command('codex', target, 'edit'), timeout: 10 }];
    const start = [{ type: 'command', command: command('codex', target, 'start'), timeout: 10 }];
    // `codex exec` cancels a tool that is not approved. Those that start other work should still ask.
    const approved = { approval_mode: 'approve' };
    const tools = { who_works_here: approved, claim_files: approved, release_files: approved };
    const server = { url: address('codex', here), http_headers: headers(here), tools };
    const events = [
      { file, at: ['hooks', 'SessionStart', ''], value: { hooks: start } },
      { file, at: ['hooks', 'PreToolUse', ''], value: { matcher: 'apply_patch|mcp__quorate__.*', hooks: edit } },
      { file, at: ['hooks', 'PreToolUse', ''], value: { matcher: '.*(interrupt|close)_agent', hooks } },
      { file, at: ['hooks', 'UserPromptSubmit', ''], value: { hooks } },
      { file, at: ['hooks', 'Stop', ''], value: { hooks } },
      { file, at: ['hooks', 'SubagentStop', ''], value: { hooks } },
      { file, at: ['hooks', 'Interrupt', ''], value: { hooks: brief } },
      { file, at: ['hooks', 'SessionEnd', ''], value: { hooks: brief } },
    ];
    // It does so only if the worktree has a `.codex` folder too. Older versions read the hooks from there.
    const copies =
      here.root === here.main ? [] : events.map((one) => ({ ...one, file: join(here.root, '.codex/hooks.json') }));
    return [
      ...events,
      ...copies,
      { file: join(here.root, '.codex/config.toml'), at: ['mcp_servers', 'quorate'], value: server },
    ];
  },
};

const gemini: Host = {
  name: 'Gemini CLI',
  except: 'when an editor starts it (--acp), or with --skip-trust',
  isHere: () => isInstalled('gemini') || existsSync(join(homeOf('GEMINI_CLI_HOME', ''), '.gemini')),
  switches: geminiSwitches,
  entries(target) {
    const file = join(target.root, '.gemini/settings.json');
    const hooks = [{ type: 'command', command: command('gemini', target), timeout: 10_000 }];
    const edit = [{ type: 'command', command: command('gemini', target, 'edit'), timeout: 10_000 }];
    const start = [{ type: 'command', command: command('gemini', target, 'start'), timeout: 10_000 }];
    const server = { httpUrl: address('gemini', target), headers: headers(target) };
    return [
      { file, at: ['hooks', 'SessionStart', ''], value: { hooks: start } },
      { file, at: ['hooks', 'BeforeTool', ''], value: { matcher: 'write_file|replace|mcp_.*', hooks: edit } },
      { file, at: ['hooks', 'BeforeAgent', ''], value: { hooks } },
      { file, at: ['hooks', 'AfterAgent', ''], value: { hooks } },
      { file, at: ['hooks', 'SessionEnd', ''], value: { hooks } },
      { file, at: ['mcpServers', 'quorate'], value: server },
    ];
  },
};

const cursor: Host = {
  name: 'Cursor',
  isHere: () => isInstalled('cursor') || existsSync(join(homedir(), '.cursor')),
  entries(target) {
    const file = join(target.root, '.cursor/hooks.json');
    const hook = { command: command('cursor', target) };
    const edit = { command: command('cursor', target, 'edit') };
    const server = { url: address('cursor', target), headers: headers(target) };
    return [
      { file, at: ['version'], value: 1 },
      { file, at: ['hooks', 'sessionStart', ''], value: { command: command('cursor', target, 'start') } },
      { file, at: ['hooks', 'preToolUse', ''], value: { ...edit, matcher: 'Write|Delete|MCP' } },
      { file, at: ['hooks', 'postToolUse', ''], value: { ...edit, matcher: 'Write|Delete' } },
      { file, at: ['hooks', 'stop', ''], value: hook },
      { file, at: ['hooks', 'subagentStart', ''], value: hook },
      { file, at: ['hooks', 'subagentStop', ''], value: hook },
      { file, at: ['hooks', 'sessionEnd', ''], value: hook },
      { file: join(target.root, '.cursor/mcp.json'), at: ['mcpServers', 'quorate'], value: server },
    ];
  },
};

export const hosts: readonly Host[] = [claudeCode, codex, gemini, cursor];
