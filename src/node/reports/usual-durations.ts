/**
 * How long the steps, undos and code of a workflow usually take. It is read from the journals of the latest runs, and only
 * once something has taken minutes. So it outlasts deploys, all nodes agree on it, and an ordinary run pays nothing.
 */
import { ignoring } from '../../base/catching.ts';
import { keepNewest } from '../../base/collections/maps.ts';
import type { ReadOptions } from '../../protocols/store/options.ts';
import { isExpected, type Store } from '../../protocols/store/store.ts';
import { entriesOf } from '../../work/workflows/handles/journal-pages.ts';
import type { Entry } from '../../work/workflows/journal/commands.ts';
import { type Head, listSchema } from '../../work/workflows/journal/replies.ts';
import type { Pending } from '../../work/workflows/reporter.ts';

/** The longest time of each step, of each undo, and of the code between them. */
type Durations = Map<string, number>;
type Reader = Pick<Store, 'home' | 'client' | 'clock'>;

/** How many runs are listed, and how many pages of newer runs are passed to find them. */
const [maxListed, maxPages] = [100, 50];
/** Of how many latest and how many longest runs the journals are read, and how many entries of each. */
const [maxRead, maxEntries] = [5, 2_000];
const maxSamples = 500;
export const sampleMs = 60_000;
const reading: ReadOptions = { consistency: 'local' };

/** Names such as `page 17` count as one step. */
const keyOf = (sort: string, name = ''): string => `${sort} ${name.replace(/\d+/g, '#')}`;
const anyStep = 'any step';
/** The code may run after these entries. */
const resumes: ReadonlySet<string> = new Set(['taken', 'done', 'failed']);

function addDurations(into: Durations, entries: readonly Entry[]): Durations {
  const note = (key: string, ms: number): void => void into.set(key, Math.max(into.get(key) ?? 0, ms));
  let resumedAt: number | undefined;
  for (const { kind, name, at, tookMs, tries } of entries) {
    // Only steps have attempts. A sleep or an approval takes long by design.
    if (kind === 'done' && tries !== undefined)
      for (const key of [keyOf('step', name), anyStep]) note(key, tookMs ?? 0);
    if (kind === 'undone') note(keyOf('undo', name), tookMs ?? 0);
    if (resumedAt !== undefined && kind !== 'left' && kind !== 'lost')
      note(keyOf('code'), at - resumedAt - (tookMs ?? 0));
    resumedAt = resumes.has(kind) ? at : undefined;
  }
  return into;
}

export class UsualDurations {
  readonly #samples = new Map<string, { readonly at: number; readonly durations: Promise<Durations> }>();

  /** Resolves with undefined if no like work is known to have succeeded. `own` is the journal of the run that waits. */
  async of(
    store: Reader,
    workflow: string,
    { sort, name }: Pending,
    own: readonly Entry[],
  ): Promise<number | undefined> {
    const done = await this.#sample(store, workflow, 'done');
    // The code of this run has not come to its end yet, so its earlier parts say nothing of that.
    if (sort === 'code') return done.get(keyOf(sort));
    const all = [done, addDurations(new Map(), own)];
    if (sort === 'undo')
      for (const state of ['cancelled', 'failed'] as const) all.push(await this.#sample(store, workflow, state));
    const longest = (key: string): number | undefined => {
      const known = all.flatMap((durations) => durations.get(key) ?? []);
      return known.length === 0 ? undefined : Math.max(...known);
    };
    // An undo that has never run is like its step, and a step that a deploy has added like the slowest other one.
    return longest(keyOf(sort, name)) ?? longest(keyOf('step', name)) ?? done.get(anyStep);
  }

  async hasSucceeded(store: Reader, workflow: string): Promise<boolean> {
    return (await this.#sample(store, workflow, 'done')).size > 0;
  }

  #sample(store: Reader, workflow: string, state: 'done' | 'cancelled' | 'failed'): Promise<Durations> {
    const [key, now] = [JSON.stringify([store.home, workflow, state]), store.clock.now()];
    const known = this.#samples.get(key);
    if (known !== undefined && now - known.at < sampleMs) return known.durations;
    const durations: Durations = new Map();
    // Without an answer nothing is known, and another finding says why.
    const read = readInto(durations, store, { kind: 'journal.list', workflow, state }).catch(ignoring(isExpected));
    const sample = { at: now, durations: read.then(() => durations) };
    keepNewest(this.#samples, key, sample, maxSamples);
    return sample.durations;
  }
}

async function readInto(
  durations: Durations,
  { client }: Reader,
  query: { readonly kind: string; readonly workflow: string; readonly state: string },
): Promise<void> {
  const listed: Head[] = [];
  let pages = 0;
  for await (const { runs } of client.pages(query, listSchema, ({ next }) => next, reading)) {
    listed.push(...runs);
    if (listed.length >= maxListed || ++pages === maxPages) break;
  }
  // Quick runs may be many, and would push the slow ones out of the latest.
  const tookMs = ({ startedAt, endedAt = startedAt }: Head): number => endedAt - startedAt;
  const longest = listed.slice(maxRead, maxListed).sort((a, b) => tookMs(b) - tookMs(a));
  for (const { id } of [...listed.slice(0, maxRead), ...longest.slice(0, maxRead)])
    addDurations(durations, (await outlineOf(client, id).catch(ignoring('NOT_FOUND'))) ?? []);
}

async function outlineOf(client: Reader['client'], id: string): Promise<Entry[]> {
  const entries: Entry[] = [];
  for await (const entry of entriesOf(client, { kind: 'journal.outline', id, details: true }, {}, reading))
    if (entries.push(entry) === maxEntries) break;
  return entries;
}
