/**
 * Raises a monitor's alerts while this node is its owner, and otherwise receives them from the owner.
 * `incident.ts` defines and orders the alert states. This file schedules evaluation, publishes, and notifies agents.
 */
import { hash } from 'node:crypto';
import { Alarm } from '../../../base/runtime/alarm.ts';
import type { Value } from '../../../base/value.ts';
import { ownerOf } from '../../sharing/owner.ts';
import { SharedFold } from '../../sharing/shared-fold.ts';
import type { InfrastructureTools } from '../tools.ts';
import type { Aggregate } from './aggregate.ts';
import { AlertCalls } from './alert-calls.ts';
import { type AlertState, adopt, crossed, isLater, latestOf, levelAfter, nextState } from './incident.ts';
import type { Alert, AlertLevel } from './monitor.ts';
import { alertKey, alertValue, parseAlertEntry } from './monitor-entries.ts';
import type { MonitorConfig } from './monitor-options.ts';
import { publishPauseMs, type SharedMeasurements } from './shared-measurements.ts';

/** How long a new owner waits for its predecessor's state before it evaluates, in milliseconds. */
const settleMs = 500;
/** Measurements within this interval are evaluated together. */
const gatherMs = 25;
/** The minimum interval between reads of remote states, in milliseconds. An honest owner publishes no faster. */
const hearEveryMs = 50;

export class Alerting {
  readonly #tools: InfrastructureTools;
  readonly #options: MonitorConfig;
  readonly #measurements: SharedMeasurements;
  readonly #onAlert: (alert: Alert) => void;
  readonly #prefix: string;
  readonly #calls: AlertCalls | undefined;
  readonly #hasThresholds: boolean;
  readonly #pauseMs: number;
  readonly #madeAt: number;
  /** Fires when an evaluation is due. */
  readonly #alarm: Alarm;
  readonly #others: SharedFold<AlertState, AlertState | undefined>;
  #state: AlertState | undefined;
  #ownerSince = Number.POSITIVE_INFINITY;
  #evaluatedAt = Number.NEGATIVE_INFINITY;
  /** Whether there are unevaluated measurements. If so, the alarm is set. */
  #isNew = false;
  #written: AlertState | undefined;
  #calling: AlertState | undefined;
  #stopped = false;

