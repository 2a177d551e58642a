/** The breaker of one agent: drives `NodeBreaker` and `ScopeBreaker`, publishes the report, and emits changes. */

import type { NodeId } from '../../../base/identity/node-id.ts';
import { Alarm } from '../../../base/runtime/alarm.ts';
import type { AgentId } from '../../../base/value.ts';
import { type EntryKey, entryKeys, keyPart } from '../../sharing/entry-keys.ts';
import { SharedFold } from '../../sharing/shared-fold.ts';
import type { InfrastructureTools } from '../tools.ts';
import type { AgentBreakerStatus, BreakerChange, BreakerState, CallVerdict } from './breaker.ts';
import { CallWindow } from './call-window.ts';
import { NodeBreaker } from './node-breaker.ts';
import type { BreakerConfig } from './options.ts';
import type { Probe } from './probes.ts';
import { encodeReport, parseReport, type Report, silentReport } from './report.ts';
import { countOf, ScopeBreaker } from './scope-breaker.ts';
import { noVote, type Vote, voteCap, voteOf } from './tally.ts';

/**
 * An admitted call. `probe` is set if the call is a probe for the scope or for this node only.
 * `epoch` increases with each closing, so that calls admitted before a closing are not counted after it.
 */
export type Passage = { readonly probe: Probe | 'node' | undefined; readonly epoch: number };

export interface AgentBreakerHost {
  readonly tools: InfrastructureTools;
  readonly options: BreakerConfig;
  onChange(change: BreakerChange): void;
}

export class AgentBreaker {
  readonly agent: AgentId;
  readonly #host: AgentBreakerHost;
  readonly #window: CallWindow;
  readonly #node: NodeBreaker;
  readonly #scope: ScopeBreaker;
  readonly #alarm: Alarm;
  readonly #reports: SharedFold<Report, ReadonlyMap<NodeId, Report>>;
  #state: BreakerState = 'closed';
  #reason: string | undefined;
  #nodeReason = '';
  #epoch = 0;
  #published: Report | undefined;
  #generation = 0;
  #stopped = false;

