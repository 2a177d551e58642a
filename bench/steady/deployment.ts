/** One running system on one store: its servers, its application, and a count of the calls that it has answered. */
import assert from 'node:assert/strict';
import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import type { Place } from '../peers/place.ts';
import { type Usage, usageOf } from '../peers/usage.ts';
import { answerWithinMs, Worker } from '../peers/worker.ts';
import type { Agents, Limits, Load, Outcome } from './loads.ts';
import type { Setup } from './system.ts';
import { systems } from './systems.ts';
import type { Requests } from './worker.ts';

const restingKBPerSec = 500;

const startWorker = (place: Place): Worker<Requests> =>
  new Worker(place.own(fork(join(import.meta.dirname, 'worker.ts'), { cwd: place.folder })));

export class Deployment {
  readonly setup: Setup;
  readonly application: Worker<Requests>;
  /** How many additions each group of agents must have stored. */
  readonly totals = new Map<Agents, number>();
  readonly #place: Place;
  readonly #processes: ChildProcess[];
  #clientAddress = '';
  #client: Worker<Requests> | undefined;

  private constructor(setup: Setup, place: Place, servers: readonly ChildProcess[]) {
    this.setup = setup;
    this.application = startWorker(place);
    this.#place = place;
    this.#processes = [this.application.process, ...servers];
  }

  /** The processes belong to `place`, and end with it. */
  static async start(setup: Setup, place: Place, folder: string): Promise<Deployment> {
    const { processes, address } = await systems[setup.system].serve(setup, place, folder);
    const deployment = new Deployment(setup, place, processes);
    deployment.#clientAddress = await deployment.application.ask('host', setup, address);
    return deployment;
  }

  async run(load: Load, limits: Limits): Promise<Outcome> {
    const { agents } = load;
    const before = this.totals.get(agents) ?? 0;
    if (before === 0 && agents.bytes !== undefined) await this.application.ask('fill', agents, agents.bytes);
    const caller = load.isFromClient ? await this.#connectedClient() : this.application;
    const outcome = await caller.ask('run', load, limits, before);
    this.totals.set(agents, before + outcome.calls);
    return outcome;
  }

  /** Throws if a call was lost, or applied twice. */
  async checkTotals(): Promise<void> {
    for (const [agents, calls] of this.totals) {
      const total = await this.application.ask('total', agents);
      assert.equal(total, calls, `${this.setup.system}: "${agents.name}" adds up to ${total} after ${calls} calls.`);
    }
  }

  /** Returns the sums over the application and the servers. The client does not count. */
  usage(): Usage {
    return usageOf(this.#processes);
  }

  /** Waits until the processes hardly read. A validator sweeps its whole store once, beginning 10 s after its start. */
  async settle(): Promise<void> {
    await delay(10_000);
    for (let seconds = 0; seconds < 1_800; seconds += 3) {
      const { readKB } = this.usage();
      await delay(3_000);
      if (this.usage().readKB - readKB < 3 * restingKBPerSec * this.setup.validators) return;
    }
    assert.fail(`${this.setup.system} still reads its store after half an hour. Lower --history.`);
  }

  /** Shuts down cleanly, so that the next start has nothing to recover. */
  async stop(): Promise<void> {
    for (const child of this.#processes) {
      if (child.kill('SIGTERM')) await once(child, 'exit', { signal: AbortSignal.timeout(answerWithinMs) });
    }
  }

  async #connectedClient(): Promise<Worker<Requests>> {
    if (this.#client === undefined) {
      this.#client = startWorker(this.#place);
      await this.#client.ask('connect', this.setup, this.#clientAddress);
    }
    return this.#client;
  }
}