  constructor(
    tools: InfrastructureTools,
    options: MonitorConfig,
    measurements: SharedMeasurements,
    onAlert: (alert: Alert) => void,
  ) {
    this.#tools = tools;
    this.#options = options;
    this.#measurements = measurements;
    this.#onAlert = onAlert;
    const { scope, thresholds, notify } = options;
    const { entries, clock } = tools;
    this.#prefix =
      scope === 'cluster'
        ? options.id
        : `${options.id}@${scope === 'zone' ? entries.zoneOf(entries.self) : entries.self}`;
    this.#hasThresholds = thresholds.warning !== undefined || thresholds.critical !== undefined;
    this.#pauseMs = publishPauseMs(options.windowMs, 1) / 5;
    this.#madeAt = clock.now();
    this.#alarm = new Alarm(clock, (dueAt) => this.#onAlarm(dueAt));
    this.#calls = notify === undefined ? undefined : new AlertCalls({ ...tools, ...notify });
    this.#others = new SharedFold(tools, {
      key: alertKey(options.id),
      scope: this.#hasThresholds ? scope : 'node',
      parse: (value) => parseAlertEntry(value, clock.wallNow()),
      fold: latestOf,
      onChange: () => this.#hear((alert) => this.#onAlert(alert)),
      everyMs: hearEveryMs,
    });
    // Adopt an ongoing incident without emitting an alert.
    this.#hear(() => undefined);
    this.onMembers();
  }

  get level(): AlertLevel {
    return this.#state?.level ?? 'ok';
  }

  get incident(): string | undefined {
    return this.#state === undefined || this.#state.level === 'ok' ? undefined : this.#state.incident;
  }

  onMeasurements(): void {
    if (this.#isNew || !this.#isOwner) return;
    this.#isNew = true;
    this.#arm(this.#tools.clock.now() + gatherMs);
  }

  /** Recomputes the owner after the set of nodes with this monitor has changed. */
  onMembers(): void {
    if (!this.#hasThresholds) return;
    const { entries, clock } = this.#tools;
    const isOwner =
      this.#options.scope === 'node' || ownerOf(this.#prefix, this.#measurements.members()) === entries.self;
    if (!isOwner) {
      this.#ownerSince = Number.POSITIVE_INFINITY;
      this.#alarm.cancel();
      this.#isNew = false;
      this.#withdraw();
    } else if (!this.#isOwner) {
      this.#ownerSince = clock.now();
      this.#arm(this.#settledAt);
    } else this.onMeasurements();
  }

  /** Stops alerting. `forget` also withdraws the entry, for a monitor that is disposed of while the node runs. */
  stop(forget: boolean): void {
    this.#stopped = true;
    this.#others.stop();
    this.#alarm.cancel();
    this.#calls?.stop();
    if (forget && this.#written !== undefined) this.#others.withdraw();
  }

  get #isOwner(): boolean {
    return this.#ownerSince !== Number.POSITIVE_INFINITY;
  }

  get #settledAt(): number {
    // With scope `node` there is no predecessor to wait for.
    return this.#ownerSince + (this.#options.scope === 'node' ? 0 : settleMs);
  }

  #arm(wanted: number): void {
    if (!this.#stopped) this.#alarm.setBy(Math.max(wanted, this.#evaluatedAt + this.#pauseMs, this.#settledAt));
  }

  #onAlarm(dueAt: number): void {
    const now = this.#tools.clock.now();
    // After a process stall another node may have taken over, so wait like a new owner.
    if (now - dueAt > settleMs && this.#isOwner) this.#ownerSince = now;
    this.#evaluate();
  }

  #evaluate(): void {
    const { clock, entries } = this.#tools;
    const now = clock.now();
    if (now < this.#settledAt) {
      this.#arm(this.#settledAt);
      return;
    }
    this.#evaluatedAt = now;
    this.#isNew = false;
    const { thresholds } = this.#options;
    const { aggregate, until } = this.#measurements.current();
    const value = this.#value(aggregate, now);
    const level = levelAfter(this.level, value, thresholds);
    if (level !== this.level) {
      const threshold = crossed(level, this.level, thresholds);
      const source = { prefix: this.#prefix, birth: this.#measurements.birth, self: entries.self };
      const told = this.#calls === undefined;
      const said = nextState(this.#state, { level, value, threshold }, { ...source, wallNow: clock.wallNow(), told });
      this.#take(said, (alert) => this.#onAlert(alert));
    }
    this.#publish();
    const silenceAt =
      this.#options.minSamples === 0 && value === undefined ? this.#madeAt + this.#options.windowMs : Infinity;
    this.#arm(Math.min(until, silenceAt));
  }

  /** Returns the value to evaluate, or undefined if there are too few measurements. */
  #value(aggregate: Aggregate, now: number): number | undefined {
    const { minSamples, aggregation, windowMs } = this.#options;
    if (aggregate.samples < minSamples) return undefined;
    // A lack of measurements is meaningful only after a whole window has passed.
    if (aggregate.samples === 0 && now < this.#madeAt + windowMs) return undefined;
    return aggregate.value(aggregation);
  }

  /** Adopts the latest state of the other nodes. Intermediate states are skipped. */
  #hear(onAlert: (alert: Alert) => void): void {
    const latest = this.#others.value;
    if (latest !== undefined) this.#take(latest, onAlert);
    if (this.#isOwner) this.#arm(this.#tools.clock.now() + gatherMs);
    else this.#withdraw();
  }

  #take(said: AlertState, onAlert: (alert: Alert) => void): void {
    const before = this.#state;
    const { state, changes } = adopt(before, said);
    this.#state = state;
    for (const change of changes) {
      const alert = this.#alertOf(change);
      // If another incident replaces this node's own, no other node will notify the agents that it ended.
      // Check `#written` too, because another node may falsely claim that this node raised an incident.
      const isOwn = before?.raisedBy === this.#tools.entries.self && this.#written?.incident === change.incident;
      if (isOwn && change.incident !== said.incident) {
        this.#calls?.send(alert as unknown as Value, callKey(change), () => undefined);
      }
      onAlert(alert);
    }
  }

  /** Publishes the latest state, whichever node raised it, for later owners. Notifies the agents if still needed. */
  #publish(): void {
    const state = this.#state;
    if (state === undefined || this.#stopped) return;
    if (this.#written !== state && this.#others.tryWrite(alertValue(state))) this.#written = state;
    if (state.told || this.#calls === undefined) return;
    const calling = this.#calling;
    if (calling?.at === state.at && calling.raisedBy === state.raisedBy) return;
    this.#calling = state;
    this.#calls.send(this.#alertOf(state) as unknown as Value, callKey(state), () => this.#onTold(state));
  }

  #onTold({ at, raisedBy }: AlertState): void {
    const state = this.#state;
    if (state === undefined || state.at !== at || state.raisedBy !== raisedBy) return;
    this.#state = { ...state, told: true };
    if (this.#isOwner) this.#publish();
  }

  /** Withdraws a former owner's entry once another node has published the same or a later state. */
  #withdraw(): void {
    const latest = this.#others.value;
    if (this.#written === undefined || latest === undefined || isLater(this.#written, latest)) return;
    this.#written = undefined;
    this.#others.withdraw();
  }

  #alertOf({ incident, level, previous, value, threshold, raisedBy, at }: AlertState): Alert {
    const { id: monitor, metric, aggregation, scope } = this.#options;
    return { monitor, incident, level, previous, value, threshold, metric, aggregation, scope, raisedBy, at };
  }
}

/** Returns the idempotency key of a level change. It is the same for every owner. */
function callKey({ incident, change }: AlertState): string {
  return `alert/${hash('sha256', incident, 'hex').slice(0, 32)}/${change}`;
}
