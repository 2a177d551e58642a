/**
 * The one check of who may act for the agents of a kind that names its hosts. The machine asks it before each command of
 * a client. It reads only rows, so every validator decides alike.
 *
 * It also keeps the root from creating what lives in another home, and a forgotten home from storing anything.
 * Last, it refuses the work of a subject that is banned, or whose work has been ended.
 *
 * Every command has an entry in `checks`, or belongs to a reducer that needs none. A test lists those reducers.
 */
import * as v from 'valibot';
import type { ChannelCommand } from '../../../features/messages/channels/commands.ts';
import type { MessageCommand } from '../../../features/messages/validator/commands.ts';
import { type PersonCommand, parseRoundId } from '../../../features/rounds/validator/commands.ts';
import type { Answer, GuardContext } from '../../../protocols/store/declare.ts';
import { refusalOfEnded } from '../../../work/endings/refusal.ts';
import { hostRules, hostsOfKind, kindAbove } from '../../../work/host-rules.ts';
import { alarmOfCall } from '../../../work/schedules/alarm-calls.ts';
import { alarmsPrefix, isAlarm } from '../../../work/schedules/alarm-names.ts';
import { alarmsQueue, type ScheduleCommand } from '../../../work/schedules/commands.ts';
import type { StreamCommand } from '../../../work/streams/commands.ts';
import type { JournalCommand } from '../../../work/workflows/journal/commands.ts';
import type { InviteeCommand } from '../../../work/workflows/journal/invitees.ts';
import { isFromHome, message } from '../../../work/workflows/journal/rows/message.ts';
import { agentOf, findRun } from '../../../work/workflows/journal/rows/run.ts';
import type { DocumentCommand } from '../documents/commands.ts';
import { dissolved, homeRules, isElsewhere } from '../homes/rows.ts';
import { type HostsCommand, refused } from '../policy/host-commands.ts';
import type { IndexCommand, Command as StatesCommand } from '../states/commands.ts';

/** The commands of coordination, with the fields that the guard reads. */
type NameCommand =
  | { readonly kind: 'names.claim'; readonly id: string }
  | { readonly kind: `names.${'open' | 'renew' | 'release' | 'close'}` };
type TaskCommand =
  | {
      readonly kind: `tasks.${'take' | 'exchange' | 'add' | 'pause' | 'limit' | 'deleteEnded' | 'leave'}`;
      readonly queue: string;
    }
  | {
      readonly kind: `tasks.${'answer' | 'cancel' | 'delete' | 'retry' | 'hasten' | ByHolder}`;
      readonly queue: string;
      readonly key: string;
    };
type ByHolder = 'renew' | 'finish' | 'fail' | 'giveBack' | 'ask';

type Guarded =
  | ChannelCommand
  | DocumentCommand
  | HostsCommand
  | IndexCommand
  | InviteeCommand
  | JournalCommand
  | MessageCommand
  | NameCommand
  | PersonCommand
  | ScheduleCommand
  | StatesCommand
  | StreamCommand
  | TaskCommand;

type Check<Command> = (command: Command, sender: GuardContext) => Answer | undefined;

const notAHost = (kind: string): Answer => refused('NOT_PERMITTED', { reason: 'not-a-host', kind });

function ofKind(kind: string, { rows, client }: GuardContext): Answer | undefined {
  return hostsOfKind(rows, kind)?.includes(client) === false ? notAHost(kind) : undefined;
}

/** Checks the id of an agent, or a name below it. */
const ofName = (name: string | undefined, sender: GuardContext) => ofKind(kindAbove(name ?? ''), sender);

/** Checks all names that begin with `prefix`. */
function ofPrefix(prefix: string, sender: GuardContext): Answer | undefined {
  if (prefix.includes('/')) return ofName(prefix, sender);
  for (const [[kind], [nodes]] of sender.rows.range(hostRules, [], { from: [prefix] })) {
    if (!kind.startsWith(prefix)) break;
    if (!nodes.includes(sender.client)) return notAHost(kind);
  }
  return undefined;
}

const ofNames = (names: readonly string[], sender: GuardContext): Answer | undefined =>
  names.map((name) => ofName(name, sender)).find((refusal) => refusal !== undefined);

