/**
 * The alert state of one monitor, and how the states of several nodes are merged. Pure.
 *
 * One node, the owner, evaluates the merged measurements and publishes each new state. Every node keeps the latest
 * state that it has seen. A new owner continues from that state, so an incident is not raised twice.
 *
 * Invariants:
 * - States are totally ordered by timestamp, then by the raising node. A node never returns to an earlier state.
 * - An incident's id derives from the end of the previous incident, or from the monitor's random birth. So two owners
 * that raise the same incident independently, for example during a partition, give it the same id.
 * - Listeners receive only changes of level, never the same level twice in a row. If one incident replaces another,
 * they first receive the end of the old one.
 */
import type { NodeId } from '../../../base/identity/node-id.ts';
import type { AlertLevel } from './monitor.ts';
import type { Thresholds } from './monitor-options.ts';

export interface AlertState {
  readonly incident: string;
  readonly level: AlertLevel;
  /** The previous level, as seen by the owner. */
  readonly previous: AlertLevel;
  /** Numbers the level changes within the incident, starting at 1. Wraps around after 65,535. */
  readonly change: number;
  /** Undefined when it ended for lack of measurements. */
  readonly value: number | undefined;
  readonly threshold: number | undefined;
  /** The wall-clock time on the raising node. Always later than that of the previous state. */
  readonly at: number;
  readonly raisedBy: NodeId;
  /** Whether delivery to every agent in `notify` has succeeded or been abandoned. */
  readonly told: boolean;
}

export const changesPerIncident = 0x1_0000;

export function isLater(a: AlertState, b: AlertState | undefined): boolean {
  return b === undefined || a.at > b.at || (a.at === b.at && a.raisedBy > b.raisedBy);
}

export function latestOf(said: ReadonlyMap<NodeId, AlertState>): AlertState | undefined {
  let latest: AlertState | undefined;
  for (const state of said.values()) if (isLater(state, latest)) latest = state;
  return latest;
}

export type Evaluation = Pick<AlertState, 'level' | 'value' | 'threshold'>;

export interface IncidentSource {
  /** The prefix of incident ids: the monitor's id, plus the zone or node for a narrower scope. */
  readonly prefix: string;
  readonly birth: number;
  readonly self: NodeId;
  readonly wallNow: number;
  readonly told: boolean;
}

/** Returns the state that the owner publishes when the level changes. `birth` determines the first incident's id. */
export function nextState(
  current: AlertState | undefined,
  { level, value, threshold }: Evaluation,
  by: IncidentSource,
): AlertState {
  const isOpen = current !== undefined && current.level !== 'ok';
  const incident = isOpen ? current.incident : `${by.prefix}/${Math.floor(current?.at ?? by.birth).toString(36)}`;
  const change = isOpen ? (current.change + 1) % changesPerIncident : 1;
  // Keep timestamps increasing, even if this node's clock is behind.
  const at = Math.max(by.wallNow, (current?.at ?? 0) + 1);
  const { self: raisedBy, told } = by;
  return { incident, level, previous: current?.level ?? 'ok', change, value, threshold, at, raisedBy, told };
}

export interface Adoption {
  readonly state: AlertState | undefined;
  /** The changes to emit, in order. `previous` is the level as seen by this node. */
  readonly changes: readonly AlertState[];
}

/** Returns the later of the current and the received state, and the changes to emit to listeners. */
export function adopt(current: AlertState | undefined, said: AlertState): Adoption {
  if (!isLater(said, current)) {
    const isSame = current !== undefined && said.at === current.at && said.raisedBy === current.raisedBy;
    const learned = isSame && said.told && !current.told && said.incident === current.incident;
    return { state: learned ? { ...current, told: true } : current, changes: [] };
  }
  const previous = current?.level ?? 'ok';
  if (current === undefined || current.incident === said.incident || previous === 'ok') {
    return { state: said, changes: said.level === previous ? [] : [{ ...said, previous }] };
  }
  const change = (current.change + 1) % changesPerIncident;
  const over: AlertState = { ...said, incident: current.incident, level: 'ok', change, previous };
  return { state: said, changes: said.level === 'ok' ? [over] : [over, { ...said, previous: 'ok' }] };
}

const severities: readonly AlertLevel[] = ['ok', 'warning', 'critical'];
export const severity = (level: AlertLevel): number => severities.indexOf(level);

/**
 * Returns the level for a value, with hysteresis. A level starts at its threshold, and ends only when the value is
 * better by a margin. So a value that hovers around a threshold raises one alert. An undefined value yields `ok`.
 */
export function levelAfter(current: AlertLevel, value: number | undefined, thresholds: Thresholds): AlertLevel {
  if (value === undefined) return 'ok';
  const plain = levelOf(value, thresholds, 0);
  if (severity(plain) >= severity(current)) return plain;
  const relaxed = levelOf(value, thresholds, thresholds.hysteresis);
  return severity(relaxed) < severity(current) ? relaxed : current;
}

/** Returns the threshold that a level change crossed, which is that of the more severe level. */
export function crossed(
  level: AlertLevel,
  previous: AlertLevel,
  { warning, critical }: Thresholds,
): number | undefined {
  const worse = severity(level) > severity(previous) ? level : previous;
  return worse === 'critical' ? critical : warning;
}

function levelOf(value: number, { warning, critical, direction }: Thresholds, margin: number): AlertLevel {
  const reaches = (threshold: number | undefined): boolean => {
    if (threshold === undefined) return false;
    const give = Math.abs(threshold) * margin;
    return direction === 'above' ? value >= threshold - give : value <= threshold + give;
  };
  return reaches(critical) ? 'critical' : reaches(warning) ? 'warning' : 'ok';
}
