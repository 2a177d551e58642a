/** Three hosts under load, and what an operator checks after each change to them. */
import { randomBytes } from 'node:crypto';
import { copyFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import type { Hosts } from '../hosts.ts';
import { type Fact, lossesIn } from './history.ts';
import type { Installation } from './install.ts';
import { Service } from './service.ts';

/** How long the mesh may take to reach a state that the operator waits for. Milliseconds. */
const patienceMs = 90_000;
/** What every host must get acknowledged, several times, before the operator goes on. */
const kinds = ['save a', 'save b', 'save c', 'save clerk', 'counter', 'token', 'variable', 'task', 'run'];
const enough = 3;

export class Deployment {
  readonly services: readonly Service[];
  readonly facts: Fact[] = [];
  /** Whatever went wrong and is no loss, such as a node that does not become ready. */
  readonly problems: string[] = [];
  /** The hosts in the bootstrap list, from each node's next start on. */
  listed: readonly Service[];
  readonly #hosts: Hosts;
  readonly #switch: string;
  readonly #networkKey = randomBytes(32).toString('hex');
  /** The acknowledgements since the current wait began, by host and kind. */
  readonly #counts = new Map<string, number>();

  constructor(hosts: Hosts, folder: string) {
    this.#hosts = hosts;
    this.#switch = join(folder, 'load');
    const program = join(folder, 'program.mts');
    copyFileSync(new URL(import.meta.resolve('./program.ts')), program);
    this.services = ['alder', 'birch', 'cedar'].map(
      (name, index) =>
        new Service({
          name,
          program,
          onHost: hosts.command(index),
          folder: join(folder, name),
          onFact: (fact) => this.#onFact(name, fact),
          onProblem: (text) => void this.problems.push(text),
        }),
    );
    this.listed = this.services;
  }

  start(services: readonly Service[], installation: Installation): void {
    const addresses = this.listed.map((service) => `${this.#hosts.address(this.services.indexOf(service))}:4700`);
    const settings = { LISTEN: '0.0.0.0:4700', BOOTSTRAP: addresses.join(' '), QUORATE_NETWORK_KEY: this.#networkKey };
    for (const service of services) service.start(installation, { ...settings, LOAD_SWITCH: this.#switch });
  }

  /** Stops the hosts together. Resolves with the seconds that the slowest took. */
  async stop(services: readonly Service[]): Promise<number> {
    return Math.max(...(await Promise.all(services.map((service) => service.stop())))) / 1_000;
  }

  set isLoaded(isOn: boolean) {
    if (isOn) writeFileSync(this.#switch, '');
    else rmSync(this.#switch, { force: true });
  }

  async untilReady(): Promise<void> {
    for (const service of this.#running) await this.#until(`${service.name} to be ready`, () => service.isReady());
  }

  async untilValidators(count: number): Promise<void> {
    await this.#until(`${count} validators`, async () => {
      const { code, output } = await (this.#running[0] as Service).run('quorate status --json');
      return code === 0 && JSON.parse(output).coordination.present.length === count;
    });
  }

  /** Waits until all running hosts are ready, and get every kind of operation acknowledged. */
  async untilServing(): Promise<void> {
    await this.untilReady();
    this.#counts.clear();
    for (const { name } of this.#running) {
      for (const kind of kinds) {
        await this.#until(`${name} to get '${kind}' done`, () => (this.#counts.get(`${name} ${kind}`) ?? 0) >= enough);
      }
    }
  }

  /** Watches a host that is alone and has no data. It must neither be ready nor acknowledge anything. */
  async watchAlone(service: Service, forMs: number): Promise<void> {
    this.#counts.clear();
    let wasReady = false;
    for (const end = performance.now() + forMs; performance.now() < end; await pause(1_000)) {
      wasReady ||= await service.isReady();
    }
    if (wasReady) this.problems.push(`${service.name} was ready, alone and with an empty disk`);
    const served = kinds.filter((kind) => this.#counts.has(`${service.name} ${kind}`));
    if (served.length > 0) this.problems.push(`${service.name} acknowledged, alone and with an empty disk: ${served}`);
  }

  async doctor(): Promise<void> {
    for (const service of this.#running) {
      const { code, output } = await service.run('quorate doctor');
      if (code !== 0) this.problems.push(`'quorate doctor' on ${service.name} exited with ${code}:\n${output}`);
    }
  }

  /** Ends the load, and asks each host for the variable and the finished jobs, until no accepted job is missing. */
  async audit(): Promise<void> {
    this.isLoaded = false;
    await pause(3_000); // Variables promise no more than to converge.
    for (const service of this.#running) {
      await this.#until(
        `${service.name} to list all jobs as done`,
        async () => {
          this.#counts.clear();
          service.askForAudit();
          await this.#until(`the audit of ${service.name}`, () => this.#counts.has(`${service.name} audit`));
          return !lossesIn(this.facts).some((loss) => loss.endsWith('not done'));
        },
        20_000,
      );
    }
  }

  get #running(): readonly Service[] {
    return this.services.filter(({ isRunning }) => isRunning);
  }

  #onFact(host: string, fact: Fact): void {
    this.facts.push(fact);
    const kind = acknowledged(fact) ?? (fact.type === 'audit' ? 'audit' : undefined);
    if (kind !== undefined) this.#counts.set(`${host} ${kind}`, (this.#counts.get(`${host} ${kind}`) ?? 0) + 1);
  }

  async #until(what: string, test: () => boolean | Promise<boolean>, withinMs = patienceMs): Promise<void> {
    const deadline = performance.now() + withinMs;
    while (!(await test())) {
      if (performance.now() > deadline) throw new Error(`Waited ${withinMs / 1_000} s in vain for ${what}.`);
      await pause(400);
    }
  }
}

/** Returns the kind of operation that a fact acknowledges, if it does. */
export function acknowledged(fact: Fact): string | undefined {
  if (fact.type === 'write') return fact.series;
  if (fact.type === 'read') return `${fact.series} read`;
  return fact.type === 'finished' ? fact.job.split('-')[0] : undefined;
}
