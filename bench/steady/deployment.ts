/** One running system on one store: its servers, its application, and a count of the calls that it has answered. */
import assert from 'node:assert/strict';
import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import type { Place } from '../peers/place.ts';
import type { Agents, Limits, Load, Outcome } from './loads.ts';
import type { Setup } from './system.ts';
import { systems } from './systems.ts';
import type { Requests } from './worker.ts';

export type Usage = Readonly<Record<'cpuMs' | 'readKB' | 'writtenKB' | 'rssMB', number>>;

const answerWithinMs = 300_000;
/** Linux reports processor time in hundredths of a second. */
const tickMs = 10;
const restingKBPerSec = 500;

class Worker {
  readonly process: ChildProcess;

  constructor(place: Place) {
    this.process = place.own(fork(join(import.meta.dirname, 'worker.ts'), { cwd: place.folder }));
  }

  /** One request at a time. */
  async ask<Name extends keyof Requests>(
    name: Name,
    ...args: Parameters<Requests[Name]>
  ): Promise<Awaited<ReturnType<Requests[Name]>>> {
    const over = new AbortController();
    const timer = setTimeout(() => over.abort(`"${name}" got no answer in ${answerWithinMs} ms.`), answerWithinMs);
    const ended = once(this.process, 'exit', over).then(() => assert.fail(`"${name}" failed: see the error above.`));
    this.process.send([name, ...args]);
    try {
      const [{ answer }] = await Promise.race([once(this.process, 'message', over), ended]);
      return answer;
    } finally {
      clearTimeout(timer);
      over.abort();
    }
  }
}

export class Deployment {
  readonly setup: Setup;
  readonly application: Worker;
  /** How many additions each group of agents must have stored. */
  readonly totals = new Map<Agents, number>();
  readonly #place: Place;
  readonly #processes: ChildProcess[];
  #clientAddress = '';
  #client: Worker | undefined;

  private constructor(setup: Setup, place: Place, servers: readonly ChildProcess[]) {
    this.setup = setup;
    this.application = new Worker(place);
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
    const sums = { cpuMs: 0, readKB: 0, writtenKB: 0, rssMB: 0 };
    for (const { pid } of this.#processes) {
      const read = (file: string): string => readFileSync(`/proc/${pid}/${file}`, 'utf8');
      const [userTicks, systemTicks] = read('stat')
        .replace(/^.*\) /, '')
        .split(' ')
        .slice(11);
      sums.cpuMs += (Number(userTicks) + Number(systemTicks)) * tickMs;
      sums.readKB += Number(/^rchar: (\d+)/m.exec(read('io'))?.[1]) / 1e3;
      sums.writtenKB += Number(/^wchar: (\d+)/m.exec(read('io'))?.[1]) / 1e3;
      sums.rssMB += (Number(/^VmRSS:\s+(\d+)/m.exec(read('status'))?.[1]) * 1_024) / 1e6;
    }
    return sums;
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

  async #connectedClient(): Promise<Worker> {
    if (this.#client === undefined) {
      this.#client = new Worker(this.#place);
      await this.#client.ask('connect', this.setup, this.#clientAddress);
    }
    return this.#client;
  }
}
