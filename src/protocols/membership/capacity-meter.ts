/**
 * Measures the free resources of this node every few seconds, and smooths the values. It announces them only when they
 * have changed enough to affect placement, so a node under steady load sends nothing.
 */
import { cpus } from 'node:os';
import { every } from '../../base/runtime/clock.ts';
import type { Runtime } from '../../base/runtime/runtime.ts';

/** The CPU times of the machine since it booted. */
export interface CpuTimes {
  readonly idleMs: number;
  readonly totalMs: number;
}

export interface CapacitySource {
  cpu(): CpuTimes;
  /** Returns the memory that this process can still allocate. */
  freeMemoryBytes(): number;
}

export interface CapacityMeterOptions extends Pick<Runtime, 'clock' | 'onError'> {
  /** The values of the `capacity` option. They are announced together with the measured ones. */
  readonly fixed: Readonly<Record<string, number>>;
  readonly announce: (capacity: Readonly<Record<string, number>>) => void;
  /** Default: this machine. */
  readonly source?: CapacitySource;
}

/** A sample costs about 0.1 ms on a small machine: 0.004 % of a core. */
const sampleMs = 2_500;
/** Minimum time between two announcements. */
const pauseMs = 5_000;
/** The weight of a new sample. Changes that last about ten seconds count, and short spikes do not. */
const smoothing = 0.3;
/** A value is announced when it differs from the last announced one by more than this fraction. */
const share = 0.1;
/** Lower bounds for the base of that fraction, so that noise near zero does not count as a change. */
const leastCpu = 0.2;
const leastMemoryMB = 256;

const machine: CapacitySource = {
  cpu: () => {
    let idleMs = 0;
    let totalMs = 0;
    for (const { times } of cpus()) {
      idleMs += times.idle;
      totalMs += times.user + times.nice + times.sys + times.irq + times.idle;
    }
    return { idleMs, totalMs };
  },
  // Unlike `os.freemem`, this respects the limits of a container.
  freeMemoryBytes: () => process.availableMemory(),
};

export class CapacityMeter {
  readonly #options: CapacityMeterOptions;
  readonly #source: CapacitySource;
  #times: CpuTimes | undefined;
  #cpu: number | undefined;
  #memoryMB: number | undefined;
  #announced: { readonly cpu: number; readonly memoryMB: number } | undefined;
  #announcedAt = Number.NEGATIVE_INFINITY;
  #stop: (() => void) | undefined;

  constructor(options: CapacityMeterOptions) {
    this.#options = options;
    this.#source = options.source ?? machine;
  }

  /**
   * The smoothed values: the idle fraction of all cores (0 to 1), and free megabytes. Undefined before the second
   * sample.
   */
  get free(): { readonly cpu: number; readonly memoryMB: number } | undefined {
    if (this.#cpu === undefined || this.#memoryMB === undefined) return undefined;
    return { cpu: round(this.#cpu, 100), memoryMB: Math.round(this.#memoryMB) };
  }

  start(): void {
    if (this.#stop !== undefined) return;
    this.#sample();
    this.#stop = every(this.#options.clock, sampleMs, () => this.#sample());
  }

  stop(): void {
    this.#stop?.();
    this.#stop = undefined;
  }

  #sample(): void {
    try {
      const times = this.#source.cpu();
      const memoryMB = this.#source.freeMemoryBytes() / 2 ** 20;
      const before = this.#times;
      this.#times = times;
      this.#memoryMB = smoothed(this.#memoryMB, memoryMB);
      const passedMs = before === undefined ? 0 : times.totalMs - before.totalMs;
      if (before !== undefined && passedMs > 0) {
        const idle = (times.idleMs - before.idleMs) / passedMs;
        this.#cpu = smoothed(this.#cpu, Math.min(1, Math.max(0, idle)));
      }
      this.#announce();
    } catch (error) {
      this.#options.onError(error, 'measuring free capacity');
    }
  }

  #announce(): void {
    const { free } = this;
    const { clock, announce, fixed } = this.#options;
    if (free === undefined) return;
    const last = this.#announced;
    const isDifferent =
      last === undefined ||
      hasChanged(free.cpu, last.cpu, leastCpu) ||
      hasChanged(free.memoryMB, last.memoryMB, leastMemoryMB);
    if (!isDifferent || clock.now() < this.#announcedAt + pauseMs) return;
    this.#announced = free;
    this.#announcedAt = clock.now();
    announce({ ...fixed, ...free });
  }
}

function hasChanged(now: number, last: number, least: number): boolean {
  return Math.abs(now - last) > share * Math.max(last, least);
}

function smoothed(before: number | undefined, now: number): number {
  return before === undefined ? now : before + smoothing * (now - before);
}

function round(value: number, steps: number): number {
  return Math.round(value * steps) / steps;
}
