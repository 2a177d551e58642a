/**
 * Determines whether this node is alive and ready, and if not, the cause and the remedy.
 *
 * Findings do not flap: a problem must persist before it is reported, and stay away before it is cleared. Numeric
 * checks have separate thresholds for starting and ending. Checks run only after the first call of `health()`.
 */

import type { Overload } from '../../base/load/load-control.ts';
import { duration } from '../../base/reporting/figures.ts';
import { type Finding, fail, type NodeHealth, unready, warn } from '../../base/reporting/finding.ts';
import { causeOf } from '../../base/reporting/halted.ts';
import { type Clock, every } from '../../base/runtime/clock.ts';
import type { Emitter } from '../../base/runtime/emitter.ts';
import type { FailingPart } from '../../base/runtime/fault-boundary.ts';
import type { CoordinationStatus } from '../../protocols/coordination/coordination.ts';
import type { OrderingStatus } from '../../protocols/store/status.ts';
import type { DiskRoom } from '../../storage/disk-room.ts';
import type { MeshEvents } from '../parts.ts';
import { ofAgreement, ofRivals, ofState, ofValidator } from './group.ts';
import { aimedAt, inHome, ofOtherHomes, ofOwnWork } from './homes.ts';
import { ofMargin } from './margin.ts';
import { exceeds, fallsBelow, type Measure } from './measure.ts';
import type { HomeStatus } from './mesh-homes.ts';
import { ofOnlyCopy } from './only-copy.ts';
import { ofSeats } from './seats.ts';
import type { MeshStatus } from './status.ts';
import { wantedDiskBytes } from './storage.ts';

/** The inputs of the health checks. */
export interface HealthFacts {
  readonly state: MeshStatus['state'];
  /** Why the node has stopped by itself. */
  readonly failure?: string | undefined;
  readonly isDrained: boolean;
  readonly isReplaced?: boolean;
  readonly mode: MeshStatus['mode'];
  readonly coordination: CoordinationStatus;
  readonly homes?: readonly HomeStatus[];
  /** True if the options pin the group of validators. No other group then makes this node unready. */
  readonly isPinned?: boolean;
  readonly ofServices?: readonly Finding[];
  readonly channels?: NodeHealth['channels'];
  readonly overload?: Overload | undefined;
  readonly failing: readonly FailingPart[];
  /** Why this node is alone although it expects other nodes. */
  readonly isolation: string | undefined;
  /** Undefined if the node has no data directory, or the disk has not been checked yet. */
  readonly disk: DiskRoom | undefined;
  readonly nameOf: (node: string) => string;
  /** The time on the wall clock. */
  readonly now: number;
}

const lookMs = 1_000;
/** In milliseconds. A guess: longer than a transient problem, and shorter than an operator will wait. */
const beginsAfterMs = 3_000;
const endsAfterMs = 5_000;
/** The checks whose findings are reported at once. */
const neverTransient =
  /^(zone |home )?(stopping|storage|growth|retention|idempotency|documents|damage|disks|writer|runs|messages|bans|identity|deadlocks|failures|retries|backlog|halted|tasks|wakes|channels|losses|equivocation|load|limits|volume|site \w+)$/;
/** The number of recent timers whose median lateness is checked. */
const looks = 5;
/** A disk that misses this many checks has stalled. The feed journal allows a write the same time. */
const stalledLooks = 10;
/** The thresholds at which a finding starts and ends. They are estimates. */
const lateMs: Measure = { begins: 500, ends: 250 };
/** A validator needs tens of megabytes to rewrite its log. */
const littleRoomBytes: Measure = { begins: 64 << 20, ends: 96 << 20 };
const noRoomBytes: Measure = { begins: 1 << 20, ends: 4 << 20 };

