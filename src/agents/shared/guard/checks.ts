/** The checks from which services compose the guards of their commands. Each refuses a node that is not a host. */
import type { Answer, GuardContext } from '../../../protocols/store/declare.ts';
import { hostLists, hostsOfKind, kindAbove } from '../../../work/host-lists.ts';
import { agentOf, findRun } from '../../../work/workflows/journal/rows/run.ts';
import { refused } from '../policy/host-commands.ts';

/** Returns a refusal, or undefined if the command may run. */
export type Check<Command> = (command: Command, sender: GuardContext) => Answer | undefined;

const notAHost = (kind: string): Answer => refused('NOT_PERMITTED', { reason: 'not-a-host', kind });

export function ofKind(kind: string, { rows, client }: GuardContext): Answer | undefined {
  return hostsOfKind(rows, kind)?.includes(client) === false ? notAHost(kind) : undefined;
}

/** Checks the id of an agent, or a name below it. */
export const ofName = (name: string | undefined, sender: GuardContext) => ofKind(kindAbove(name ?? ''), sender);

/** Checks all names that begin with `prefix`. */
export function ofPrefix(prefix: string, sender: GuardContext): Answer | undefined {
  if (prefix.includes('/')) return ofName(prefix, sender);
  for (const [[kind], [nodes]] of sender.rows.range(hostLists, [], { from: [prefix] })) {
    if (!kind.startsWith(prefix)) break;
    if (!nodes.includes(sender.client)) return notAHost(kind);
  }
  return undefined;
}

export const ofNames = (names: readonly string[], sender: GuardContext): Answer | undefined =>
  names.map((name) => ofName(name, sender)).find((refusal) => refusal !== undefined);

/** A child of a durable call belongs to the call's agent, whatever its id. */
export function ofRun(id: string, sender: GuardContext): Answer | undefined {
  const run = findRun(sender.rows, id);
  return ofName(id, sender) ?? ofName(run && agentOf(run), sender);
}

/** A parent takes the result of a run that exists already. So that run must be as well protected as the parent. */
export function ofAdoption(parentId: string, id: string, { rows }: GuardContext): Answer | undefined {
  const parent = findRun(rows, parentId);
  const known = findRun(rows, id);
  const kind = kindAbove((parent && agentOf(parent)) ?? '');
  if (known === undefined || hostsOfKind(rows, kind) === undefined) return undefined;
  return kindAbove(agentOf(known) ?? '') === kind
    ? undefined
    : refused('ALREADY_EXISTS', { id, workflow: known.workflow });
}

export const unlessValidator = ({ client, validators }: GuardContext, refusal: Answer | undefined) =>
  validators.includes(client) ? undefined : refusal;

/** The command touches nothing of an agent, or only what a fence keeps for its rightful holder. */
export const open = (): undefined => undefined;
/** Only another reducer gives this command, and the guard sees none of those. */
export const internal = (): Answer => refused('NOT_PERMITTED');
export const byId: Check<{ readonly id: string }> = ({ id }, sender) => ofName(id, sender);
export const byKind: Check<{ readonly of: string }> = ({ of }, sender) => ofKind(of, sender);
export const byName: Check<{ readonly name: string }> = ({ name }, sender) => ofName(name, sender);
export const byAgent: Check<{ readonly agent: string }> = ({ agent }, sender) => ofName(agent, sender);
export const byRun: Check<{ readonly id: string }> = ({ id }, sender) => ofRun(id, sender);
