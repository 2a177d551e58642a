/** Why an open run makes no progress. Its status, health, `doctor` and the dashboard all take their words from here. */
import { agentBehind } from '../../../base/access/owned-ids.ts';
import { didYouMean } from '../../../base/checks/known-names.ts';
import { limitedForMs } from '../../../base/errors.ts';
import { withReadableIds } from '../../../base/reporting/run-names.ts';
import { explainThrown, reviveThrown, type Thrown } from '../../../base/thrown.ts';
import type { RoundSummaryView } from '../../../features/rounds/validator/replies.ts';
import { rootName } from '../../homes/names.ts';
import { type Deadlock, nameOfRun, type Stored } from '../deadlocks/graph.ts';
import type { RunDelay } from '../workflows.ts';
import type { Absentees } from './absentees.ts';

export type Delay = RunDelay & { readonly message: string };

const delay = (kind: Delay['kind'], message: string, more?: Partial<Delay>): Delay => ({
  kind,
  message: withReadableIds(message),
  run: undefined,
  until: undefined,
  needsRepair: false,
  ...more,
});

const broken = { needsRepair: true };
const maxErrorLength = 500;
const timeOf = (time: unknown): number | undefined =>
  typeof time === 'number' && !Number.isNaN(new Date(time).getTime()) ? Math.ceil(time) : undefined;
const sentence = (text: string): string => (/[.!?]$/.test(text) ? text : `${text}.`);

export const stuck = (message: string): Delay => delay('stuck', message, broken);

export const paused = (): Delay => delay('paused', 'It is paused. Resume it, or cancel it.');

const waitKinds = ['approval', 'lock', 'vote', 'auction', 'barrier', 'round'] as const;

/** `label` is the kind of a wait, a space and its name. */
export function asking(label: string): Delay {
  const kind = waitKinds.find((one) => label.startsWith(`${one} `)) ?? 'event';
  return delay(kind, `It waits for the ${kind} '${label.slice(kind.length + 1)}'.`);
}

const whyAbsent = { deleted: 'deleted', unknown: 'no known agent has this id' };

export function atBarrier(label: string, { first, count }: Absentees): Delay {
  const names = first.map(({ id, why }) => (why === undefined ? id : `${id} (${whyAbsent[why]})`));
  if (count > first.length) names.push(`${count - first.length} more`);
  return delay('barrier', `${asking(label).message} Missing: ${names.join(', ')}.`);
}

const maxNamed = 3;

/** `inWay` are the runs that hold the lock, or that must get their permits first. */
export function locked(label: string, inWay: readonly Stored[]): Delay {
  const [first] = inWay;
  if (first === undefined) return asking(label);
  const names = inWay.slice(0, maxNamed).map(({ id, agent }) => agent ?? agentBehind(id) ?? `run '${id}'`);
  const more = inWay.length > maxNamed ? ' and others' : '';
  return delay('lock', `${asking(label).message} Ahead of it: ${names.join(', ')}${more}.`, { run: first.id });
}

export const inDeadlock = ({ cycle, run }: Deadlock): string =>
  `These wait for each other in a cycle: ${cycle.join(' → ')}. Cancel one of them, such as run '${run}'. Then let the code take locks in one order, and wait for no call that needs a lock or an agent that it holds.`;

export const deadlocked = ({ kind, run }: Delay, deadlock: Deadlock): Delay =>
  delay(kind, `A deadlock holds it up. ${inDeadlock(deadlock)}`, { run, ...broken });

export const doubted = (lock: string): Delay =>
  delay('lock', `It goes on when it has the lock '${lock}' again, which may have another holder since a restore.`);

export const queuedBehind = (run: string): string => `It is queued behind run '${run}' of the same agent.`;

/** A run that waits for another has the trouble of that one. */
function behind(kind: Delay['kind'], text: string, run: string, its: Delay | undefined): Delay {
  const message =
    its === undefined ? text : `${text} That run ${its.needsRepair ? 'cannot go on' : 'waits'}: ${its.message}`;
  return delay(kind, message, { run, needsRepair: its?.needsRepair ?? false });
}

export const queued = (run: string, its: Delay | undefined): Delay => behind('queued', queuedBehind(run), run, its);

export const child = (run: string, its: Delay | undefined): Delay =>
  behind('child', `It waits for its child '${run}'.`, run, its);

const waitsForCall = (run: string): string => `It waits for its call of ${nameOfRun(run)}.`;

export const calling = (run: string, its: Delay | undefined): Delay => behind('call', waitsForCall(run), run, its);

export const callOnItsWay = (run: string): Delay =>
  delay('call', `${waitsForCall(run)} That has not arrived yet.`, { run });

