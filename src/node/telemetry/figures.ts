/**
 * The metrics that a node exports: one table for OpenTelemetry, Prometheus and docs/reference/metrics.md.
 * Names follow the OpenTelemetry semantic conventions where one exists, and otherwise begin with `quorate`.
 */

import type { CrewReadings } from '../../base/links/crew-report.ts';
import { type Reporting, troubles, troublesOf } from '../../base/links/site-report.ts';
import type { ChannelStatus } from '../../base/reporting/channel-status.ts';
import type { NodeHealth } from '../../base/reporting/finding.ts';
import { linkStates } from '../../base/reporting/link-counts.ts';
import type { Facts, Telemetry } from '../../base/reporting/telemetry.ts';
import type { StorageUsage } from '../../protocols/store/quota/usage.ts';
import type { ArchiveHealth } from '../../protocols/store/status.ts';
import type { HomeStatus } from '../health/mesh-homes.ts';
import type { MeshStatus } from '../health/status.ts';

export interface Figure {
  readonly name: string;
  /** `histogram`: recorded when an operation ends. `counter`: only increases. `gauge`: a current value. */
  readonly kind: 'histogram' | 'counter' | 'gauge';
  /** A UCUM unit: `s`, `By`, or a word in braces. Never `1`, for which Prometheus appends `_ratio` to a gauge's name. */
  readonly unit: 's' | 'By' | `{${string}}`;
  readonly description: string;
  /** Reads a counter or gauge from the results of `status()` and `health()`. */
  readonly read?: (now: Now) => Iterable<Reading>;
  /** Set if 0 is the true value of a series that has ended. Any other gauge is then no longer observed. */
  readonly endsAtZero?: true;
}

export interface Now extends MeshStatus {
  readonly health: NodeHealth;
  readonly homes: readonly HomeStatus[];
  readonly sites?: readonly Reporting[] | undefined;
  readonly runs?: RunReadings | undefined;
  readonly crew?: CrewReadings | undefined;
}

export type RunReadings = Readonly<
  Record<'ended' | 'open' | 'waiting' | 'queued' | 'retrying' | 'backlogs', readonly Reading[]>
>;

/** A node's telemetry sink. It uses no OpenTelemetry types, because users may not have them installed. */
export interface NodeTelemetry extends Telemetry {
  /** A `Meter` for metrics that are not in the table. */
  readonly meter: object | undefined;
  /** Records a duration that has no span. */
  record(metric: string, ms: number, labels?: Facts): void;
  /** Calls `look` whenever metrics are collected. Returns a function that unsubscribes. */
  observe(look: () => Now): () => void;
}

export type Reading = readonly [value: number, labels?: Facts];

const histogram = (name: string, description: string): Figure => ({ name, kind: 'histogram', unit: 's', description });

const read =
  (kind: 'counter' | 'gauge') =>
  (
    name: string,
    unit: Figure['unit'],
    description: string,
    from: (now: Now) => Iterable<Reading> | number | undefined,
  ): Figure => ({
    name,
    kind,
    unit,
    description,
    read: (now) => {
      const found = from(now);
      if (found === undefined) return [];
      return typeof found === 'number' ? [[found]] : found;
    },
  });
const gauge = read('gauge');
const counter = read('counter');
const endingAtZero = (figure: Figure): Figure => ({ ...figure, endsAtZero: true });

const sum = <Item>(items: readonly Item[], of: (item: Item) => number): number =>
  items.reduce((total, item) => total + of(item), 0);

/** Counts how often each of a fixed list of values was found. */
const tally = (found: readonly string[] | undefined, label: string, values: readonly string[]): Reading[] | undefined =>
  found && values.map((value) => [found.filter((one) => one === value).length, { [label]: value }]);

/** Returns the storage of the mesh, and that of this node's zone or home, each with its label. */
const storagesOf = ({ coordination }: Now): (readonly [StorageUsage, Facts])[] =>
  Object.entries({ cluster: coordination.storage, zone: coordination.zone?.storage }).flatMap(([scope, usage]) =>
    usage === undefined ? [] : [[usage, { 'quorate.scope': scope }] as const],
  );