/** A child of a durable call belongs to the call's agent, whatever its id. */
function ofRun(id: string, sender: GuardContext): Answer | undefined {
  const run = findRun(sender.rows, id);
  return ofName(id, sender) ?? ofName(run && agentOf(run), sender);
}

/** A parent takes the result of a run that exists already. So that run must be as well protected as the parent. */
function ofAdoption(parentId: string, id: string, { rows }: GuardContext): Answer | undefined {
  const parent = findRun(rows, parentId);
  const known = findRun(rows, id);
  const kind = kindAbove((parent && agentOf(parent)) ?? '');
  if (known === undefined || hostsOfKind(rows, kind) === undefined) return undefined;
  return kindAbove(agentOf(known) ?? '') === kind
    ? undefined
    : refused('ALREADY_EXISTS', { id, workflow: known.workflow });
}

/** Returns the names for which a message from a home speaks. A kind with hosts has no home, so it is never among them. */
function namesSpokenFor({ message: given }: { readonly message: unknown }): readonly string[] {
  if (!v.is(message, given)) return [];
  if (given.kind === 'result') return [given.id];
  if (given.kind !== 'call' && given.kind !== 'cancel') return [];
  const { id, agent } = given;
  const callee = isFromHome(id) && kindAbove(id) === kindAbove(agent) ? [] : [id, agent];
  return given.kind === 'call' ? [...callee, given.sender.agent ?? given.sender.run] : callee;
}

const ownerOfSchedule = (name: string): string => (isAlarm(name) ? name.slice(alarmsPrefix.length) : name);
const ofSchedule = (name: string | undefined, sender: GuardContext) => ofName(ownerOfSchedule(name ?? ''), sender);

/** The nodes of the validators fire all alarms, and make their calls. */
const unlessValidator = ({ client, validators }: GuardContext, refusal: Answer | undefined) =>
  validators.includes(client) ? undefined : refusal;

/** The command touches nothing of an agent, or only what a fence keeps for its rightful holder. */
const open = (): undefined => undefined;
/** Only another reducer gives this command, and the guard sees none of those. */
const internal = (): Answer => refused('NOT_PERMITTED');
const byId: Check<{ readonly id: string }> = ({ id }, sender) => ofName(id, sender);
const byKind: Check<{ readonly of: string }> = ({ of }, sender) => ofKind(of, sender);
const byName: Check<{ readonly name: string }> = ({ name }, sender) => ofName(name, sender);
const byAgent: Check<{ readonly agent: string }> = ({ agent }, sender) => ofName(agent, sender);
const byRun: Check<{ readonly id: string }> = ({ id }, sender) => ofRun(id, sender);
const byRound: Check<{ readonly id: string }> = ({ id }, sender) => ofRun(parseRoundId(id)?.run ?? id, sender);
const byRecord: Check<{ readonly id: string; readonly of: string }> = ({ id, of }, sender) =>
  ofName(id, sender) ?? ofKind(of, sender);
const bySchedule: Check<{ readonly name: string }> = ({ name }, sender) => ofSchedule(name, sender);
const byFiring: Check<{ readonly name: string }> = ({ name }, sender) =>
  unlessValidator(sender, ofSchedule(name, sender));
const byParts: Check<{ readonly parts: readonly { readonly name: string }[] }> = ({ parts }, sender) =>
  ofNames(
    parts.map(({ name }) => name),
    sender,
  );
/** The key of an alarm's call begins with its agent. */
const byTask: Check<{ readonly queue: string; readonly key: string }> = ({ queue, key }, sender) =>
  queue === alarmsQueue ? ofName(key, sender) : undefined;
const byRetry: typeof byTask = (command, sender) => unlessValidator(sender, byTask(command, sender));
const byQueue: Check<{ readonly queue: string }> = ({ queue }, sender) =>
  queue === alarmsQueue ? ofPrefix('', sender) : undefined;
const byWorker: typeof byQueue = (command, sender) => unlessValidator(sender, byQueue(command, sender));

type OfKind<Command, Kind> = Command extends { readonly kind: infer Kinds }
  ? Kind extends Kinds
    ? Command
    : never
  : never;

