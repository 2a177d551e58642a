/** Finds out what each agent can be given, and what it really has. Nothing here writes. */
import { readFileSync } from 'node:fs';
import { messageOf } from '../../../base/errors.ts';
import { systemOf } from '../../../base/system.ts';
import type { Entry } from '../files.ts';
import { type Host, hosts, isInstalled, type SetupTarget } from '../hosts.ts';
import { isServer, obstacle, pathOf, stalePaths } from './entries.ts';
import { exposure, isIgnored } from './ignoring.ts';
import { callsUs, hasBom, readSettings } from './settings-file.ts';

/** The hooks or the tools of an agent. Each can be set up without the other. */
interface Part {
  readonly entries: readonly Entry[];
  /** Why it cannot be set up. */
  readonly problem: string | undefined;
}

export interface Plan {
  readonly host: Host;
  readonly hooks: Part;
  readonly tools: Part;
}

/** How an agent is really set up. It is protected if there is nothing wrong with `hooks`, and no `step` is left. */
export interface Inspection {
  readonly name: string;
  /** When it runs no hooks all the same. */
  readonly except: string | undefined;
  /** Why edits are not checked, and what to do. */
  readonly hooks: string | undefined;
  /** Why the tools cannot be used, and what to do. */
  readonly tools: string | undefined;
  /** A file from which the secret can get into a commit. */
  readonly leak: string | undefined;
  /** What the user must still confirm in the agent. */
  readonly step: string | undefined;
}

export const filesOf = (entries: readonly Entry[]): readonly string[] => [...new Set(entries.map(({ file }) => file))];

export const wantedBy = ({ hooks, tools }: Plan): readonly Entry[] =>
  [hooks, tools].flatMap(({ entries, problem }) => (problem === undefined ? entries : []));

/** Returns what `find` returns, or the message of its error. */
function problemOf(find: () => string | undefined): string | undefined {
  try {
    return find();
  } catch (error) {
    return messageOf(error);
  }
}

export function plansFor(target: SetupTarget): readonly Plan[] {
  const canRun = systemOf().hasShell || isInstalled('node');
  const noNode = canRun ? undefined : 'The hooks need node on the PATH. Add it, then run this again.';
  return hosts
    .filter((host) => host.isHere())
    .map((host) => {
      const all = host.entries(target);
      const [hooks, tools] = [all.filter((entry) => !isServer(entry)), all.filter(isServer)];
      // Our hooks would not know the sessions of another server of that name, and refuse them their own files.
      const conflict = conflictOf(host, tools);
      return {
        host,
        hooks: { entries: hooks, problem: conflict ?? noNode ?? problemOf(() => hindrance(hooks, target)) },
        tools: { entries: tools, problem: conflict ?? problemOf(() => hindrance(tools, target)) },
      };
    });
}

function conflictOf(host: Host, tools: readonly Entry[]): string | undefined {
  // A file that cannot be read is reported with the part that needs it.
  const isReadable = (file: string): boolean => problemOf(() => void readSettings(file)) === undefined;
  const taken = tools.find((one) => isReadable(one.file) && obstacle(readSettings(one.file), one) === one.at.join('.'));
  return taken === undefined ? problemOf(() => host.conflict?.()) : different(taken.file, taken.at.join('.'));
}

const different = (file: string, key: string): string =>
  `${file} already has a different '${key}'. Remove it, then run this again.`;

function hindrance(entries: readonly Entry[], { root }: SetupTarget): string | undefined {
  for (const file of filesOf(entries)) {
    const settings = readSettings(file);
    const key = entries.map((entry) => entry.file === file && obstacle(settings, entry)).find(Boolean);
    if (key) return different(file, key);
    const problem = exposure(file, entries.some(isServer), root);
    if (problem !== undefined) return problem;
  }
  return undefined;
}

/** `again` is the command that sets the checkout up. */
export function inspect({ host, hooks, tools }: Plan, target: SetupTarget, again: string): Inspection {
  let switches: ReturnType<NonNullable<Host['switches']>>;
  try {
    switches = host.switches?.(target, hooks.entries) ?? {};
  } catch (error) {
    // The agent cannot read that file either, so what it does is unknown.
    switches = { hooks: messageOf(error).replace(' is not changed:', ' cannot be checked:') };
  }
  const lacking = ({ entries, problem }: Part): string | undefined =>
    problem ?? problemOf(() => outdated(entries, again));
  const [noHooks, noTools] = [lacking(hooks), lacking(tools)];
  const open = filesOf(tools.entries).find((file) => hasSecret(file, target.endpoint.secret) && !isIgnored(file));
  return {
    name: host.name,
    except: host.except,
    hooks: noHooks ?? switches.hooks,
    tools: noTools ?? switches.tools,
    leak: open && `${open} has the secret, and git does not ignore it. Run: ${again}`,
    step: switches.step,
  };
}

const hasSecret = (file: string, secret: string): boolean => callsUs(file) && readFileSync(file).includes(secret);

function outdated(entries: readonly Entry[], again: string): string | undefined {
  const isOtherPart = ([first]: readonly unknown[]): boolean => first !== 'hooks' || entries.some(isServer);
  for (const file of filesOf(entries)) {
    const settings = readSettings(file);
    const own = entries.filter((entry) => entry.file === file);
    if (stalePaths(settings, own, isOtherPart).length > 0) {
      return `${file} has hooks of another folder or release. Run: ${again}`;
    }
    if (own.some((entry) => pathOf(settings, entry) === undefined)) {
      return `${file} lacks the current entries of quorate. Run: ${again}`;
    }
    if (hasBom(file)) return `${file} begins with a byte order mark, which some agents do not read. Run: ${again}`;
  }
  return undefined;
}
