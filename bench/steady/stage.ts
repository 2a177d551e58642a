/** The deployments of one part. They take turns, so that a change of the machine's speed does not hit one alone. */
import { mkdtempSync } from 'node:fs';
import { join } from 'node:path';
import { camelCase, quantile } from '../harness.ts';
import { inParallel } from '../peers/loops.ts';
import type { Place } from '../peers/place.ts';
import type { Usage } from '../peers/usage.ts';
import { Deployment } from './deployment.ts';
import { type History, startAged } from './history.ts';
import type { Load, Outcome } from './loads.ts';
import type { Setup } from './system.ts';

interface Plan {
  readonly setups: readonly Setup[];
  readonly history: History;
  readonly rounds: number;
  readonly seconds: number;
}

export interface Job {
  readonly load: Load;
  /** The end of the main figure's name. `Ms` is the mean time of a lone caller's call, and the others are rates. */
  readonly unit: 'CallsPerSec' | 'PerSec' | 'Ms';
  /** Its rounds are this many times as long as usual, so that they span more checkpoints. */
  readonly length?: number;
}

/** Deployments, by the start of their figures' names. */
type Contenders = Readonly<Record<string, readonly Deployment[]>>;

interface Measurement {
  readonly name: string;
  readonly deployment: Deployment;
  readonly before: Usage;
  readonly outcomes: Outcome[];
}

/** Returns a figure's full name, such as `threeRestateLoneMs` for `loneMs`. */
const nameOf = ({ system, validators }: Setup, name: string): string =>
  camelCase(validators === 3 ? 'three' : '', system === 'quorate' ? '' : system, name);

export class Stage {
  readonly plan: Plan;
  readonly figures: Record<string, number> = {};
  readonly #place: Place;
  readonly #deployments: Deployment[] = [];

  constructor(plan: Plan, place: Place) {
    this.plan = plan;
    this.#place = place;
  }

  /** Starts each system. `options` are Quorate's, so they leave Restate out. */
  async start(store: 'new' | 'aged', options?: Pick<Setup, 'eager' | 'keepMs'>): Promise<Deployment[]> {
    const setups = this.plan.setups.filter(({ system }) => options === undefined || system !== 'restate');
    const starts = setups.map((usual) => {
      const where = [{ ...usual, ...options }, this.#place, mkdtempSync(join(this.#place.folder, store))] as const;
      return store === 'new' ? Deployment.start(...where) : startAged(...where, this.plan.history);
    });
    const started = await Promise.all(starts);
    this.#deployments.push(...started);
    return started;
  }

  /** Gives all the same number of calls, which wake their agents and let V8 compile. Then measures them. */
  async warmAndMeasure(contenders: Contenders, job: Job, calls: number): Promise<void> {
    const deployments = Object.values(contenders).flat();
    // All at once, groups of three would starve each other until calls time out.
    await inParallel(deployments.length, 2, async (at) => deployments[at]?.run(job.load, { calls }));
    await this.measure(contenders, job);
  }

  async measure(contenders: Contenders, job: Job): Promise<void> {
    const measurements = Object.entries(contenders).flatMap(([name, deployments]) =>
      deployments.map((deployment): Measurement => ({ name, deployment, before: deployment.usage(), outcomes: [] })),
    );
    for (const { deployment } of measurements) await deployment.application.ask('pauseMs');
    const seconds = this.plan.seconds * (job.length ?? 1);
    for (let round = 0; round < this.plan.rounds; round++) {
      for (const { deployment, outcomes } of measurements) outcomes.push(await deployment.run(job.load, { seconds }));
    }
    for (const measurement of measurements) await this.#summarise(measurement, job);
  }

  get({ setup }: Deployment, name: string): number {
    return this.figures[nameOf(setup, name)] as number;
  }

  set({ setup }: Deployment, name: string, value: number): void {
    this.figures[nameOf(setup, name)] = value;
  }

  /** Sets a figure to the median of its rounds, adds their range, and prints both. */
  setMedian(deployment: Deployment, name: string, samples: readonly number[]): void {
    const [median, min, max] = [quantile(samples, 0.5) as number, Math.min(...samples), Math.max(...samples)];
    this.set(deployment, name, median);
    this.set(deployment, `${name}Min`, min);
    this.set(deployment, `${name}Max`, max);
    console.error(`  ${nameOf(deployment.setup, name)}: ${median.toFixed(1)} (${min.toFixed(1)} to ${max.toFixed(1)})`);
  }

  async checkTotals(): Promise<void> {
    await Promise.all(this.#deployments.map((deployment) => deployment.checkTotals()));
  }

  /** Costs cover all rounds and the time between them. A median would hide checkpoints and compactions. */
  async #summarise({ name, deployment, before, outcomes }: Measurement, { unit }: Job): Promise<void> {
    const speeds = outcomes.map(({ calls, ms }) => (unit === 'Ms' ? ms / calls : (calls * 1_000) / ms));
    this.setMedian(deployment, name + unit, speeds);
    const after = deployment.usage();
    const calls = outcomes.reduce((sum, outcome) => sum + outcome.calls, 0);
    const costs = {
      Calls: calls,
      CpuMs: (after.cpuMs - before.cpuMs) / calls,
      WrittenKB: (after.writtenKB - before.writtenKB) / calls,
      RssMB: after.rssMB,
      SlowestMs: Math.max(...outcomes.map(({ slowestMs }) => slowestMs)),
      ...(deployment.setup.system !== 'restate' && { PauseMs: await deployment.application.ask('pauseMs') }),
    };
    for (const [ending, value] of Object.entries(costs)) this.set(deployment, name + ending, value);
  }
}