/** Yields the current problems. `open` returns a check's existing finding, if any. Pure. */
export function* symptoms(
  facts: HealthFacts,
  latenessMs: number,
  open: (check: string) => Finding | undefined,
): Generator<Finding> {
  const { state, isDrained, mode, coordination, isolation, disk } = facts;
  if (facts.isReplaced === true && state !== 'stopped') {
    yield unready('stopping', 'another node has taken over this mesh through the archive', 'Stop this process.');
    return;
  }
  if (state !== 'running') {
    yield unready(
      'stopping',
      `this node is ${state}`,
      facts.failure ?? 'Send work to other nodes; start it again if it should run.',
    );
    return;
  }
  if (isDrained) {
    const advice = 'Stop it, or start it again to have agents run here.';
    yield unready('stopping', 'this node was drained, and takes no more agents', advice);
  }
  const validated = mode === 'hybrid' ? [coordination.zone] : [coordination, coordination.zone];
  const wantedBytes = validated.reduce((sum, group) => sum + (group ? wantedDiskBytes(group) : 0), 0);
  if (disk !== undefined) yield* ofDisk(disk, wantedBytes, open('disk'));
  if (exceeds(latenessMs, lateMs, open('event loop'))) {
    const advice =
      'A long computation is blocking this process. Move it to a worker thread, or split it into short steps.';
    yield unready('event loop', `this process is too busy: its timers fire ${duration(latenessMs)} late`, advice);
  }
  if (facts.overload !== undefined) yield ofOverload(facts.overload);
  const ofGroups = [...(mode === 'hybrid' ? ofEdgeNode : ofClusterNode)(facts, open)];
  yield* ofGroups;
  yield* facts.ofServices ?? [];
  for (const part of facts.failing) yield ofPart(part);
  if (isolation !== undefined && mode !== 'hybrid') {
    const advice = 'Are those nodes up, and the addresses right? This node tries them again for as long as it runs.';
    // If this node can still decide, it is the working part of the mesh, and the others are the ones cut off.
    const isLost = ofGroups.some(({ check, unready: isUnready }) => isUnready && check.endsWith('agreement'));
    const decides = !isLost && coordination.quorum > 0;
    yield (decides ? warn : unready)('link', isolation, advice);
  }
}

type Open = (check: string) => Finding | undefined;

/** Checks a group without which this node cannot work. */
function* ofNeeded(group: OrderingStatus, { isPinned = false, nameOf }: HealthFacts, open: Open): Generator<Finding> {
  const lost = ofRivals(group, isPinned, nameOf) ?? ofAgreement(group, open('agreement'), nameOf);
  if (lost !== undefined) yield lost;
  yield* ofValidator(group, open('validator'), nameOf);
  yield* ofMargin(group, nameOf);
  yield* ofOnlyCopy(group, nameOf);
  yield* ofSeats(group, nameOf);
}

/** A hybrid node depends only on the validators of its zone. */
function* ofEdgeNode(facts: HealthFacts, open: Open): Generator<Finding> {
  const { coordination, homes = [], now, nameOf } = facts;
  const { zone } = coordination;
  if (zone !== undefined) yield* ofNeeded(zone, facts, open);
  yield* ofState(coordination, now, nameOf);
  for (const finding of zone ? [...ofState(zone, now, nameOf), ...ofOwnWork(homes)] : []) {
    yield { ...finding, check: `zone ${finding.check}`, found: `in this zone, ${finding.found}` };
  }
}

function* ofClusterNode(facts: HealthFacts, open: Open): Generator<Finding> {
  const { coordination, homes = [], now, nameOf } = facts;
  const { zone: own } = coordination;
  const name = homes.find(({ isOwn }) => isOwn)?.name;
  // The root's outage must not take every region out of its load balancer, because their own agents still answer.
  const goesOn = own !== undefined && coordination.rival === undefined && coordination.lacksValidators !== true;
  for (const finding of ofNeeded(coordination, facts, open)) {
    const { check, found, advice = '' } = finding;
    yield goesOn && check === 'agreement' ? fail(check, `in the root, ${found}`, advice) : finding;
  }
  yield* ofState(coordination, now, nameOf);
  if (own !== undefined && name !== undefined) {
    const required = ofNeeded(own, { ...facts, isPinned: false }, (check) => open(`home ${check}`));
    const local = [...required, ...ofState(own, now, nameOf)].map((finding) => aimedAt(name, finding));
    for (const finding of [...local, ...ofOwnWork(homes)]) {
      yield { ...inHome(name, finding), check: `home ${finding.check}` };
    }
  }
  yield* ofOtherHomes(homes);
}