/** @internal */
export const checks: { readonly [Kind in Guarded['kind']]: Check<OfKind<Guarded, Kind>> } = {
  'hosts.set': byKind,
  'hosts.vote': open,

  'states.take': byRecord,
  'states.keep': byRecord,
  'states.save': ({ id, save }, sender) => byRecord({ id, of: save.kind }, sender),
  'states.delete': byId,
  'states.describe': byKind,
  'states.relist': byKind,
  'states.clear': ({ of, prefix }, sender) => byRecord({ id: prefix, of }, sender),
  // A rule takes records from the nodes that it does not name, so their tokens are stale.
  'states.write': open,
  'states.trial': open,
  'states.release': open,
  'states.attend': open,
  'states.close': open,

  'names.claim': byId,
  'names.open': open,
  'names.renew': open,
  'names.release': open,
  'names.close': open,

  'journal.start': ({ id, agent, parent }, sender) =>
    ofRun(id, sender) ??
    ofName(agent?.[0], sender) ??
    (parent && (ofRun(parent[0], sender) ?? ofAdoption(parent[0], id, sender))),
  // `guard` checks the start of each of its calls.
  'journal.record': open,
  'journal.append': byRun,
  'journal.hold': byRun,
  'journal.tell': byRun,
  'journal.delete': byRun,
  'journal.withdraw': byRun,
  'journal.answer': byRound,
  'journal.vacate': byRound,
  'journal.cut': (command, sender) => unlessValidator(sender, byRun(command, sender)),
  'journal.rerun': ({ id, as }, sender) => ofRun(id, sender) ?? ofRun(as, sender),
  'journal.follow': byAgent,
  'journal.drop': byAgent,
  'journal.receive': internal,
  'journal.bounce': internal,
  'journal.post': internal,
  // The journal assigns the runs of an agent only to its hosts.
  'journal.attend': open,
  'journal.share': open,
  'journal.leave': open,
  'journal.rest': open,
  'journal.dismiss': (_, sender) => unlessValidator(sender, refused('NOT_PERMITTED')),

  'invitees.add': open,
  'invitees.lose': open,
  'invitees.free': byRun,
  'invitees.answer': (command, sender) => unlessValidator(sender, byRun(command, sender)),

  'channels.post': internal,
  'channels.amend': internal,
  'channels.dropOwn': internal,
  'channels.discard': ({ unit }, sender) => unlessValidator(sender, ofName(unit, sender)),
  'channels.skip': ({ receiver }, sender) => unlessValidator(sender, ofName(receiver, sender)),
  // No group knows the validators of another. So any member may deliver what a home could have sent.
  'channels.deliver': ({ envelopes }, sender) => ofNames(envelopes.flatMap(namesSpokenFor), sender),
  'channels.dismiss': open,
  'channels.retry': open,
  // The reducer takes these only from validators.
  'channels.route': open,
  'channels.return': open,
  'channels.acknowledge': open,
  'channels.replace': open,
  'channels.abandon': open,

  'schedules.set': bySchedule,
  'schedules.pause': bySchedule,
  'schedules.resume': bySchedule,
  'schedules.followBan': bySchedule,
  'schedules.trigger': bySchedule,
  'schedules.delete': bySchedule,
  'schedules.deleteAll': ({ prefix }, sender) =>
    ofPrefix(alarmsPrefix.startsWith(prefix) ? '' : ownerOfSchedule(prefix), sender),
  'schedules.fire': byFiring,
  'schedules.stall': byFiring,
  'schedules.ring': ({ token }, sender) => ofSchedule(alarmOfCall(sender.rows, token), sender),
  'schedules.follow': ({ token }, sender) => byFiring({ name: alarmOfCall(sender.rows, token) ?? '' }, sender),

  'tasks.take': byWorker,
  'tasks.exchange': byWorker,
  'tasks.add': byQueue,
  'tasks.pause': byQueue,
  'tasks.limit': byQueue,
  'tasks.deleteEnded': byQueue,
  'tasks.answer': byTask,
  'tasks.cancel': byTask,
  'tasks.delete': byTask,
  'tasks.retry': byRetry,
  'tasks.hasten': byRetry,
  'tasks.leave': open,
  'tasks.renew': open,
  'tasks.finish': open,
  'tasks.fail': open,
  'tasks.giveBack': open,
  'tasks.ask': open,

  'streams.open': byParts,
  'streams.append': byParts,
  'streams.write': byParts,
  'streams.advance': byParts,
  'streams.close': byParts,
  'streams.request': internal,
  'streams.move': internal,
  'streams.delete': byName,
  'streams.deleteReader': byName,
  'streams.deleteAll': ({ prefix }, sender) => ofPrefix(prefix, sender),

  'documents.append': byName,
  'documents.compact': byName,
  'documents.delete': byName,
  'documents.exempt': ({ names }, sender) => ofNames(names, sender),
  'documents.mark': ({ name }, sender) => ofPrefix(name, sender),
  'documents.disown': ({ name, scope }, sender) => ofPrefix(scope === 'agent' ? `${name}/` : name, sender),
};

