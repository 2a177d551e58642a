/**
 * Counts the failed runs that nobody has repaired, by error. A count reads every such run, so it is repeated only when
 * something that the overview reads anyway suggests a change.
 */
import type { LoggedOperation } from '../../base/access/attribution.ts';
import type { ErrorGroup } from '../../base/reporting/activity.ts';
import { termFor } from '../../base/terms.ts';
import type { Mesh } from '../../node/mesh.ts';
import { retryingOf } from './actions.ts';
import type { FailureGroup, Failures } from './application-rows.ts';
import type { RunRow } from './overview.ts';
import { isTakingPart } from './runs.ts';
import { isBulkChange, unrepaired } from './words.ts';

type Count = ReturnType<Mesh['workflows']['select']>['count'];
type SelectionCount = Awaited<ReturnType<Count>>;

const by = ['kind', 'workflow', 'error', 'release'];
/** Runs also expire, or are deleted by code, without any sign. So a count is trusted only for this long. */
const trustedMs = 300_000;
/** While failures keep coming, the pause after a count is this many times as long as the count took. */
const restFactor = 20;
/** A group that no node remembers counts as trouble from this size on. The value is a guess. */
const manyFailures = 10;

/** What changes when runs fail or are repaired. */
export interface Signs {
  readonly errors: readonly ErrorGroup[];
  readonly runs: readonly RunRow[];
  readonly operations: readonly LoggedOperation[];
  readonly absent: readonly string[];
}

interface Counted extends SelectionCount {
  readonly fingerprint: string;
  readonly endedAt: number;
  readonly tookMs: number;
}

export class FailureCounter {
  readonly #workflows: Mesh['workflows'];
  #last: Counted | undefined;

  constructor(workflows: Mesh['workflows']) {
    this.#workflows = workflows;
  }

  async read(signs: Signs, options: Parameters<Count>[0]): Promise<Failures> {
    const fingerprint = fingerprintOf(signs);
    const now = performance.now();
    if (this.#last === undefined || isDue(this.#last, fingerprint, now)) {
      const count = await this.#workflows.select(unrepaired).count({ by, ...options });
      const endedAt = performance.now();
      this.#last = { ...count, fingerprint, endedAt, tookMs: endedAt - now };
    }
    const { groups, others } = this.#last;
    return { groups: groups.map((group) => rowOf(group, signs.errors)), others };
  }
}

function isDue(last: Counted, fingerprint: string, now: number): boolean {
  const ageMs = now - last.endedAt;
  return ageMs >= restFactor * last.tookMs && (fingerprint !== last.fingerprint || ageMs >= trustedMs);
}

function fingerprintOf({ errors, runs, operations, absent }: Signs): string {
  const telling = runs.filter((run) => run.state === 'failed' || run.rerunOf !== undefined || isBulkChange(run));
  const ends = telling.map(({ id, endedAt }) => [id, endedAt]);
  return JSON.stringify([errors.map(({ run }) => run).sort(), ends, operations[0], absent]);
}

function rowOf(group: SelectionCount['groups'][number], reported: readonly ErrorGroup[]): FailureGroup {
  const { values, count, example: run, latestAt = 0 } = group;
  const [kind, workflow = '', error, release] = by.map((field) => values[field]?.toString());
  const terms = [termFor('workflow', workflow), termFor('error', error), termFor('release', release), ...unrepaired];
  // With this bound, a retry takes only the runs that were counted, and a repeat of it takes none.
  const until = `until=${new Date(latestAt + 1).toISOString()}`;
  const report = reported.find((one) => one.workflow === workflow && one.error === error && one.release === release);
  return {
    sort: kind === undefined ? 'workflow' : 'kind',
    name: kind ?? workflow,
    workflow,
    error,
    release,
    count,
    run,
    latestAt,
    isTrouble: report?.isTrouble ?? count >= manyFailures,
    input: { where: terms.join(' ') },
    // A failed vote, bid or answer has been counted, so it cannot be repeated.
    acts: isTakingPart({ id: run, workflow }) ? [] : [retryingOf([...terms, until])],
  };
}