/** The node stays ready: a load balancer that dropped it would overload the others. */
function ofOverload({ waiting, waitMs }: Overload): Finding {
  const found = `this node is overloaded: new calls wait about ${duration(waitMs)} (${waiting} now), and may be refused`;
  return warn('load', found, 'Running work goes on, and the node recovers by itself. If this lasts, add hosts.');
}

function ofPart({ part, failures, error }: FailingPart): Finding {
  const found = `a part of this node fails, ${part}: ${failures === 1 ? 'once' : `${failures} times`}, most recently with: ${error}`;
  const advice =
    'The other parts keep running, and this one tries again. If the problem persists, restart the node, and report what its log says: this is a fault in Quorate.';
  return fail(`part ${part}`, found, advice);
}

function* ofDisk({ freeBytes, problem }: DiskRoom, wantedBytes: number, open: Finding | undefined): Generator<Finding> {
  const found = `${Math.floor(freeBytes / 2 ** 20)} MiB are left where this node keeps its data`;
  const advice = 'Free some disk space. This node then recovers by itself.';
  if (problem !== undefined) {
    yield unready(
      'disk',
      problem,
      'Check the disk. Until this node can write again, new data is lost if the process ends.',
    );
  } else if (fallsBelow(freeBytes, noRoomBytes, open?.unready && open)) yield unready('disk', found, advice);
  else if (fallsBelow(freeBytes, littleRoomBytes, open)) yield warn('disk', found, advice);
  else if (freeBytes < wantedBytes) {
    const lower = 'Free some disk space, or lower coordination.quotaBytes (--quota): a full disk stops this validator.';
    yield warn('disk', `${found}, which is less than the quota still admits`, lower);
  }
}

interface Noted {
  readonly finding: Finding;
  readonly beganAt: number;
  seenAt: number;
  /** Whether the problem has lasted long enough to be reported. */
  readonly isSure: boolean;
}

/** One halted queue must not hide the next from somebody who only listens. */
function isNews(before: Finding, { level, unready: isUnready, halted = [] }: Finding): boolean {
  const known = new Set(before.halted?.map(causeOf));
  return before.level !== level || before.unready !== isUnready || halted.some((one) => !known.has(causeOf(one)));
}

/** Tracks when findings start and end. Pure. `now` is monotonic time, and `wallNow` is wall-clock time. */
export class Findings {
  readonly #noted = new Map<string, Noted>();
  #startedAt: number | undefined;

  open(check: string): Finding | undefined {
    const noted = this.#noted.get(check);
    return noted?.isSure === true ? noted.finding : undefined;
  }

