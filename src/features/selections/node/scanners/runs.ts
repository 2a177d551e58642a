/** Implements `workflows.select`. The validators of each home filter their runs, and this node merges them by date. */

import * as v from 'valibot';
import { errorGroupOf, originOf } from '../../../../base/reporting/error-group.ts';
import { hiddenWorkflow, nameOfWorkflow, storedRunId } from '../../../../base/reporting/run-names.ts';
import type { Where } from '../../../../base/selection/conditions.ts';
import {
  type Condition,
  checkExcluded,
  checkHomes,
  conditionsOf,
  excludedOf,
  homeTest,
  valuesOf,
} from '../../../../base/selection/conditions.ts';
import { fieldTest, type Path } from '../../../../base/selection/criteria.ts';
import { ofRuns } from '../../../../base/selection/vocabularies.ts';
import { explainThrown, type Thrown } from '../../../../base/thrown.ts';
import type { Value } from '../../../../base/value.ts';
import { decodedAs } from '../../../../protocols/store/declare.ts';
import { parseReply, unwrap } from '../../../../protocols/store/store.ts';
import { type Home, type Homes, widestOf } from '../../../../work/homes/homes.ts';
import { askEach, distinct, homesUnder, merged, reportAbsent } from '../../../../work/homes/listing.ts';
import type { RunReader } from '../../../../work/workflows/handles/run-reader.ts';
import { headSchema, namesSchema } from '../../../../work/workflows/journal/replies.ts';
import type { RunPageOptions, SelectedRun } from '../../api/runs.ts';
import type { ScanOptions, Selection } from '../../api/selection.ts';
import { selectedSchema } from '../../validator/queries.ts';
import type { Pace } from '../pace.ts';
import { type Resumed, type Scanner, type ScanStep, selectionOf } from '../scan.ts';
import type { Extent } from '../sites.ts';
import { type Range, readCursor, writeCursor } from './run-cursor.ts';

export interface RunScanParts extends Extent {
  readonly homes: Homes;
  readonly readerAt: (home: Home) => RunReader;
}

export const selectRuns = (parts: RunScanParts, where: Where): Selection<SelectedRun, RunPageOptions> =>
  selectionOf(
    new RunScanner(parts, conditionsOf(where, ofRuns, widestOf(parts.homes).store.clock.wallNow())),
    parts.loadSites,
  );

/** A step within one home. `rest` is what remains to be read there, if anything does. */
interface HomeStep {
  readonly home: string;
  readonly order: number;
  readonly rest?: Range;
  readonly item?: SelectedRun | undefined;
}

/** A count has `fields` and no `limit`. Its runs then have only these fields, their error and their home. */
type Reading = RunPageOptions & { readonly fields?: readonly string[] };

type Found = v.InferOutput<typeof selectedSchema>['runs'];

class RunScanner implements Scanner<SelectedRun, RunPageOptions> {
  readonly vocabulary = ofRuns;
  readonly pageOptions = { oldestFirst: v.optional(v.boolean('must be true or false')) };
  readonly conditions: readonly Condition[];
  readonly #parts: RunScanParts;

  constructor(parts: RunScanParts, conditions: readonly Condition[]) {
    this.#parts = parts;
    this.conditions = conditions;
  }

