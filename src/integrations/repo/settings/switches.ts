/** Finds the settings of each agent that keep our hooks or tools from working, although they are in place. */
import { createHash } from 'node:crypto';
import { homedir } from 'node:os';
import { join, relative } from 'node:path';
import { isWithin, realPath } from '../../sessions/checkout.ts';
import type { Entry } from '../files.ts';
import { pathOf } from './entries.ts';
import { readSettings } from './settings-file.ts';
import { type Fields, isObject, type Path, valueAt } from './syntax.ts';

interface Where {
  readonly root: string;
  readonly main: string;
}

export interface Switches {
  /** Why the hooks do not run. */
  readonly hooks?: string | undefined;
  /** Why the tools cannot be used. */
  readonly tools?: string | undefined;
  /** What the user must still confirm in the agent. */
  readonly step?: string | undefined;
}

/** Returns an agent's settings folder: the value of `variable`, or `folder` in the home directory. */
export const homeOf = (variable: string, folder: string): string => process.env[variable] || join(homedir(), folder);

/** Returns advice if the first of the files that has the setting gives it a value that `isOff` accepts. */
function off(files: readonly string[], path: Path, isOff: (value: unknown) => boolean): string | undefined {
  for (const file of files) {
    const value = valueAt(readSettings(file), ...path);
    if (value !== undefined)
      return isOff(value) ? `switched off by '${path.join('.')}' in ${file}. Change that setting.` : undefined;
  }
  return undefined;
}

const isFalse = (value: unknown): boolean => value === false;
const lists =
  (name: unknown) =>
  (value: unknown): boolean =>
    Array.isArray(value) && value.includes(name);

export function claudeSwitches({ root, main }: Where): Switches {
  const own = ['settings.local.json', 'settings.json'].map((name) => join(root, '.claude', name));
  const files = [...own, join(homeOf('CLAUDE_CONFIG_DIR', '.claude'), 'settings.json')];
  const servers = join(homeOf('CLAUDE_CONFIG_DIR', ''), '.claude.json');
  return {
    hooks: off(files, ['disableAllHooks'], (value) => value === true),
    tools: off([servers], ['projects', main, 'disabledMcpServers'], lists('quorate')),
  };
}

export function codexSwitches({ root, main }: Where, entries: readonly Entry[]): Switches {
  const user = join(homeOf('CODEX_HOME', '.codex'), 'config.toml');
  const files = [join(root, '.codex/config.toml'), user];
  const settings = readSettings(user);
  const file = join(main, '.codex/hooks.json');
  const hooks = readSettings(file);
  // Codex keeps the user's trust in a hook under its file, event and position.
  const states = entries
    .filter((entry) => entry.file === file)
    .map((entry) => {
      const event = String(entry.at[1])
        .replace(/\B[A-Z]/g, '_$&')
        .toLowerCase();
      const path = ['hooks', 'state', `${file}:${event}:${pathOf(hooks, entry)?.at(-1)}:0`];
      return { path, hash: codexHash(event, entry.value) };
    });
  const trust = [root, main].map((path) => valueAt(settings, 'projects', path, 'trust_level')).find(Boolean);
  const isTrusted = states.every(({ path, hash }) => valueAt(settings, ...path, 'trusted_hash') === hash);
  const steps = [
    ...(trust === 'trusted' ? [] : ['trust this folder there']),
    ...(isTrusted ? [] : ['type /hooks there once, and trust the hooks of quorate']),
  ];
  return {
    hooks:
      off(files, ['features', 'hooks'], isFalse) ??
      off(files, ['features', 'codex_hooks'], isFalse) ??
      states.map(({ path }) => off([user], [...path, 'enabled'], isFalse)).find(Boolean),
    tools: off(files, ['mcp_servers', 'quorate', 'enabled'], isFalse),
    step: steps.join(', then ') || undefined,
  };
}

/** Returns the hash by which Codex notices that a hook has changed. The keys must be in alphabetical order. */
function codexHash(event: string, group: unknown): string {
  const { command, timeout, type } = valueAt(group, 'hooks', 0) as Fields;
  const hook = {
    event_name: event,
    hooks: [{ async: false, command, timeout, type }],
    matcher: valueAt(group, 'matcher'),
  };
  return `sha256:${createHash('sha256').update(JSON.stringify(hook)).digest('hex')}`;
}

/** Codex merges the user's servers with the project's, and does not start if one has both a command and a URL. */
export function codexConflict(): string | undefined {
  const file = join(homeOf('CODEX_HOME', '.codex'), 'config.toml');
  if (valueAt(readSettings(file), 'mcp_servers', 'quorate') === undefined) return undefined;
  return `${file} has a server 'quorate' already. Remove it (codex mcp remove quorate), then run this again.`;
}

export function geminiSwitches({ root }: Where, entries: readonly Entry[]): Switches {
  const home = join(homeOf('GEMINI_CLI_HOME', ''), '.gemini');
  const user = join(home, 'settings.json');
  const files = [join(root, '.gemini/settings.json'), user];
  const commands = entries.flatMap(({ value }) => valueAt(value, 'hooks', 0, 'command') ?? []);
  const inAny = (path: Path, isOff: (value: unknown) => boolean): string | undefined =>
    files.map((file) => off([file], path, isOff)).find(Boolean);
  const asksForTrust = valueAt(readSettings(user), 'security', 'folderTrust', 'enabled') !== false;
  const folders = process.env['GEMINI_CLI_TRUSTED_FOLDERS_PATH'] || join(home, 'trustedFolders.json');
  return {
    hooks:
      off(files, ['hooksConfig', 'enabled'], isFalse) ??
      inAny(['hooksConfig', 'disabled'], (value) => commands.some((command) => lists(command)(value))),
    tools:
      inAny(['mcp', 'excluded'], lists('quorate')) ??
      off(files, ['mcp', 'allowed'], (value) => Array.isArray(value) && value.length > 0 && !value.includes('quorate')),
    step: asksForTrust && !isTrustedIn(readSettings(folders), root) ? 'trust this folder there' : undefined,
  };
}

/** The rule with the longest path decides. */
function isTrustedIn(rules: unknown, root: string): boolean {
  const matching = Object.entries(isObject(rules) ? rules : {}).filter(([path, level]) =>
    isWithin(relative(realPath(level === 'TRUST_PARENT' ? join(path, '..') : path), root)),
  );
  const [, level] = matching.sort(([one], [other]) => other.length - one.length)[0] ?? [];
  return level === 'TRUST_FOLDER' || level === 'TRUST_PARENT';
}