  constructor(host: AgentBreakerHost, agent: AgentId) {
    const { options, tools } = host;
    this.agent = agent;
    this.#host = host;
    this.#window = new CallWindow(options.windowMs);
    this.#node = new NodeBreaker(options);
    const name = JSON.stringify([options.id, agent]);
    const { entries, liars, clock, rng } = tools;
    const nameOf = (node: NodeId): string => entries.nameOf(node);
    this.#alarm = new Alarm(clock, () => this.#refresh());
    this.#scope = new ScopeBreaker(entries.self, { ...options, name, liars, nameOf }, rng.below(2 ** 32));
    this.#reports = new SharedFold(tools, {
      key: breakerKey(options.id, agent),
      scope: options.scope,
      parse: parseReport,
      silent: silentReport,
      fold: (said) => said,
      onChange: () => this.#onReports(),
    });
    this.#onReports();
  }

  /** Whether the breaker has no counts and no published report, so that it can be dropped and recreated. */
  get isIdle(): boolean {
    const now = this.#host.tools.clock.now();
    const counts = this.#window.failures(now) + this.#window.successes(now);
    return this.#state === 'closed' && counts === 0 && this.#published === undefined;
  }

  state(): BreakerState {
    this.#refresh();
    return this.#state;
  }

  /** Admits a call, or returns undefined to reject it. Costs almost nothing while the breaker is closed. */
  pass(deadlineAt: number): Passage | undefined {
    const { clock } = this.#host.tools;
    if (this.#state !== 'closed' && this.#alarm.at <= clock.now()) this.#refresh();
    if (this.#state === 'closed') return { probe: undefined, epoch: this.#epoch };
    const now = clock.now();
    const wall = clock.wallNow();
    let probe: Passage['probe'];
    if (this.#scope.state(wall) === 'closed') probe = this.#node.takeProbe(now) ? 'node' : undefined;
    else probe = this.#scope.takeProbe(wall, wall + Math.max(0, deadlineAt - now));
    if (this.#host.options.scope !== 'node') this.#publish(wall);
    return probe === undefined ? undefined : { probe, epoch: this.#epoch };
  }

  retryAfterMs(): number {
    const { clock } = this.#host.tools;
    const wall = clock.wallNow();
    const isScope = this.#scope.state(wall) !== 'closed';
    return Math.ceil(isScope ? this.#scope.retryAfterMs(wall) : this.#node.retryAfterMs(clock.now()));
  }

  get reason(): string | undefined {
    return this.#reason;
  }

  ended({ probe, epoch }: Passage, verdict: CallVerdict): void {
    if (this.#stopped) return;
    const { clock } = this.#host.tools;
    const now = clock.now();
    if (probe === 'node') this.#nodeProbeEnded(epoch, verdict, now);
    else if (probe !== undefined) {
      this.#scope.endProbe(probe, verdict, clock.wallNow());
      this.#refresh();
    } else if (verdict !== 'ignore' && epoch === this.#epoch && this.#state === 'closed') this.#count(verdict, now);
  }

  reset(): void {
    this.#scope.close(this.#host.tools.clock.wallNow());
    this.#node.close();
    this.#refresh();
  }

  trip(ms: number): void {
    this.#scope.trip(this.#host.tools.clock.wallNow() + ms);
    this.#refresh();
  }

  status(): AgentBreakerStatus {
    this.#refresh();
    const now = this.#host.tools.clock.now();
    const { failures, successes, reporters } = this.#scope.counted();
    const { options, tools } = this.#host;
    const tripsMissing = options.scope === 'node' ? undefined : this.#scope.tripsMissing(tools.clock.wallNow());
    return {
      agent: this.agent,
      state: this.#state,
      failures: this.#window.failures(now),
      successes: this.#window.successes(now),
      counted: { failures, successes, reporters },
      retryAfterMs: this.#state === 'closed' ? undefined : this.retryAfterMs(),
      reason: this.#reason,
      ...(tripsMissing !== undefined && { tripsMissing }),
    };
  }

  stop(): void {
    this.#stopped = true;
    this.#alarm.cancel();
    this.#reports.stop();
    if (this.#published !== undefined) this.#reports.withdraw();
    this.#published = undefined;
  }

  #onReports(): void {
    if (this.#host.options.scope === 'node') return;
    this.#scope.setReports(this.#reports.value, this.#host.tools.registry.lookup(this.agent)?.node);
    this.#refresh();
  }

  #count(verdict: CallVerdict, now: number): void {
    const failed = verdict === 'failure';
    this.#window.add(failed, now);
    if (failed) this.#openNode(now);
    // A success changes the report only while some node reports failures.
    if (failed || this.#published !== undefined || this.#scope.isAccused) this.#refresh();
  }

  /** Opens the breaker for this node if its own failures reach the threshold. */
  #openNode(now: number): void {
    const { failureThreshold, failureRatio } = this.#host.options;
    const failures = this.#window.failures(now);
    if (failures < failureThreshold || failures < failureRatio * (failures + this.#window.successes(now))) return;
    this.#node.open(now);
    this.#nodeReason = `${countOf(failures)} at this node (threshold ${failureThreshold})`;
  }

  #nodeProbeEnded(epoch: number, verdict: CallVerdict, now: number): void {
    if (epoch !== this.#epoch || !this.#node.isOpen) return;
    if (verdict === 'success') this.#closeNode('a probe of this node succeeded');
    else if (verdict === 'failure') {
      this.#node.open(now);
      this.#nodeReason = 'the probe failed';
    } else this.#node.endProbe();
    this.#refresh();
  }

  #closeNode(reason: string): void {
    this.#node.close();
    this.#forgetCounts();
    this.#nodeReason = reason;
  }

  #forgetCounts(): void {
    this.#window.clear();
    this.#epoch += 1;
  }

  /** Updates the vote, the state, the published report and the timer, and notifies listeners. */
  #refresh(): void {
    if (this.#stopped) return;
    const { clock } = this.#host.tools;
    const now = clock.now();
    const wall = clock.wallNow();
    const scope = this.#scope;
    const isShared = this.#host.options.scope !== 'node';
    this.#heedClosing();
    if (this.#node.isForgotten(now)) this.#closeNode('it has not been called for a long time');
    if (isShared) {
      scope.setVote(this.#vote(now));
      scope.update(wall);
      this.#heedClosing();
    }
    const scopeState = scope.state(wall);
    // Once the breaker is open for the scope, the shared probes replace this node's own.
    if (scopeState !== 'closed') this.#node.close();
    const state = scopeState === 'closed' ? this.#nodeState(now) : scopeState;
    if (isShared) this.#publish(wall);
    this.#schedule(now, wall);
    const isScopes = scopeState !== 'closed' || this.#nodeReason === '';
    this.#become(state, isScopes ? scope.reason(wall) : this.#nodeReason);
  }

  #nodeState(now: number): BreakerState {
    if (!this.#node.isOpen) return 'closed';
    return this.#node.isHalfOpen(now) ? 'halfOpen' : 'open';
  }

  #heedClosing(): void {
    if (this.#scope.generation === this.#generation) return;
    this.#generation = this.#scope.generation;
    this.#node.close();
    this.#nodeReason = '';
    this.#forgetCounts();
  }

  #vote(now: number): Vote {
    const { options, tools } = this.#host;
    const limits = { ...options, liars: tools.liars };
    // An open node makes no calls, so its failures leave the window. Keep its full vote anyway.
    if (this.#node.isOpen) return { failures: voteCap(limits), successes: 0 };
    const vote = voteOf(this.#window.failures(now), this.#window.successes(now), limits);
    return vote.failures > 0 || this.#scope.isAccused ? vote : noVote;
  }

  #become(state: BreakerState, reason: string): void {
    if (state !== 'closed') this.#reason = reason;
    else if (this.#state !== 'closed') this.#reason = undefined;
    if (state === this.#state) return;
    const previous = this.#state;
    this.#state = state;
    const why = state === 'halfOpen' ? 'the recovery time is over' : reason;
    this.#host.onChange({ id: this.#host.options.id, agent: this.agent, state, previous, reason: why });
  }

  #publish(wall: number): void {
    const report = this.#scope.report(wall);
    if (JSON.stringify(report) === JSON.stringify(this.#published)) return;
    this.#published = report;
    if (report === undefined) this.#reports.withdraw();
    // If the write fails, the breaker still works for this node.
    else this.#reports.tryWrite(encodeReport(report));
  }

  #schedule(now: number, wall: number): void {
    const decayAt = this.#published === undefined ? undefined : this.#window.nextChangeAt(now);
    const times = [now + this.#scope.nextAt(wall) - wall, this.#node.nextAt(now), decayAt];
    this.#alarm.set(Math.min(...times.filter((time) => time !== undefined && time > now).map(Number)));
  }
}

export function breakerKey(id: string, agent: AgentId): EntryKey {
  return entryKeys.breaker(`${keyPart(id)}/${agent}`);
}
