/** Keeps the measures of one variable, and excludes the choices that clearly break a limit on one or lack that measure. */

import { isDeepStrictEqual } from 'node:util';
import { sum } from '../../../../base/collections/weighted.ts';
import { type Finding, warn } from '../../../../base/reporting/finding.ts';
import { breachInWords } from '../../../../base/reporting/measures.ts';
import { Alarm } from '../../../../base/runtime/alarm.ts';
import type { Clock } from '../../../../base/runtime/clock.ts';
import type { Definition } from '../../definition.ts';
import type { Measure } from '../../measure-types.ts';
import type { LearningTools } from '../../tools.ts';
import type { VariableExplanation } from '../../variables.ts';
import type { Bounds } from '../brakes/bounds.ts';
import type { Point } from '../evidence.ts';
import { type Choice, spaceOf } from '../search-space.ts';
import { idOf, type Rating } from '../sums/events.ts';
import type { TrialLog } from '../trial-log.ts';
import { type ChoiceReading, readingsOf } from './readings.ts';
import { measuredPoint, measuresLogOf } from './stored.ts';
import { unmeasuredIn } from './unmeasured.ts';

interface Parts extends Pick<LearningTools, 'logs' | 'budget'> {
  readonly clock: Clock;
  /** What the operator's brakes allow. */
  readonly brakes: () => Bounds;
  /** Called when other choices are excluded than before. */
  readonly onChange: () => void;
}

interface Read {
  /** The log's `since` and the digest of the definition. */
  readonly terms: string;
  readonly revision: number;
  readonly at: number;
  readonly count: number;
  readonly readings: readonly ChoiceReading[];
  /** By the name of each measure that has a limit. */
  readonly unmeasured: ReadonlyMap<string, readonly Point[]>;
}

/** It outlives a handle, because a node that only observes a variable opens one for each call. */
const lastRead = new WeakMap<TrialLog, Read>();
/** Without spare time, the measures are read again after this time, or when they have grown by this share. */
const maxAgeMs = 1_000;
const maxGrowth = 1 / 16;
/** Up to this many measurements, a program reads its own. That bounds the readings that it can force. */
const fewMeasurements = 512;
const ratingsPerReading = 32;
/** On virtual time, reading takes no time. */
const leastCostMs = 1;

export class Guardrails<T> {
  readonly #present: () => Definition<T>;
  readonly #parts: Parts;
  readonly #log: TrialLog;
  readonly #scores: TrialLog;
  readonly #following: Alarm;
  readonly #unsubscribe: () => void;
  #read: Read | undefined;
  #excluded: readonly Choice[] = [];
  #bounds: { readonly brakes: Bounds; readonly all: Bounds } | undefined;
  #hasStopped = false;

  /** `present` returns the definition with the choices that the variable has now. */
  constructor(present: () => Definition<T>, parts: Parts) {
    this.#present = present;
    this.#parts = parts;
    this.#log = parts.logs.of(measuresLogOf(present().name));
    this.#scores = parts.logs.of(present().name);
    this.#following = new Alarm(parts.clock, () => this.catchUp());
    this.#unsubscribe = this.#log.onChange(() => this.#followSoon());
    this.#followSoon();
  }

