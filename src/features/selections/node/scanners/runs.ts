/** Implements `workflows.select`. The validators of each home filter their runs, and this node merges them by date. */

import * as v from 'valibot';
import { errorGroupOf } from '../../../../base/reporting/error-group.ts';
import { hiddenWorkflow, nameOfWorkflow, storedRunId } from '../../../../base/reporting/run-names.ts';
import { type Condition, valuesOf, type Where } from '../../../../base/selection/conditions.ts';
import { fieldTest } from '../../../../base/selection/criteria.ts';
import { ofRuns } from '../../../../base/selection/vocabularies.ts';
import type { Value } from '../../../../base/value.ts';
import { bytes, whole } from '../../../../protocols/store/declare.ts';
import { parseReply, unwrap } from '../../../../protocols/store/store.ts';
import type { Home } from '../../../../work/homes/homes.ts';
import { distinct, homesUnder } from '../../../../work/homes/listing.ts';
import type { RunReader } from '../../../../work/workflows/handles/run-reader.ts';
import { headSchema, namesSchema } from '../../../../work/workflows/journal/replies.ts';
import type { RunPageOptions, SelectedRun } from '../../api/runs.ts';
import type { ScanOptions, Selection } from '../../api/selection.ts';
import { bulkWorkflow, maxKeys, selectedSchema } from '../../validator/queries.ts';
import type { Touched } from '../changes.ts';
import { plainFailure } from './failures.ts';
import { type Mark, type Reading, type Row, type Shelf, selectWork, type WorkParts } from './work.ts';

export interface RunScanParts extends WorkParts {
  readonly readerAt: (home: Home) => RunReader;
}

export const selectRuns = (parts: RunScanParts, where: Where): Selection<SelectedRun, RunPageOptions> =>
  selectWork(parts, where, ofRuns, (conditions) => new RunShelf(parts, conditions));

/** The numbers that are still to be read, without the bounds. A run keeps its number, and later runs get higher ones. */
type Range = readonly [above: number, below: number];
type Page = v.InferOutput<typeof selectedSchema>;
type Found = Page['runs'][number];
type RunReading = Reading<RunPageOptions>;
type Numbered = readonly [number: number, id: string];

const approvalFields = ['approval', 'question', 'askedAt'];
const valueFields = ['input', ...approvalFields];
const noFacts = new Set(['error', 'home', 'change', 'halted', ...valueFields]);

/** The runs of `Reading.only` in each home, by rising number. */
const numbered = new WeakMap<Touched, Map<string, readonly Numbered[]>>();

class RunShelf implements Shelf<SelectedRun, Range, RunPageOptions> {
  readonly places = v.strictTuple([whole(), whole()]);
  readonly pageOptions = { oldestFirst: v.optional(v.boolean('must be true or false')) };
  readonly valueFields = valueFields;
  readonly hasBlindPlaces = true;
  readonly #parts: RunScanParts;
  readonly #conditions: readonly Condition[];

  constructor(parts: RunScanParts, conditions: readonly Condition[]) {
    this.#parts = parts;
    this.#conditions = conditions;
  }

  checks([[field = '']]: Condition): boolean {
    return !noFacts.has(field);
  }

