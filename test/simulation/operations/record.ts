/** What a run writes down: its transcript, the violations, and the periods in which the guarantees allow a loss. */
import type { World } from './machine/world.ts';
import type { Job } from './simulator.ts';

/**
 * - `split`: two hosts may run one agent, or start it from an older state. An agent without `merge` may lose saves.
 * - `lost-disk`: saves that had reached no other host are gone with the disk.
 * - `rollback`: the mesh went back to a backup, and what it decided since is gone.
 */
export type Risk = 'split' | 'lost-disk' | 'rollback';

interface Period {
  readonly risk: Risk;
  readonly from: number;
  until: number;
}

export class Record {
  readonly transcript: string[] = [];
  readonly violations = new Map<string, string>();
  readonly counts: { [what: string]: number } = {};
  /** The host of each node that has run. */
  readonly hosts = new Map<string, string>();
  /** When each change of validators took effect. */
  readonly validatorChanges: number[] = [];
  readonly hiddenCheck: Job['hiddenCheck'];
  readonly #told = new Set<string>();
  readonly #periods: Period[] = [];
  readonly #world: World;
  readonly #verbose: boolean;

  constructor(world: World, { verbose = false, hiddenCheck }: Job) {
    this.hiddenCheck = hiddenCheck;
    this.#world = world;
    this.#verbose = verbose;
  }

  get now(): number {
    return this.#world.now;
  }

  say(line: string): void {
    this.transcript.push(`${seconds(this.now).padStart(10)}  ${line}`);
  }

  detail(line: string): void {
    if (this.#verbose) this.say(`    ${line}`);
  }

  hostOf(node: string): string {
    return this.hosts.get(node) ?? `…${node.slice(-6)}`;
  }

  /** Each node reports the change, and the transcript has it once. */
  sawValidators(epoch: number, validators: readonly string[]): void {
    const key = `${epoch} ${validators}`;
    if (this.#told.has(key)) return;
    this.say(`  validators of epoch ${epoch}: ${validators.map((id) => this.hostOf(id)).join(', ')}`);
    this.validatorChanges.push(this.now);
    this.#told.add(key);
  }

  count(what: string): void {
    this.counts[what] = (this.counts[what] ?? 0) + 1;
  }

  /** Keeps the first violation of each check: later ones mostly follow from it. */
  violated(check: string, what: string): void {
    if (this.violations.has(check)) return;
    this.violations.set(check, `${check}: ${what}`);
    this.say(`VIOLATION ${check}: ${what.split('\n')[0]}`);
  }

  /** Begins a period that lasts until `endRisks`. By default it covers what was still on its way to other hosts. */
  beginRisk(risk: Risk, from = this.now - 1_000): void {
    this.#periods.push({ risk, from, until: Number.POSITIVE_INFINITY });
  }

  endRisks(which?: Risk): void {
    for (const period of this.#periods) {
      if (which === undefined || which === period.risk) period.until = Math.min(period.until, this.now);
    }
  }

  wasAtRisk(at: number, ...risks: readonly Risk[]): boolean {
    return this.#periods.some(({ risk, from, until }) => risks.includes(risk) && from <= at && at <= until);
  }

  /** How often the mesh has gone back to a backup. */
  get rollbacks(): number {
    return this.#periods.filter(({ risk }) => risk === 'rollback').length;
  }
}

export const seconds = (ms: number): string => `${(ms / 1_000).toFixed(3)} s`;