const ofStorage = (now: Now, of: (usage: StorageUsage) => number): Reading[] =>
  storagesOf(now).map(([usage, scope]) => [of(usage), scope]);
const ofArchive = ({ coordination }: Now, of: (archive: ArchiveHealth) => number | undefined): Reading[] =>
  Object.entries({ cluster: coordination.archive, zone: coordination.zone?.archive }).flatMap(([scope, archive]) => {
    const value = archive && of(archive);
    return value === undefined ? [] : [[value, { 'quorate.scope': scope }] as const];
  });

/** A label's value must not be empty, and no home has a name in brackets. */
const labelOf = (home: string | undefined): string => (home === undefined ? '(unknown)' : home || '(root)');
const endsOf = ({ from, to }: ChannelStatus): Facts => ({ 'quorate.home': labelOf(from), 'quorate.to': labelOf(to) });
const ofChannels = (name: string, unit: Figure['unit'], description: string, of: (one: ChannelStatus) => number) =>
  endingAtZero(
    gauge(name, unit, description, ({ health }) => health.channels?.map((one): Reading => [of(one), endsOf(one)])),
  );

/**
 * A node reports these metrics to your OpenTelemetry SDK, or serves them to Prometheus with
 * `quorate up --metrics 9464`. For the setup and the first alerts, see docs/operations/monitoring.md.
 *
 * Prometheus gets the same names from `/metrics` and over OTLP, but the SDK's own `PrometheusExporter` leaves out the
 * unit. `/metrics` also has the CPU time and memory of the process (`process_…`), and libp2p's metrics (`libp2p_…`).
 *
 * Counters and gauges have the label `quorate.node`, which names the node that measured them. Durations have the labels
 * of OpenTelemetry's conventions: `rpc.method`, `messaging.destination.name`, and `error.type` after a failure.
 *
 * The metrics of runs have `quorate.kind` for an agent's runs, and `quorate.workflow` for others. Those of ended runs
 * add `quorate.action`. Every validator of a `quorate.home` reports its runs and queues, so take their maximum.
 *
 * A gauge can lose its value, for example when a peer disconnects or the node stops. `/metrics` then leaves the series
 * out. The OpenTelemetry SDK repeats the last value instead, unless its reader uses delta temporality for gauges.
 * `quorate.ready` and `quorate.findings` drop to 0 there, so they are safe to alert on. If edge sites are often
 * offline, leave the check `offline` out of that alert.
 */