  async homes(wait: ScanOptions): Promise<readonly Home[]> {
    const { homes } = this.#parts;
    const owners = valuesOf(this.#conditions, 'agent') ?? valuesOf(this.#conditions, 'kind');
    if (!owners?.every((owner) => owner !== null)) return homes.all();
    return distinct((await Promise.all(owners.map((owner) => homesUnder(homes, `${owner}/`, wait)))).flat());
  }

  async namesOf(field: string, homes: readonly Home[], { signal, timeoutMs }: ScanOptions): Promise<string[]> {
    const workflows: string[] = [];
    for (const { store } of homes) {
      const pages = store.client.pages({ kind: 'journal.names' }, namesSchema, ({ next }) => next, {
        signal,
        timeoutMs,
      });
      for await (const { names } of pages) workflows.push(...names, ...names.map(nameOfWorkflow));
    }
    if (field === 'workflow') return workflows;
    return workflows.flatMap((name) => /^(.+?)\.((?:answers\.)?[^.]+)$/s.exec(name)?.[field === 'kind' ? 1 : 2] ?? []);
  }

  async first({ store }: Home, wait: ScanOptions): Promise<Range> {
    return [0, parseReply(v.number(), unwrap(await store.client.query({ kind: 'journal.end' }, wait)))];
  }

  async read(home: Home, range: Range, reading: RunReading): ReturnType<Shelf<SelectedRun, Range>['read']> {
    const { oldestFirst = false, only } = reading;
    const markAt = ({ number, at }: NonNullable<Page['next']>): Mark<Range> => ({
      order: oldestFirst ? at : -at,
      rest: oldestFirst ? [number, range[1]] : [range[0], number],
    });
    const { runs, next } = await (only ? this.#askAmong(only, home, range, reading) : this.#ask(home, range, reading));
    const seen = runs.filter(({ facts }) => this.#parts.scope?.hasRun(facts['id'] as string) !== false);
    const items = await this.#itemsOf(home, seen, reading.wait);
    const rows = seen.map(
      (run, at): Row<SelectedRun, Range> => ({
        ...markAt(run),
        id: run.facts['id'] as string,
        beganAt: run.facts['startedAt'] as number | undefined,
        item: items[at] as () => SelectedRun,
        values: (matches) => this.#valuesOf(home, run, reading, matches),
      }),
    );
    return { rows, next: next && markAt(next) };
  }

  async #ask(home: Home, [above, below]: Range, reading: RunReading, more: readonly Value[] = []): Promise<Page> {
    const { oldestFirst = false, limit: heads, needed, wait } = reading;
    const conditions = this.#conditions;
    const counted = new Set(['id', 'changedAt', ...(needed.has('change') ? ['startedAt'] : []), ...needed]);
    const isAsking = conditions.some(needsApproval);
    const query = {
      kind: 'journal.select',
      tests: [...more, ...conditions.flatMap(testsOf), ...(isAsking ? [['open', [true], 'in']] : [])],
      above,
      below,
      oldestFirst,
      heads,
      fields: heads === undefined ? [...counted.difference(noFacts)] : undefined,
      ...(needed.has('input') && { inputs: true }),
      ...(approvalFields.some((field) => needed.has(field)) && { approvals: isAsking ? 'required' : 'optional' }),
      ...(valuesOf(conditions, 'workflow')?.includes(bulkWorkflow) && { bulk: true }),
    };
    return parseReply(selectedSchema, unwrap(await home.store.client.query(query, wait)));
  }

  /** Looks up the next of these runs by their ids, so that no other run is read. */
  async #askAmong(touched: Touched, home: Home, range: Range, reading: RunReading): Promise<Page> {
    const all = await numbersOf(touched, home, reading.wait);
    const left = all.filter(([number]) => number > range[0] && number < range[1]);
    const some = (reading.oldestFirst ? left : left.reverse()).slice(0, maxKeys);
    const [last] = some.at(-1) ?? [];
    if (last === undefined) return { runs: [] };
    const within: Range = reading.oldestFirst ? [range[0], last + 1] : [last - 1, range[1]];
    const { runs, next } = await this.#ask(home, within, reading, [['id', some.map(([, id]) => id), 'in']]);
    const at = runs.at(-1)?.at ?? (reading.oldestFirst ? 0 : Number.MAX_SAFE_INTEGER);
    return { runs, next: next ?? { number: last, at } };
  }

  /** Reads the runs together, and if that fails, each alone. */
  async #itemsOf(home: Home, runs: readonly Found[], wait: ScanOptions): Promise<(() => SelectedRun)[]> {
    const reader = this.#parts.readerAt(home);
    try {
      const heads = runs.flatMap(({ head }) => (head === undefined ? [] : parseReply(headSchema, head)));
      const statuses = await reader.statusesOf(heads, wait);
      const failures = await Promise.all(
        runs.map(({ error }) => error && (plainFailure(error) ?? reader.loadFailure(error, wait))),
      );
      return runs.map(({ facts }, at) => () => {
        const failure = failures[at];
        const added = {
          home: home.name,
          failure,
          error: failure && errorGroupOf(failure),
          keptFor: heads[at]?.keptFor,
        };
        return Object.assign(facts, statuses[at], added) as SelectedRun;
      });
    } catch (error) {
      const rethrow = (): never => {
        throw error;
      };
      if (runs.length === 1) return [rethrow];
      return (await Promise.all(runs.map((run) => this.#itemsOf(home, [run], wait)))).flat();
    }
  }

  /** A run matches if one of its open approvals does. It then has the values of the oldest such approval. */
  async #valuesOf(
    { store: { client } }: Home,
    { facts, input: stored, approvals = [] }: Found,
    { needed, wait }: RunReading,
    matches: (values: object) => boolean,
  ): Promise<object> {
    const id = facts['id'] as string;
    const isShown = (await this.#parts.scope?.showsValues(id)) ?? true;
    const load = async (value: Uint8Array | undefined): Promise<Value> =>
      isShown && value !== undefined ? client.loadValue(value, wait) : undefined;
    const questionOf = async (waitId: string, given: Uint8Array | undefined): Promise<Value> => {
      const query = { kind: 'journal.question', id, wait: waitId };
      return load(given ?? parseReply(v.optional(bytes()), unwrap(await client.query(query, wait))));
    };
    const input = await load(stored);
    const all: (readonly [id: string, values: object])[] = [];
    for (const [waitId, approval, askedAt, given] of approvals) {
      const question = needed.has('question') ? await questionOf(waitId, given) : undefined;
      all.push([waitId, { input, approval, askedAt, question }]);
    }
    const matching = all.filter(([, values]) => matches(values));
    return { input, ...(matching[0] ?? all[0])?.[1], approvalIds: matching.map(([waitId]) => waitId) };
  }
}

async function numbersOf(touched: Touched, { name, store }: Home, wait: ScanOptions): Promise<readonly Numbered[]> {
  const byHome = numbered.get(touched) ?? new Map<string, readonly Numbered[]>();
  numbered.set(touched, byHome);
  const known = byHome.get(name);
  if (known !== undefined) return known;
  const ids = [...touched.keys()].map(storedRunId);
  const found: Numbered[] = [];
  for (let at = 0; at < ids.length; at += maxKeys) {
    const tests = [['id', ids.slice(at, at + maxKeys), 'in']];
    const query = { kind: 'journal.select', tests, below: Number.MAX_SAFE_INTEGER, oldestFirst: true, fields: ['id'] };
    for (let above: number | undefined = 0; above !== undefined;) {
      const { runs, next }: Page = parseReply(
        selectedSchema,
        unwrap(await store.client.query({ ...query, above }, wait)),
      );
      for (const { number, facts } of runs) found.push([number, facts['id'] as string]);
      above = next?.number;
    }
  }
  byHome.set(
    name,
    found.sort(([a], [b]) => a - b),
  );
  return found;
}

/** Whether a condition is only for runs with an open approval. Like `error!=`, `approval!=` is. */
const needsApproval = ([[field = ''], value, op]: Condition): boolean =>
  approvalFields.includes(field) && !(op === 'in' && fieldTest(op, value)(null));

/** The runs of votes and bids are shown under other names than they are stored under. A term may use either. */
const storedSpellings = new Map([
  ['id', storedRunId],
  ['origin', storedRunId],
  ['workflow', hiddenWorkflow],
]);

/** Returns what the validators can check of a condition. */
function testsOf([[field = ''], value, op]: Condition): Value[] {
  // Only failed runs have errors, and those have an index.
  if (field === 'error') return op === 'in' && fieldTest(op, value)(null) ? [] : [['state', ['failed'], 'in']];
  if (noFacts.has(field)) return [];
  const stored = storedSpellings.get(field);
  if (stored === undefined || !Array.isArray(value)) return [[field, value, op]];
  return [[field, [...new Set([...value, ...value.map((one) => one && stored(one))])], op]];
}