/** Returns a refusal if the sender may not give this command, which has passed its reducer's schema. */
export function guard(command: { readonly kind: string }, sender: GuardContext): Answer | undefined {
  const home = sender.rows.get(dissolved, []);
  // A dissolved group must still follow upgrades, so that its data stays readable.
  if (home !== undefined && !/^(storage\.|homes\.|machines\.declare$)/.test(command.kind))
    return refused('NO_VALIDATORS', { reason: 'home-dissolved', home });
  for (const { start } of callsIn(command as Guarded)) {
    const refusal = guard(start, sender);
    if (refusal !== undefined) return refusal;
  }
  const check = checks[command.kind as Guarded['kind']] as Check<typeof command> | undefined;
  if (check === undefined || check === open) return undefined;
  if (check === internal) return internal();
  const refusal = sender.rows.first(hostRules, []) === undefined ? undefined : check(command, sender);
  return refusal ?? ofHome(command, sender) ?? refusalOfEnded(command, sender);
}

/** Returns the calls that a command stores without a `journal.start` of their own. */
function callsIn(command: Guarded): readonly { readonly start: JournalCommand }[] {
  if (command.kind === 'states.take') return command.call === undefined ? [] : [command.call];
  const inner = command.kind === 'states.write' ? command.ends : command;
  return inner?.kind === 'journal.record' ? inner.calls : [];
}

const ownId = ({ id }: { readonly id: string }): string[] => [id];
const ownName = ({ name }: { readonly name: string }): string[] => [name];
const partNames = ({ parts }: { readonly parts: readonly { readonly name: string }[] }): string[] =>
  parts.flatMap(ownName);
const agentOfAlarm = (schedule: string): string =>
  (ownerOfSchedule(schedule).split('#')[0] as string).replace(/%2[35]/g, decodeURIComponent);

/** The names under which each command may create something. All other commands need what one of these has created. */
const creations: { readonly [Kind in Guarded['kind']]?: (command: OfKind<Guarded, Kind>) => readonly string[] } = {
  'states.take': ownId,
  'states.keep': ownId,
  'states.save': ({ id, save }) => (save.state === undefined ? [] : [id]),
  'journal.start': ({ id, agent }) => [agent?.[0] ?? id],
  'journal.rerun': ({ as }) => [as],
  'schedules.set': ({ name }) => (isAlarm(name) ? [agentOfAlarm(name)] : []),
  'streams.open': partNames,
  'streams.append': partNames,
  'streams.write': partNames,
  'documents.append': ownName,
  'documents.compact': ownName,
};

/** Only the root has rules. This fences the nodes that do not know them. */
function ofHome(command: { readonly kind: string }, { rows }: GuardContext): Answer | undefined {
  const namesOf = creations[command.kind as Guarded['kind']] as ((given: typeof command) => string[]) | undefined;
  if (namesOf === undefined || rows.first(homeRules, []) === undefined) return undefined;
  const stray = namesOf(command).find((name) => isElsewhere(rows, name));
  return stray === undefined ? undefined : refused('NOT_PERMITTED', { reason: 'other-home', kind: kindAbove(stray) });
}