  /** Returns the findings, worst first. Those that began just after the start need no confirmation, to err towards unready. */
  all(now: number): readonly Finding[] {
    const newUntil = (this.#startedAt ?? now) + beginsAfterMs;
    const weight = ({ unready: isUnready, level }: Finding): number => (isUnready ? 2 : level === 'fail' ? 1 : 0);
    const shown = [...this.#noted.values()].filter(({ isSure, beganAt }) => isSure || beganAt < newUntil);
    return shown.map(({ finding }) => finding).sort((a, b) => weight(b) - weight(a));
  }

  /** Records the current problems. Returns the findings that started, changed severity, got a new cause or ended. */
  look(seen: readonly Finding[], now: number, wallNow: number): MeshEvents['health'][] {
    const changes: MeshEvents['health'][] = [];
    this.#startedAt ??= now;
    for (const found of seen) {
      const before = this.#noted.get(found.check);
      const beganAt = before?.beganAt ?? now;
      const finding = { ...found, since: found.since ?? before?.finding.since ?? wallNow };
      const isSure = before?.isSure === true || neverTransient.test(found.check) || now - beganAt >= beginsAfterMs;
      this.#noted.set(found.check, { finding, beganAt, seenAt: now, isSure });
      if (isSure && (before?.isSure !== true || isNews(before.finding, found))) changes.push({ finding, ended: false });
    }
    for (const [check, { finding, seenAt, isSure }] of this.#noted) {
      if (seenAt === now || (isSure && now - seenAt < endsAfterMs)) continue;
      this.#noted.delete(check);
      if (isSure) changes.push({ finding, ended: true });
    }
    return changes;
  }
}

/** The checks that other members cannot observe. A lost quorum is omitted, because every node sees it itself. */
const unseen = ['disk', 'event loop', 'validator', 'home validator'];

/** Announces to other members why this node is not ready. Findings last for seconds, so announcements are rare. */
export function announceUnready(events: Emitter<MeshEvents>, announce: (unready: readonly string[]) => void): void {
  let said: readonly string[] = [];
  events.on('health', ({ finding: { check, unready: isUnready }, ended }) => {
    if (!unseen.includes(check) || said.includes(check) === (isUnready === true && !ended)) return;
    said = said.includes(check) ? said.filter((one) => one !== check) : [...said, check];
    announce(said);
  });
}

export interface HealthWatchParts {
  readonly clock: Clock;
  readonly events: Emitter<MeshEvents>;
  readonly facts: () => Omit<HealthFacts, 'disk' | 'now'>;
  readonly lookAtDisk: (() => Promise<DiskRoom>) | undefined;
  readonly lookAtStorage: () => void;
}

export class HealthWatch {
  readonly #parts: HealthWatchParts;
  readonly #findings = new Findings();
  readonly #late: number[] = [];
  #disk: DiskRoom | undefined;
  /** The number of checks that have been due since the disk last responded. */
  #diskLooksDue = 0;
  #stop: (() => void) | undefined;

  constructor(parts: HealthWatchParts) {
    this.#parts = parts;
  }

  /** Returns the current health. The first call starts periodic checks, which run until `stop`. */
  now(): NodeHealth {
    const { clock, facts } = this.#parts;
    this.#stop ??= this.#start();
    this.#look();
    const findings = this.#findings.all(clock.now());
    const { state, coordination, channels = [] } = facts();
    return {
      alive: state !== 'stopped' && !coordination.needsRestart && !coordination.zone?.needsRestart,
      ready: !findings.some(({ unready: isUnready }) => isUnready),
      findings,
      ...(channels.length > 0 && { channels }),
    };
  }

  /** Resolves with the problems of this moment. It starts no periodic checks, and emits no event. */
  async once(): Promise<Finding[]> {
    const { clock, facts, lookAtDisk } = this.#parts;
    const disk = await lookAtDisk?.();
    return [...symptoms({ ...facts(), disk, now: clock.wallNow() }, 0, () => undefined)];
  }

  stop(): void {
    this.#stop?.();
  }

  #start(): () => void {
    this.#lookAtDisk();
    this.#parts.lookAtStorage();
    return every(this.#parts.clock, lookMs, (late) => {
      this.#late.push(late);
      if (this.#late.length > looks) this.#late.shift();
      this.#look();
      this.#lookAtDisk();
      this.#parts.lookAtStorage();
    });
  }

  #look(): void {
    const { clock, events, facts } = this.#parts;
    const lateness = this.#late.toSorted((a, b) => a - b)[looks >> 1] ?? 0;
    const all = { ...facts(), disk: this.#disk, now: clock.wallNow() };
    const seen = symptoms(all, lateness, (check) => this.#findings.open(check));
    const changes = this.#findings.look([...seen], clock.now(), clock.wallNow());
    for (const change of changes) events.emit('health', change);
  }

  #lookAtDisk(): void {
    const { lookAtDisk } = this.#parts;
    if (lookAtDisk === undefined) return;
    this.#diskLooksDue += 1;
    if (this.#diskLooksDue > stalledLooks)
      this.#disk = { freeBytes: 0, problem: 'the disk of the data directory is not responding' };
    // One at a time: on a disk that hangs, each would block one of the few threads that Node.js has for files and DNS.
    if (this.#diskLooksDue > 1) return;
    void lookAtDisk().then((disk) => {
      this.#diskLooksDue = 0;
      this.#disk = disk;
    });
  }
}