  async start({ signal, timeoutMs, onAbsent }: ScanOptions): Promise<string> {
    const wait = { signal, timeoutMs };
    const rangeOf = async ({ name, store }: Home): Promise<readonly [string, Range]> => {
      const end = unwrap(await store.client.query({ kind: 'journal.end' }, wait));
      return [name, [0, parseReply(v.number(), end)]];
    };
    const homes = await this.#homes(wait);
    const ranges = new Map(await askEach(homes, rangeOf, onAbsent));
    await this.#checkExcludedNames(
      homes.filter(({ name }) => ranges.has(name)),
      wait,
    );
    return writeCursor(ranges);
  }

  async *items(options: Resumed<Reading>, pace: Pace): AsyncGenerator<ScanStep<SelectedRun>, void> {
    const ranges = readCursor(options.after);
    const homes = this.#parts.homes.all().filter(({ name }) => ranges.has(name));
    // A node that has just started may not know every home of a cursor yet.
    const isUnknown = (name: string): boolean =>
      !homes.some((home) => home.name === name) && !this.#parts.homes.isForgotten(name);
    reportAbsent(new Map([...ranges.keys()].filter(isUnknown).map((name) => [name, undefined])), options.onAbsent);
    const stepsIn = (home: Home) => this.#stepsIn(home, ranges.get(home.name) as Range, options, pace);
    const cursor = (): string => writeCursor(ranges);
    for await (const { home, rest, item } of merged(homes, stepsIn, ({ order }) => order, options.onAbsent)) {
      if (rest === undefined) ranges.delete(home);
      else ranges.set(home, rest);
      yield { item, cursor };
    }
  }

  counted(paths: readonly Path[], options: Resumed<ScanOptions>, pace: Pace): AsyncIterable<ScanStep<SelectedRun>> {
    const fields = new Set(['id', 'changedAt', ...paths.flat()]).difference(new Set(['error', 'home']));
    return this.items({ ...options, fields: [...fields] }, pace);
  }

  /** Returns the homes that can have matches, so that the absence of another one does not matter. */
  async #homes(wait: ScanOptions): Promise<readonly Home[]> {
    const { homes } = this.#parts;
    checkHomes(this.conditions, homes.all());
    const owners = valuesOf(this.conditions, 'agent') ?? valuesOf(this.conditions, 'kind');
    const possible = owners?.every((owner) => owner !== null)
      ? distinct((await Promise.all(owners.map((owner) => homesUnder(homes, `${owner}/`, wait)))).flat())
      : homes.all();
    return possible.filter(({ name }) => homeTest(this.conditions)(name));
  }

  async #checkExcludedNames(homes: readonly Home[], wait: ScanOptions): Promise<void> {
    if (['workflow', 'kind', 'action'].every((field) => excludedOf(this.conditions, field).length === 0)) return;
    const workflows: string[] = [];
    for (const { store } of homes) {
      const pages = store.client.pages({ kind: 'journal.names' }, namesSchema, ({ next }) => next, wait);
      for await (const { names } of pages) workflows.push(...names, ...names.map(nameOfWorkflow));
    }
    const calls = workflows.map((name) => /^(.+?)\.((?:answers\.)?[^.]+)$/s.exec(name));
    checkExcluded(this.conditions, 'workflow', workflows);
    checkExcluded(
      this.conditions,
      'kind',
      calls.flatMap((call) => call?.[1] ?? []),
    );
    checkExcluded(
      this.conditions,
      'action',
      calls.flatMap((call) => call?.[2] ?? []),
    );
  }

  async *#stepsIn(home: Home, range: Range, options: Reading, pace: Pace): AsyncGenerator<HomeStep, void> {
    const { oldestFirst = false, limit: heads, fields, signal, timeoutMs } = options;
    const wait = { signal, timeoutMs };
    const query = { kind: 'journal.select', tests: this.conditions.flatMap(testsOf), oldestFirst, heads, fields };
    const stepAt = ({ number, at }: { readonly number: number; readonly at: number }) => ({
      home: home.name,
      order: oldestFirst ? at : -at,
      rest: (oldestFirst ? [number, range[1]] : [range[0], number]) as Range,
    });
    for (let [above, below] = range; ; ) {
      const { runs, items, next } = await pace.read(home.store, async () => {
        const answer = await home.store.client.query({ ...query, above, below }, wait);
        const page = parseReply(selectedSchema, unwrap(answer));
        return { ...page, items: await this.#itemsOf(home, page.runs, wait) };
      });
      for (const [at, run] of runs.entries()) {
        const item = items[at] as SelectedRun;
        if (this.#parts.scope?.hasRun(item.id) === false) continue;
        if (this.conditions.every((condition) => errorPasses(condition, item))) yield { ...stepAt(run), item };
      }
      if (next === undefined) break;
      yield stepAt(next);
      [above, below] = stepAt(next).rest;
    }
    yield { home: home.name, order: Number.NEGATIVE_INFINITY };
  }

  async #itemsOf(home: Home, runs: Found, wait: ScanOptions): Promise<SelectedRun[]> {
    const reader = this.#parts.readerAt(home);
    const heads = runs.flatMap(({ head }) => (head === undefined ? [] : parseReply(headSchema, head)));
    const statuses = await reader.statusesOf(heads, wait);
    const failures = await Promise.all(
      runs.map(({ error }) => error && (plainFailure(error) ?? reader.loadFailure(error, wait))),
    );
    return runs.map(({ facts }, at) => {
      const failure = failures[at];
      const added = { home: home.name, failure, error: failure && errorGroupOf(failure), keptFor: heads[at]?.keptFor };
      return Object.assign(facts, statuses[at], added) as SelectedRun;
    });
  }
}

const data = v.optional(v.record(v.string(), v.any()));
const plainThrown: v.GenericSchema = v.strictObject({
  ...v.entriesFromList(['name', 'message'], v.string()),
  ...v.entriesFromList(['code', 'base'], v.optional(v.string())),
  ...v.entriesFromList(['data', 'fields'], data),
  cause: v.optional(v.lazy(() => plainThrown)),
});

/** Returns a stored error that is a `Thrown` as it is. `loadFailure` builds an `Error`, which would dominate a count. */
function plainFailure(stored: Uint8Array): Thrown | undefined {
  return decodedAs(plainThrown, stored, stored.length) as Thrown | undefined;
}

/** The runs of votes and bids are shown under other names than they are stored under. A term may use either. */
const storedSpellings = new Map([
  ['id', storedRunId],
  ['origin', storedRunId],
  ['workflow', hiddenWorkflow],
]);

/** Returns what the validators can check of a condition. */
function testsOf([[field = ''], value, op]: Condition): Value[] {
  if (field === 'home') return [];
  // Only failed runs have errors, and those have an index.
  if (field === 'error') return op === 'in' && fieldTest(op, value)(null) ? [] : [['state', ['failed'], 'in']];
  const stored = storedSpellings.get(field);
  if (stored === undefined || !Array.isArray(value)) return [[field, value, op]];
  return [[field, [...new Set([...value, ...value.map((one) => one && stored(one))])], op]];
}

/** `error~` also searches the whole message with its causes, because the field `error` lacks ids and numbers. */
function errorPasses([[field], value, op]: Condition, { error, failure }: SelectedRun): boolean {
  if (field !== 'error') return true;
  const passes = fieldTest(op, value);
  // Only the original error is searched. Those that wrap it quote ids, in which `error~503` would match by chance.
  return passes(error) || (op === 'contains' && failure !== undefined && passes(explainThrown(originOf(failure))));
}