  /** What the brakes and the limits allow. It is the same object until one of them changes that. */
  get bounds(): Bounds {
    const brakes = this.#parts.brakes();
    if (this.#bounds?.brakes !== brakes) this.#bounds = { brakes, all: brakes.excluding(this.#excluded) };
    return this.#bounds.all;
  }

  /** Set while choices that break a limit must take trials, unless an operator has pinned one, or lack a measure. */
  get finding(): Finding | undefined {
    const { bounds } = this;
    const { name } = this.#present();
    const isUsed = (choice: Choice): boolean => !bounds.isDisabled('', choice) && !bounds.isExcluded('', choice);
    const lacking = this.#standings().flatMap(({ unmeasured = [] }) => unmeasured as readonly Choice[]);
    if (lacking.some((choice) => !bounds.isDisabled('', choice))) {
      const advice = 'Give that measure with the ratings of every choice, disable the choice, or remove the limit.';
      return warn('measures', `variable '${name}' cannot check a limit: ${this.#inWords()}`, advice);
    }
    if (bounds.pins.size > 0 || !this.#excluded.some(isUsed)) return undefined;
    const found = `variable '${name}' has no choice for its trials within its limits: ${this.#inWords()}`;
    return warn(
      'measures',
      found,
      'Trials go on. Remove the cause, add a choice, release a brake, or raise the limit together with `version`.',
    );
  }

  async load(): Promise<void> {
    await this.#log.loaded;
    this.catchUp();
  }

  /** Adds the measures of a trial. Each replaces the same measure of a rating with the same id. */
  add(
    { point, at, id, ratedAt }: Omit<Rating, 'score' | 'context' | 'by'>,
    measured: ReadonlyMap<string, number>,
  ): void {
    // A ticket may be from a time when the variable had several settings.
    if (measured.size === 0 || !Object.hasOwn(point, '')) return;
    for (const [measure, score] of measured) {
      const own = id && idOf(`${id} ${measure}`);
      this.#log.rate({ point: measuredPoint(measure, point), context: '', at, id: own, by: 0, score, ratedAt });
    }
    this.#followSoon();
  }

  /** Deletes the measures of the trials that were issued up to this stamp. */
  forget(stamp: number): void {
    this.#log.forget(stamp);
  }

  /** Reads the measures again, as often as the node's budget for models allows. */
  catchUp(): void {
    if (this.#hasStopped) return;
    const read = this.#recent();
    if (read.revision !== this.#revision) this.#following.setBy(read.at + maxAgeMs);
    if (read === this.#read) return;
    this.#read = read;
    const standings = this.#standings();
    const breaking = standings.flatMap(({ choices }) => choices.filter(({ breaks }) => breaks !== undefined));
    // While no choice has a measure, none is known to be safer than another.
    const lacking = standings.flatMap(({ choices, unmeasured = [] }) => (choices.length > 0 ? unmeasured : []));
    const excluded = [...new Set([...breaking.map(({ value }) => value), ...lacking] as Choice[])].sort();
    if (isDeepStrictEqual(excluded, this.#excluded)) return;
    this.#excluded = excluded;
    this.#bounds = undefined;
    this.#parts.onChange();
  }

  addTo(explanation: VariableExplanation<T>): VariableExplanation<T> {
    const summary = [explanation.summary, this.#inWords()].filter((part) => part !== '').join('; ');
    return { ...explanation, measures: structuredClone(this.#standings()), summary };
  }

  stop(): void {
    this.#hasStopped = true;
    this.#unsubscribe();
    this.#following.cancel();
  }

  #standings(): Measure<T>[] {
    const space = spaceOf(this.#present());
    const order = space.choices[''] as readonly unknown[];
    return Object.entries(this.#present().measures ?? {}).map(([name, options]) => {
      const choices = (this.#read?.readings ?? []).flatMap(({ measure, point: stored, ...reading }) => {
        const point = measure === name ? space.fromStored(stored) : undefined;
        return point === undefined ? [] : { value: space.valueAt(point), ...reading };
      });
      choices.sort((a, b) => order.indexOf(a.value) - order.indexOf(b.value));
      const points = (this.#read?.unmeasured.get(name) ?? []).map((stored) => space.fromStored(stored));
      const unmeasured = points.filter((point) => point !== undefined).map((point) => space.valueAt(point));
      return { name, ...options, choices, ...(unmeasured.length > 0 && { unmeasured }) };
    });
  }

  /** Says which choices break which limit. It is empty if none does. */
  #inWords(): string {
    const { bounds } = this;
    const inWords = (measure: Measure<T>): string[] =>
      measure.choices.flatMap((standing) => {
        if (standing.breaks === undefined) return [];
        const choice = standing.value as Choice;
        const excluded = bounds.hasFloor('', choice) ? 'is excluded despite its floor' : 'is excluded';
        return `${choice} ${bounds.isExcluded('', choice) ? excluded : 'breaks a limit'} (${breachInWords(measure, standing)})`;
      });
    const lackInWords = ({ name, unmeasured = [] }: Measure<T>): string[] =>
      (unmeasured as readonly Choice[]).map((choice) =>
        bounds.isExcluded('', choice)
          ? `${choice} is excluded (its ratings lack ${name})`
          : `the ratings of ${choice} lack ${name}`,
      );
    return this.#standings()
      .flatMap((measure) => [...inWords(measure), ...lackInWords(measure)])
      .join(', ');
  }

  /** Ratings without measures count too, but only in steps, so that they force no reading each. */
  get #revision(): number {
    return this.#log.revision + Math.floor(this.#scores.revision / ratingsPerReading);
  }

  #recent(): Read {
    const { clock, budget } = this.#parts;
    const revision = this.#revision;
    const { since } = this.#log;
    const terms = `${since} ${this.#present().digest}`;
    const last = lastRead.get(this.#log);
    const began = clock.now();
    if (last?.terms === terms) {
      const changes = revision - last.revision;
      const hasGrown = last.count < fewMeasurements || changes > last.count * maxGrowth;
      const isDue = hasGrown || budget.hasSpare || began >= last.at + maxAgeMs;
      if (changes === 0 || !isDue) return last;
    }
    const cells = this.#log.plainCells();
    const count = sum(cells.map(({ rated }) => rated));
    const { measures = {} } = this.#present();
    const limited = Object.entries(measures).filter(([, { min, max }]) => (min ?? max) !== undefined);
    const scores = limited.length === 0 ? [] : this.#scores.plainCells();
    const unmeasured = new Map(limited.map(([name]) => [name, unmeasuredIn(name, scores, cells)]));
    const read = { terms, revision, at: began, count, readings: readingsOf(cells, measures), unmeasured };
    budget.charge(Math.max(leastCostMs, clock.now() - began));
    lastRead.set(this.#log, read);
    return read;
  }

  #followSoon(): void {
    this.#following.setBy(this.#parts.clock.now() + maxAgeMs);
  }
}
