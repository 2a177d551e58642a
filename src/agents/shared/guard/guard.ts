/**
 * The check that the machine runs before each command of a client. It reads only rows, so every validator decides alike.
 *
 * It lets only the hosts of a kind that names them act for its agents. It keeps the root from creating what lives in
 * another home, and a forgotten home from storing anything. Last, it refuses the work of a subject that is banned, or
 * whose work has been ended. Each service declares what that means for its commands (`Service.guards`).
 */

import { type Answer, type GuardContext, kindsOf, type Reducers } from '../../../protocols/store/declare.ts';
import { hostLists, kindAbove } from '../../../work/host-lists.ts';
import type { JournalCommand } from '../../../work/workflows/journal/commands.ts';
import { dissolved, homeSchemes, isElsewhere } from '../homes/rows.ts';
import { refused } from '../policy/host-commands.ts';
import type { Command as StatesCommand } from '../states/commands.ts';
import { type Check, internal, open } from './checks.ts';

interface AnyCommand {
  readonly kind: string;
}

interface Guard<Command> {
  /** Runs only if some kind names its hosts. */
  readonly hosts: Check<Command>;
  /** Returns the names under which the command may create something. Omit it if it only changes what exists. */
  readonly creates?: (command: Command) => readonly string[];
  /** For a command that begins work of a subject: refuses it after a ban or an ending. */
  readonly ended?: Check<Command>;
}

/** By the kind of command, or `<reducer>.*` for all of a reducer's. */
export type Guards = readonly (readonly [kind: string, guard: Guard<AnyCommand>])[];

type OfKind<Command, Kind> = Command extends { readonly kind: infer Kinds }
  ? Kind extends Kinds
    ? Command
    : never
  : never;

type GuardOrCheck<Command> = Guard<Command> | Check<Command>;

/** Takes a guard for every kind of `Command`. A bare function is short for `{ hosts }`. */
export function guardsOf<Command extends AnyCommand>(
  byKind: {
    readonly [Kind in Command['kind']]: GuardOrCheck<OfKind<Command, Kind>>;
  },
): Guards {
  // Each guard is looked up by the command's kind, so it gets only the commands that it is typed for.
  const all = Object.entries(byKind) as [string, GuardOrCheck<AnyCommand>][];
  return all.map(([kind, guard]) => [kind, typeof guard === 'function' ? { hosts: guard } : guard]);
}

/** Lets all commands of these reducers pass. */
export const unguarded = (...reducers: readonly string[]): Guards =>
  reducers.map((name) => [`${name}.*`, { hosts: open }]);

/** Throws if a reducer has a command about which no guard decides. */
export function requireGuards(reducers: Reducers, guards: Guards): void {
  const decided = new Set(guards.map(([kind]) => kind));
  const kinds = reducers.flatMap(({ name, commands }) => (decided.has(`${name}.*`) ? [] : kindsOf(commands)));
  const missing = kinds.filter((kind) => !decided.has(kind));
  if (missing.length > 0) throw new Error(`No service declares a guard for ${missing.join(', ')}.`);
}

/** Returns the check of all commands. They must have passed their reducer's schema. */
export function joinGuards(guards: Guards): Check<AnyCommand> {
  const byKind = new Map(guards);
  if (byKind.size < guards.length) throw new Error('Two services declare a guard for the same command.');
  return function check(command, sender): Answer | undefined {
    const home = sender.rows.get(dissolved, []);
    // A dissolved group must still follow upgrades, so that its data stays readable.
    if (home !== undefined && !/^(storage\.|homes\.|machines\.declare$)/.test(command.kind))
      return refused('NO_VALIDATORS', { reason: 'home-dissolved', home });
    for (const { start } of callsIn(command as JournalCommand | StatesCommand)) {
      const refusal = check(start, sender);
      if (refusal !== undefined) return refusal;
    }
    const guard = byKind.get(command.kind);
    if (guard === undefined) return undefined;
    const { hosts, creates, ended } = guard;
    if (hosts === internal) return internal();
    const isFree = hosts === open || sender.rows.first(hostLists, []) === undefined;
    return (
      (isFree ? undefined : hosts(command, sender)) ?? ofHome(command, creates, sender) ?? ended?.(command, sender)
    );
  };
}

/** Returns the calls that a command stores without a `journal.start` of their own. */
function callsIn(command: JournalCommand | StatesCommand): readonly { readonly start: JournalCommand }[] {
  if (command.kind === 'states.take') return command.call === undefined ? [] : [command.call];
  const inner = command.kind === 'states.write' ? command.ends : command;
  return inner?.kind === 'journal.record' || inner?.kind === 'journal.queue' ? inner.calls : [];
}

/** Only the root stores which kinds have homes. This fences the nodes that have not heard of one. */
function ofHome(
  command: AnyCommand,
  creates: Guard<AnyCommand>['creates'],
  { rows }: GuardContext,
): Answer | undefined {
  if (creates === undefined || rows.first(homeSchemes, []) === undefined) return undefined;
  const stray = creates(command).find((name) => isElsewhere(rows, name));
  return stray === undefined ? undefined : refused('NOT_PERMITTED', { reason: 'other-home', kind: kindAbove(stray) });
}