export const calleeAway = (run: string): Delay =>
  delay('call', `${waitsForCall(run)} The home of that agent does not answer. The call goes on when it is back.`, {
    run,
  });

/** A participant for whom a round waits. An agent has the `run` of its answer, and that may have a delay. */
export interface Missing {
  readonly name: string;
  readonly run?: string | undefined;
  readonly its?: Delay | undefined;
}

/** `first` are the first of the missing participants. The delay tells the gravest trouble among them. */
export function inRound(
  { name, participants, responded, deadlineAt }: RoundSummaryView,
  first: readonly Missing[],
): Delay {
  const count = participants - responded;
  const names = first.map((one) => one.name).join(', ');
  const more = count > first.length ? ` and ${count - first.length} more` : '';
  const text = `Its round '${name}' waits for ${count} of ${participants}: ${names}${more}.`;
  const until = timeOf(deadlineAt);
  const held = first.find(({ its }) => its?.needsRepair) ?? first.find(({ its }) => its !== undefined);
  if (held?.its === undefined) return delay('round', text, { until });
  const { needsRepair, message } = held.its;
  const why = `The answer of ${held.name} ${needsRepair ? 'cannot go on' : 'waits'}: ${message}`;
  return delay('round', `${text} ${why}`, { until, run: held.run, needsRepair });
}

export const afterRound = (name: string): Delay =>
  delay('round', `Its round '${name}' has ended. The answers are being fetched, and checked by its schema.`);

export const participantAway = (): Delay => delay('home', 'Its home does not answer. It goes on when that is back.');

/** Any member may have written `until`, and the journals of 0.2.0 have none. */
export function sleeping(until: unknown): Delay {
  const time = timeOf(until);
  return delay('sleep', `It sleeps${time === undefined ? '' : ` until ${new Date(time).toISOString()}`}.`, {
    until: time,
  });
}

/** The `reason` with which a step says that it waits for an agent of another home, or for its host. */
export const heldUp = 'held-up';

export function retrying({ name, tries, at }: { name: string; tries: number; at: number }, error: Thrown): Delay {
  if (error.data?.['reason'] === heldUp)
    return delay(
      error.data['hosts'] === 0 && !('home' in error.data) ? 'host' : 'home',
      `Its step '${name}' waits: ${sentence(error.message.slice(0, maxErrorLength).toWellFormed())}`,
    );
  const why = sentence(explainThrown(error).slice(0, maxErrorLength).toWellFormed());
  const limitedMs = limitedForMs(reviveThrown(error));
  if (limitedMs === undefined)
    return delay('retry', `Its step '${name}' is tried again after attempt ${tries}: ${why}`);
  return delay('limit', `A limit holds its step '${name}' back: ${why}`, { until: timeOf(at + limitedMs) });
}

export const heldBack = (until: number): Delay =>
  delay('limit', 'A rate limit, a budget or a breaker of its agent holds this message back.', { until: timeOf(until) });

export const cannotWake = (why: string): Delay => delay('agent', sentence(`Its agent cannot wake: ${why}`), broken);

export const waking = (whyOthersFail: string | undefined): Delay =>
  delay(
    'agent',
    sentence(`Its agent has not woken yet${whyOthersFail ? `, and others of its kind cannot: ${whyOthersFail}` : ''}`),
  );

export function kindUnhosted(kind: string): Delay {
  return delay(
    'host',
    `No live node hosts the kind '${kind}'. Start a process that defines it, or cancel the run.`,
    broken,
  );
}

/** `names` are the workflows that live nodes define, and `ranges` the versions of this one. */
export function unserved(
  { workflow, version }: { readonly workflow: string; readonly version?: number | undefined },
  names: readonly string[],
  ranges: readonly (readonly [since: number, latest: number])[],
  home = rootName,
): Delay {
  const node = home === rootName ? 'node' : `node of the home '${home}'`;
  if (!names.includes(workflow)) {
    const text = `No live ${node} defines workflow '${workflow}'${didYouMean(workflow, names)}. Start a process that defines it, or cancel the run.`;
    return delay('host', text, broken);
  }
  if (version !== undefined && !ranges.some(([since, latest]) => since <= version && version <= latest)) {
    const others = ranges.map(([since, latest]) => (since === latest ? since : `${since} to ${latest}`)).join(', ');
    const text = `No live ${node} defines version ${version} of workflow '${workflow}'${others ? `, only ${others}` : ''}. Define that version, or let a later one continue its runs with 'since'.`;
    return delay('host', text, broken);
  }
  return delay('host', `No ${node} that defines workflow '${workflow}' has taken the run yet.`, broken);
}
