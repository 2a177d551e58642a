/**
 * The recent errors of this node's runs, in groups. Each occurrence logs the same line as the first of its group, with
 * that one's run and stack. `Log` prints such repeats once a minute, with their count.
 */

import { keepNewest } from '../../base/collections/maps.ts';
import { isDeclined, limitedForMs, rootCause } from '../../base/errors.ts';
import { type ErrorGroup, seriesLength, stepMs } from '../../base/reporting/activity.ts';
import { errorGroupOf, errorTypeOf, isFault, isRefusal } from '../../base/reporting/error-group.ts';
import type { Finding } from '../../base/reporting/finding.ts';
import { isMistake, type Logger, loggedStack } from '../../base/reporting/log.ts';
import { ofErrors } from '../../base/reporting/outage.ts';
import { nameOfWorkflow } from '../../base/reporting/run-names.ts';
import type { Clock } from '../../base/runtime/clock.ts';
import { describeThrown, isNonRetryable, reviveThrown, type Thrown } from '../../base/thrown.ts';
import type { ReportedRun } from '../../work/workflows/reporter.ts';
import { type Bucket, ownerOf, type RunReport, type Source, sumOf } from './report.ts';
import { type Failed, inLast, isTrouble, many, windowMs } from './trouble.ts';

interface FailuresParts {
  readonly clock: Pick<Clock, 'now'>;
  readonly logger: Logger;
  readonly bucketsOf: (source: Source) => readonly Bucket[];
}

/** What the log says of a group. It is replaced after `windowMs`, so that it names a recent run. */
interface Example {
  readonly since: number;
  /** The first attempt of a step that threw, and the first run that failed. */
  attempt?: { readonly run: string; readonly step: string };
  run?: string;
  stack?: string | undefined;
  isMistake?: boolean;
  attempts: number;
}

interface Group {
  readonly source: Source;
  readonly error: string;
  readonly release: string | undefined;
  readonly isFault: boolean;
  readonly failed: Failed[];
  example: Example;
  /** When a failure last counted as trouble. */
  troubleAt?: number;
  latest?: { readonly run: string; readonly at: number };
}

const keptMs = seriesLength * stepMs;
const maxGroups = 200;
/** Messages that have names in them all differ. Beyond this many in one workflow, errors are grouped by type alone. */
const maxGroupsEach = 8;

export class Failures {
  readonly #parts: FailuresParts;
  readonly #groups = new Map<string, Group>();

  constructor(parts: FailuresParts) {
    this.#parts = parts;
  }

  /** Keeps the stack, which no journal has. Logs an attempt of a step, because its run may never fail. */
  onThrown({ id, release, run: { workflow, kind } }: ReportedRun, thrown: unknown, step: string | undefined): void {
    const group = this.#groupOf({ workflow, kind }, describeThrown(thrown), release);
    const { example } = group;
    example.stack ??= loggedStack(rootCause(thrown));
    example.isMistake ||= isMistake(thrown);
    if (step === undefined) return;
    example.attempt ??= { run: id, step };
    if (limitedForMs(thrown) === undefined) example.attempts += 1;
    const calls = sumOf(
      inLast(windowMs, this.#parts.clock.now(), this.#parts.bucketsOf(group.source)),
      (one) => one.calls,
    );
    // While runs only retry, attempts fail faster than runs end.
    const isOutage = example.attempts >= many + (group.isFault ? 0 : calls) && !isDeclined(thrown);
    const text = `Step '${example.attempt.step}' of ${nameOfWorkflow(workflow)} threw`;
    this.#log(group, example.isMistake || isOutage, text, example.attempt.run);
  }

  add({ id, source, release, heardBy }: RunReport, thrown: Thrown): void {
    const now = this.#parts.clock.now();
    const group = this.#groupOf(source, thrown, release);
    const isRefused = isRefusal(group.error);
    const isExpected = heardBy === 'caller' || isRefused || isNonRetryable(reviveThrown(thrown));
    const failed = bucketIn(group.failed, Math.floor(now / stepMs));
    failed.all += 1;
    if (!isRefused) failed.errors += 1;
    // Alarms and one-way messages have findings of their own, which end with the repair.
    if (!isExpected && heardBy === undefined) failed.unheard += 1;
    group.latest = { run: id, at: now };
    group.example.run ??= id;
    if (this.#isTrouble(group)) group.troubleAt = now;
    const isWarning = !isExpected || group.example.isMistake || group.troubleAt === now;
    this.#log(group, isWarning, `A run of ${nameOfWorkflow(source.workflow)} failed`, group.example.run);
  }

  groups(): ErrorGroup[] {
    return this.#counted(this.#current(), keptMs);
  }

  /** Returns those of the groups in which runs have failed in the last `ms`, the largest first. */
  #counted(groups: readonly Group[], ms: number): ErrorGroup[] {
    const now = this.#parts.clock.now();
    const found = groups.flatMap(({ source, error, release, failed, latest, troubleAt = Number.NEGATIVE_INFINITY }) => {
      const count = sumOf(inLast(ms, now, failed), ({ all }) => all);
      if (latest === undefined || count === 0) return [];
      const name = { ...ownerOf(source), workflow: source.workflow, error, release };
      return { ...name, count, run: latest.run, agoMs: now - latest.at, isTrouble: now - troubleAt < ms };
    });
    return found.sort((a, b) => b.count - a.count);
  }

  findings(): Finding[] {
    // Routine failures must not turn into trouble just because the successes before them leave the window.
    const troubled = this.#current().filter((group) => group.troubleAt !== undefined && this.#isTrouble(group));
    const groups = this.#counted(troubled, windowMs);
    return groups.length === 0 ? [] : [ofErrors(groups, windowMs)];
  }

  #isTrouble(group: Group): boolean {
    return isTrouble(group.failed, this.#parts.bucketsOf(group.source), group.isFault, this.#parts.clock.now());
  }

  #log({ error, release, example }: Group, isWarning: boolean, what: string, run: string): void {
    this.#parts.logger[isWarning ? 'warn' : 'debug'](`${what}: ${error}`, { run, release, stack: example.stack });
  }

  #groupOf(source: Source, thrown: Thrown, release: string | undefined): Group {
    const now = this.#parts.clock.now();
    const type = errorTypeOf(thrown);
    const keyFor = (error: string): string => `${source.workflow}\t${release}\t${error}`;
    const isSibling = (other: Group): boolean => other.source.workflow === source.workflow && other.release === release;
    const own = errorGroupOf(thrown);
    const fits = this.#groups.has(keyFor(own)) || this.#current().filter(isSibling).length < maxGroupsEach;
    const error = fits ? own : `other errors (${isRefusal(own) ? 'declined' : type})`;
    const example = { since: now, attempts: 0 };
    const fresh = (): Group => ({ source, error, release, isFault: isFault(type), failed: [], example });
    const group = this.#groups.getOrInsertComputed(keyFor(error), fresh);
    if (now - group.example.since > windowMs) group.example = example;
    keepNewest(this.#groups, keyFor(error), group, maxGroups);
    return group;
  }

  /** Forgets the groups whose errors have stopped, and returns the others. */
  #current(): Group[] {
    const oldest = this.#parts.clock.now() - keptMs - windowMs;
    for (const [key, { example }] of this.#groups) if (example.since < oldest) this.#groups.delete(key);
    return [...this.#groups.values()];
  }
}

function bucketIn(failed: Failed[], step: number): Failed {
  if (failed.at(-1)?.step !== step) failed.push({ step, all: 0, errors: 0, unheard: 0 });
  if (failed.length > seriesLength) failed.shift();
  return failed.at(-1) as Failed;
}