export const figures: readonly Figure[] = [
  // Durations
  histogram('rpc.client.call.duration', 'Duration of calls to agents as seen by the caller, including retries'),
  histogram('rpc.server.call.duration', 'How long the agents of this node took to handle calls'),
  histogram(
    'quorate.command.duration',
    'How long the validators took to answer commands: locks, votes, tasks and the like',
  ),
  histogram('messaging.process.duration', 'How long workers of this node took to process tasks, by queue'),
  histogram('quorate.step.duration', 'How long each attempt of a workflow step took on this node'),

  // Runs
  counter(
    'quorate.runs.ended',
    '{run}',
    'Runs that this node has ended, by `quorate.outcome` (done, failed or cancelled), `error.type` and `quorate.release`',
    ({ runs }) => runs?.ended,
  ),
  histogram('quorate.run.wait', 'How long those runs had waited for their turn'),
  histogram('quorate.run.duration', 'How long they took from then on, including sleeps and retries'),
  endingAtZero(gauge('quorate.runs.open', '{run}', 'Runs that have not ended', ({ runs }) => runs?.open)),
  endingAtZero(
    gauge(
      'quorate.runs.waiting',
      '{run}',
      'Runs that are paused, or wait for a node or for their agent',
      ({ runs }) => runs?.waiting,
    ),
  ),
  endingAtZero(
    gauge('quorate.runs.queued', '{run}', 'Runs of this node that wait for a slot', ({ runs }) => runs?.queued),
  ),
  endingAtZero(
    gauge('quorate.runs.retrying', '{run}', 'Runs of this node that retry a step', ({ runs }) => runs?.retrying),
  ),
  endingAtZero(
    gauge(
      'quorate.queue.backlog',
      '{task}',
      'Ready tasks of each `quorate.queue`, for the 1,000 longest',
      ({ runs }) => runs?.backlogs,
    ),
  ),
  endingAtZero(
    gauge(
      'quorate.halted.age',
      's',
      'Age of the oldest work that should be moving and is not, by `quorate.sort` and `quorate.name`',
      ({ health }) =>
        health.findings
          .flatMap(({ halted = [] }) => halted)
          .map(({ sort, name, ageMs }): Reading => [ageMs / 1_000, { 'quorate.sort': sort, 'quorate.name': name }]),
    ),
  ),

  // Health and network
  endingAtZero(
    gauge('quorate.ready', '{node}', '1 while this node is ready for work, else 0', ({ health }) =>
      Number(health.ready),
    ),
  ),
  endingAtZero(
    gauge(
      'quorate.findings',
      '{finding}',
      'Health problems of this node; `quorate doctor` gives details',
      ({ health }) =>
        health.findings.map(({ check, level }): Reading => [1, { 'quorate.check': check, 'quorate.level': level }]),
    ),
  ),
  gauge('quorate.members', '{node}', 'Nodes of the mesh by state, as this one sees them', ({ members }) =>
    Object.entries(members).map(([state, count]): Reading => [count, { 'quorate.state': state }]),
  ),
  gauge('quorate.connections', '{connection}', 'Nodes that this one is connected with', ({ peers }) => peers.length),
  gauge('quorate.round_trip', 's', 'Round-trip time to each connected node', ({ peers }) =>
    peers.flatMap(({ id, name, rttMs }): Reading[] =>
      rttMs === undefined ? [] : [[rttMs / 1_000, { 'quorate.peer': name ?? id }]],
    ),
  ),
  counter('quorate.network.io', 'By', 'Bytes sent to other nodes and received from them', ({ traffic }) => [
    [traffic.bytesSent, { 'network.io.direction': 'transmit' }],
    [traffic.bytesReceived, { 'network.io.direction': 'receive' }],
  ]),
  counter('quorate.refusals', '{refusal}', 'Input from other nodes that this node refused, by reason', ({ refused }) =>
    Object.entries(refused).map(([reason, count]): Reading => [count, { 'quorate.reason': reason }]),
  ),
  gauge('quorate.event_loop.lag', 's', 'How late timers of this process fire', ({ lag }) => lag.eventLoopMs / 1_000),
  gauge('quorate.feeds.behind', '{node}', 'Connected nodes that are out of sync with this node', ({ lag }) => {
    return lag.feedsBehind;
  }),

  // Agents and calls
  gauge('quorate.agents', '{agent}', 'Agents that run on this node', ({ agents }) => agents.here),
  gauge('quorate.mesh.agents', '{agent}', 'Agents of all nodes that this one knows', ({ agents }) => agents.total),
  gauge('quorate.calls.pending', '{call}', 'Calls to other nodes without an answer yet', ({ calls }) => calls.pending),
  gauge('quorate.calls.running', '{call}', 'Calls that agents of this node work on', ({ calls }) =>
    sum(calls.mailboxes, ({ running }) => running),
  ),
  gauge('quorate.calls.queued', '{call}', 'Calls that wait for agents of this node', ({ calls }) =>
    sum(calls.mailboxes, ({ queued }) => queued),
  ),
  counter('quorate.calls.retried', '{call}', 'Calls of this node that were tried again', ({ calls }) => calls.retried),
  counter('quorate.calls.refused', '{call}', 'Calls that this node refused before an agent saw them', ({ calls }) => {
    return calls.refused;
  }),

  // Validators
  gauge('quorate.validators', '{node}', 'Validators of the mesh', ({ coordination }) => {
    return coordination.validators.length;
  }),
  gauge('quorate.validators.present', '{node}', 'Validators that are reachable', ({ coordination }) => {
    return coordination.present.length;
  }),
  gauge(
    'quorate.validators.spare',
    '{node}',
    'How many more validators may fail; below 0, nothing is decided',
    (status) => {
      const { present, quorum } = status.coordination;
      return quorum === 0 ? undefined : present.length - quorum;
    },
  ),
  gauge('quorate.commands.pending', '{command}', 'Commands of this node that the validators have not answered', (s) => {
    return s.coordination.pending;
  }),
  counter('quorate.validator.batches', '{batch}', 'Batches of commands that this validator has run', (status) => {
    return status.coordination.replica?.executed;
  }),
  counter('quorate.validator.view_changes', '{change}', 'How often the validators changed their primary', (status) => {
    return status.coordination.replica?.view;
  }),
  gauge('quorate.validator.log', 'By', 'Size of the validator log on this node', ({ coordination }) => {
    return coordination.replica?.logBytes;
  }),
  gauge(
    'quorate.validator.sync',
    's',
    'Median time of the recent writes to the validator log on this node; with two logs, that of the slower',
    ({ coordination }) => {
      const times = [coordination, coordination.zone].flatMap((group) => group?.syncMs ?? []);
      return times.length === 0 ? undefined : Math.max(...times) / 1_000;
    },
  ),

  // Homes
  gauge(
    'quorate.homes',
    '{home}',
    'Homes other than the root by state, as this node sees them',
    ({ homes: [, ...all] }) =>
      (all.length === 0 ? [] : (['up', 'noQuorum', 'absent'] as const)).map(
        (state): Reading => [all.filter((home) => home.state === state).length, { 'quorate.state': state }],
      ),
  ),
  gauge(
    'quorate.home.validators.spare',
    '{node}',
    "How many more validators of this node's home may fail; below 0, its agents do not answer",
    ({ homes: [, ...all] }) =>
      all
        .filter(({ isOwn, quorum }) => isOwn && quorum > 0)
        .map(({ name, present, quorum }): Reading => [present.length - quorum, { 'quorate.home': name }]),
  ),
  gauge('quorate.sites', '{site}', "A hub's sites by the state of their links", ({ sites }) =>
    tally(
      sites?.map(({ state }) => state),
      'quorate.state',
      linkStates,
    ),
  ),
  gauge(
    'quorate.sites.troubled',
    '{site}',
    "A hub's sites by the `quorate.trouble` in their last reports; `unknown` counts those that do not report",
    ({ sites }) => tally(sites?.flatMap(troublesOf), 'quorate.trouble', troubles),
  ),
  gauge(
    'quorate.neighbours',
    '{site}',
    "The other sites of this device's crew, by whether it reaches them",
    ({ crew }) => tally(crew?.neighbours, 'quorate.state', ['online', 'offline']),
  ),
  gauge(
    'quorate.carried',
    'By',
    'Size of the sealed messages that this hub or site stores for its crews',
    ({ crew }) => crew?.carriedBytes,
  ),
  ofChannels(
    'quorate.channel.backlog',
    '{message}',
    'Messages that wait for another home, as a validator of their sender sees them',
    ({ backlog }) => backlog,
  ),
  ofChannels(
    'quorate.channel.age',
    's',
    'Age of the oldest message that waits for another home',
    ({ ageMs }) => ageMs / 1_000,
  ),
  ofChannels(
    'quorate.channel.losses',
    '{message}',
    'Messages to another home that were lost or forgotten, until an operator acknowledges that',
    ({ losses }) => sum(losses, ({ count }) => count),
  ),
  counter(
    'quorate.channel.dropped',
    '{message}',
    'Messages that have expired or were replaced, as their senders asked',
    ({ health }) =>
      health.channels?.flatMap((one) =>
        Object.entries(one.dropped ?? {}).map(
          ([reason, count]): Reading => [count, { ...endsOf(one), 'quorate.reason': reason }],
        ),
      ),
  ),

  // Storage and archive
  gauge('quorate.storage.used', 'By', 'What the validators store; new work is refused from 90 % of the quota', (now) =>
    ofStorage(now, ({ usedBytes }) => usedBytes),
  ),
  gauge('quorate.storage.quota', 'By', 'How much the mesh may store', (now) =>
    ofStorage(now, ({ quotaBytes }) => quotaBytes),
  ),
  gauge('quorate.storage.days_left', '{day}', 'Days until the storage is full; absent without steady growth', (now) =>
    storagesOf(now).flatMap(([{ fullInDays }, scope]): Reading[] =>
      fullInDays === undefined ? [] : [[fullInDays, scope]],
    ),
  ),
  gauge('quorate.storage.level', '{level}', 'State of the storage. 0: ok, 1: nearly full, 2: full', (now) =>
    ofStorage(now, ({ level }) => ['ok', 'warning', 'full'].indexOf(level)),
  ),
  gauge(
    'quorate.storage.largest',
    'By',
    'What the ten largest queues, workflows, maps and kinds of agents use',
    (now) =>
      storagesOf(now).flatMap(([{ largest }, scope]) =>
        largest.map(
          ({ kind, name, bytes }): Reading => [bytes, { ...scope, 'quorate.kind': kind, 'quorate.name': name }],
        ),
      ),
  ),
  counter(
    'quorate.storage.forgotten',
    '{item}',
    'Ended tasks, runs and votes that were forgotten early to make room',
    (now) => ofStorage(now, ({ forgotten }) => forgotten),
  ),
  gauge('quorate.archive.lag', 's', 'Age of the oldest change that the archive lacks, as a validator sees it', (now) =>
    ofArchive(now, ({ lagMs }) => lagMs && lagMs / 1_000),
  ),
  gauge('quorate.archive.validators', '{node}', 'Validators that have an archive and can use it', (now) =>
    ofArchive(now, ({ validators }) => validators.filter(({ location, failure }) => location && !failure).length),
  ),

  // Variables, breakers, rate limits and monitors
  gauge('quorate.variable.contributions', '{node}', 'Nodes that contribute to each variable', ({ variables }) =>
    variables.map(({ name, contributions }): Reading => [contributions, { 'quorate.variable': name }]),
  ),
  gauge('quorate.breaker.agents', '{agent}', 'Agents by the state of each circuit breaker', ({ infrastructure }) =>
    infrastructure.breakers.flatMap(({ id, agents }) =>
      (['closed', 'open', 'halfOpen'] as const).map((state): Reading => {
        const count = agents.filter((agent) => agent.state === state).length;
        return [count, { 'quorate.breaker': id, 'quorate.state': state }];
      }),
    ),
  ),
  counter('quorate.limit.admitted', '{call}', 'Calls of this node that a rate limit let pass', ({ infrastructure }) =>
    infrastructure.limiters.map(({ id, admitted }): Reading => [admitted, { 'quorate.limit': id }]),
  ),
  counter('quorate.limit.refused', '{call}', 'Calls of this node that a rate limit refused', ({ infrastructure }) =>
    infrastructure.limiters.map(({ id, refused }): Reading => [refused, { 'quorate.limit': id }]),
  ),
  gauge('quorate.monitor.value', '{value}', 'The value of each monitor, in its own unit', ({ infrastructure }) =>
    infrastructure.monitors.flatMap(({ id, value }): Reading[] =>
      value === undefined ? [] : [[value, { 'quorate.monitor': id }]],
    ),
  ),
  gauge(
    'quorate.monitor.level',
    '{level}',
    'State of each monitor. 0: ok, 1: warning, 2: critical',
    ({ infrastructure }) =>
      infrastructure.monitors.map(
        ({ id, level }): Reading => [['ok', 'warning', 'critical'].indexOf(level), { 'quorate.monitor': id }],
      ),
  ),
];
