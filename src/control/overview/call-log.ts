/**
 * Statistics of the calls that a node sends while the overview is watched: rate and latency by agent, and the slowest
 * calls. Pure.
 */
import { isQuorateError, messageOf } from '../../base/errors.ts';
import type { Mesh } from '../../node/mesh.ts';
import type { Calls } from './overview.ts';

type EndedCall = Parameters<Parameters<Mesh['infrastructure']['onCall']>[0]>[0];

/** Rates come from the last complete window, so that they stay stable long enough to be read. */
const windowMs = 10_000;
const slowestMs = 600_000;
const maxSlowest = 10;
const maxAgents = 1_000;

interface Window {
  readonly from: number;
  readonly agents: Map<string, { calls: number; failed: number; ms: number }>;
}

export class CallLog {
  #window: Window;
  #last: Window | undefined;
  #slowest: Calls['slowest'] = [];

  constructor(now: number) {
    this.#window = { from: now, agents: new Map() };
  }

  add({ agent, method, durationMs: ms, error }: EndedCall, now: number): void {
    const { agents } = this.#window;
    const seen = agents.get(agent) ?? { calls: 0, failed: 0, ms: 0 };
    if (agents.size < maxAgents) agents.set(agent, seen);
    seen.calls += 1;
    seen.ms += ms;
    if (error !== undefined) seen.failed += 1;
    const last = this.#slowest.at(-1);
    if (this.#slowest.length >= maxSlowest && last !== undefined && last.ms >= ms) return;
    const why = error === undefined ? undefined : isQuorateError(error) ? error.code : messageOf(error).slice(0, 100);
    const all = [...this.#slowest, { at: Math.round(now), agent, method, ms: Math.round(ms), error: why }];
    this.#slowest = all.sort((a, b) => b.ms - a.ms).slice(0, maxSlowest);
  }

  read(now: number): Pick<Calls, 'agents' | 'slowest'> {
    if (now - this.#window.from >= windowMs) {
      this.#last = this.#window;
      this.#window = { from: now, agents: new Map() };
    }
    if (this.#slowest.some(({ at }) => now - at > slowestMs)) {
      this.#slowest = this.#slowest.filter(({ at }) => now - at <= slowestMs);
    }
    const { from, agents } = this.#last ?? this.#window;
    const seconds = Math.max(1, ((this.#last === undefined ? now : this.#window.from) - from) / 1_000);
    return {
      agents: [...agents].map(([agent, { calls, failed, ms }]) => {
        return { agent, perSecond: Number((calls / seconds).toPrecision(2)), failed, ms: Math.round(ms / calls) };
      }),
      slowest: this.#slowest,
    };
  }
}
