/**
 * Counts the failed runs and tasks that nobody has repaired, by error. A count reads them all, so it is repeated only
 * when something that the overview reads anyway suggests a change.
 */

import type { LoggedOperation } from '../../base/access/attribution.ts';
import type { ErrorGroup } from '../../base/reporting/activity.ts';
import { isRefusal } from '../../base/reporting/error-group.ts';
import { termFor } from '../../base/terms.ts';
import type { Mesh } from '../../node/mesh.ts';
import { repeatingOf, retryingOf } from './actions.ts';
import type { FailedTasks, FailureGroup, Failures } from './application-rows.ts';
import type { QueueRow, RunRow } from './overview.ts';
import { isTakingPart, restFactor } from './runs.ts';
import { isBulkChange, notRejected, unrepaired } from './words.ts';
import { isConcerning, manyFailures } from './work-concerns.ts';

type Count = ReturnType<Mesh['workflows']['select']>['count'];
type SelectionCount = Awaited<ReturnType<Count>>;
type Part = SelectionCount['groups'][number];

const by = ['kind', 'workflow', 'error', 'release'];
const [maxGroups, maxCounted] = [100, 1_000];
/** Runs also expire, or are deleted by code, without any sign. So a count is trusted only for this long. */
const trustedMs = 300_000;

/** What changes when runs fail or are repaired. */
export interface Signs {
  readonly errors: readonly ErrorGroup[];
  readonly runs: readonly RunRow[];
  readonly operations: readonly LoggedOperation[];
  readonly absent: readonly string[];
}

interface Counted extends SelectionCount {
  readonly absent: readonly string[];
  readonly fingerprint: string;
  readonly endedAt: number;
  readonly tookMs: number;
}

type CountOptions = Parameters<Count>[0];

/** Keeps the last count of a selection, until its signs change or it is too old. */
class KeptCount {
  #last: Counted | undefined;

  async read(count: Count, signs: unknown, known: readonly string[], options: CountOptions): Promise<Counted> {
    const now = performance.now();
    if (this.#last === undefined || isDue(this.#last, JSON.stringify([signs, known]), now)) {
      const missed = new Set(known);
      const counted = await count({ ...options, onAbsent: (home) => void missed.add(home) });
      const [endedAt, absent] = [performance.now(), [...missed].sort()];
      // A count that lacks a home is repeated as soon as that home answers.
      const fingerprint = JSON.stringify([signs, absent]);
      this.#last = { ...counted, absent, fingerprint, endedAt, tookMs: endedAt - now };
    }
    return this.#last;
  }
}

export class FailureCounter {
  readonly #mesh: Pick<Mesh, 'workflows' | 'tasks'>;
  readonly #runs = new KeptCount();
  readonly #tasks = new KeptCount();

  constructor(mesh: Pick<Mesh, 'workflows' | 'tasks'>) {
    this.#mesh = mesh;
  }

  async readTasks(queues: readonly QueueRow[], signs: Signs, options: CountOptions): Promise<FailedTasks[]> {
    const failed = queues.flatMap(({ queue, tasks, shown }) => {
      const times = shown.flatMap(({ state, changedAt }) => (state === 'failed' ? changedAt : []));
      return tasks['failed'] ? [queue, tasks['failed'], times] : [];
    });
    const count: Count = (given) => this.#mesh.tasks.select('state=failed').count({ ...given, by: ['queue', 'error'] });
    const { groups, others } = await this.#tasks.read(count, [failed, signs.operations[0]], signs.absent, options);
    return groups.map(({ values: { queue, error }, count, latestAt = 0 }) => ({
      queue: String(queue),
      error: error?.toString(),
      count,
      latestAt,
      hasOthers: others > 0,
    }));
  }

  async read(signs: Signs, options: CountOptions): Promise<Failures> {
    const count: Count = (given) =>
      this.#mesh.workflows
        .select([...unrepaired, notRejected])
        .count({ ...given, by: [...by, 'owed'], limit: maxCounted });
    const { groups, others, absent } = await this.#runs.read(count, signsOfRuns(signs), signs.absent, options);
    const alike = Map.groupBy(groups, ({ values }) => JSON.stringify(by.map((field) => values[field])));
    const rows = Array.from(alike.values(), (parts) => rowOf(parts, signs.errors));
    // Large groups of old routine failures must not hide a small one that is a concern.
    const isNotable = (row: FailureGroup): number => Number(isConcerning(row, Date.now()));
    const left = rows.sort((a, b) => isNotable(b) - isNotable(a) || b.count - a.count).splice(maxGroups);
    const all = left.reduce((sum, row) => sum + row.count, others);
    return { groups: rows.sort((a, b) => b.count - a.count), others: all, absent };
  }
}

function isDue(last: Counted, fingerprint: string, now: number): boolean {
  const ageMs = now - last.endedAt;
  return ageMs >= restFactor * last.tookMs && (fingerprint !== last.fingerprint || ageMs >= trustedMs);
}

function signsOfRuns({ errors, runs, operations }: Signs): unknown {
  const telling = runs.filter((run) => run.state === 'failed' || run.rerunOf !== undefined || isBulkChange(run));
  const ends = telling.map(({ id, endedAt }) => [id, endedAt]);
  return [errors.map(({ run }) => run).sort(), ends, operations[0]];
}

/** `parts` are the owed and the other runs with one error, as far as there are any. */
function rowOf(parts: readonly Part[], reported: readonly ErrorGroup[]): FailureGroup {
  const latest = parts.reduce((a, b) => ((b.latestAt ?? 0) > (a.latestAt ?? 0) ? b : a));
  const { values, example: run, latestAt = 0 } = latest;
  const count = parts.reduce((sum, part) => sum + part.count, 0);
  const owed = parts.find((part) => part.values['owed'] === true)?.count ?? 0;
  const [kind, workflow = '', error, release] = by.map((field) => values[field]?.toString());
  const terms = [termFor('workflow', workflow), termFor('error', error), termFor('release', release), ...unrepaired];
  // With this bound, a retry takes only the runs that were counted, and a repeat of it takes none.
  const counted = [...terms, `until=${new Date(latestAt + 1).toISOString()}`];
  const acts = [...(owed > 0 ? [retryingOf(counted)] : []), ...(count > owed ? [repeatingOf(counted)] : [])];
  const report = reported.find((one) => one.workflow === workflow && one.error === error && one.release === release);
  return {
    sort: kind === undefined ? 'workflow' : 'kind',
    name: kind ?? workflow,
    workflow,
    error,
    release,
    count,
    owed,
    run,
    latestAt,
    isTrouble: report?.isTrouble ?? (count >= manyFailures && !isRefusal(error ?? '')),
    input: { where: terms.join(' ') },
    // A failed vote, bid or answer has been counted, so it cannot be repeated.
    acts: isTakingPart({ id: run, workflow }) ? [] : acts,
  };
}
