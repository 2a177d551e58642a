/** Why an open run makes no progress, for its status, health, `doctor` and the dashboard. A `WaitKind` adds its own words. */
import { didYouMean } from '../../../base/checks/known-names.ts';
import { limitedForMs } from '../../../base/errors.ts';
import { withReadableIds } from '../../../base/reporting/run-names.ts';
import { explainThrown, reviveThrown, type Thrown } from '../../../base/thrown.ts';
import { rootName } from '../../homes/names.ts';
import type { Deadlock } from '../deadlocks/graph.ts';
import type { Delay, WaitKind } from '../wait-kind.ts';

export const delay = (kind: Delay['kind'], message: string, more?: Partial<Delay>): Delay => ({
  kind,
  message: withReadableIds(message),
  run: undefined,
  until: undefined,
  needsRepair: false,
  ...more,
});

const broken = { needsRepair: true };
const maxErrorLength = 500;
export const timeOf = (time: unknown): number | undefined =>
  typeof time === 'number' && !Number.isNaN(new Date(time).getTime()) ? Math.ceil(time) : undefined;
const sentence = (text: string): string => (/[.!?]$/.test(text) ? text : `${text}.`);

export const stuck = (message: string): Delay => delay('stuck', message, broken);

export const paused = (): Delay => delay('paused', 'It is paused. Resume it, or cancel it.');

/** A wait without a `kind` is one that a later release has stored. */
export const waiting = (kind: WaitKind | undefined, name: string): Delay =>
  delay(kind?.status.delay ?? 'event', `It waits for the ${kind?.name ?? 'event'} '${name}'.`);

const inCycle = ({ cycle }: Deadlock): string => `These wait for each other in a cycle: ${cycle.join(' → ')}.`;

export function inDeadlock(deadlock: Deadlock): string {
  const cure = deadlock.hasGathering
    ? 'Then let no participant wait for an agent or a lock that is busy waiting for that participant.'
    : 'Then let the code take locks in one order, and wait for no call that needs a lock or an agent that it holds.';
  const runs = [deadlock.run, ...deadlock.stranded].map((id) => `run '${id}'`).join(', ');
  const remedy =
    deadlock.stranded.length === 0
      ? `Cancel one of them, such as ${runs}.`
      : `A barrier goes on waiting for a cancelled participant, so cancel ${runs} and any other that waits there.`;
  return `${inCycle(deadlock)} ${remedy} ${cure}`;
}

export const deadlocked = ({ kind, run, until }: Delay, deadlock: Deadlock): Delay =>
  delay(kind, `A deadlock holds it up. ${inDeadlock(deadlock)}`, { run, until, ...broken });

export const untilDeadline = ({ kind, message: _, ...rest }: Delay, deadlock: Deadlock): Delay =>
  delay(kind, `It goes on only at a deadline. ${inCycle(deadlock)}`, rest);

export const doubted = (lock: string): Delay =>
  delay('lock', `It goes on when it has the lock '${lock}' again, which may have another holder since a restore.`);

export const queuedBehind = (run: string): string => `It is queued behind run '${run}' of the same agent.`;

/** A run that waits for another has the trouble of that one. */
export function behind(kind: Delay['kind'], text: string, run: string, its: Delay | undefined): Delay {
  const message =
    its === undefined ? text : `${text} That run ${its.needsRepair ? 'cannot go on' : 'waits'}: ${its.message}`;
  return delay(kind, message, { run, needsRepair: its?.needsRepair ?? false });
}

export const queued = (run: string, its: Delay | undefined): Delay => behind('queued', queuedBehind(run), run, its);

export const child = (run: string, its: Delay | undefined): Delay =>
  behind('child', `It waits for its child '${run}'.`, run, its);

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
