/** Puts the lines of an export together from any source. It reads on only when its own reader does. */
import { homesInWords } from '../../../base/absent-homes.ts';
import { isQuorateError, messageOf } from '../../../base/errors.ts';
import { withoutStop } from '../../../base/reporting/printable.ts';
import type { Condition } from '../../../base/selection/conditions.ts';
import type { OrderingOptions } from '../../../protocols/store/options.ts';
import { isRetryable } from '../../../protocols/store/store.ts';
import type { DataType } from '../api/export.ts';
import { withoutErased } from '../erased.ts';
import { type ExportLine, exportVersion } from '../format/lines.ts';
import { idsPage } from '../validator/export-queries.ts';
import { AgentReader } from './agents.ts';
import { withoutUndefined } from './portions.ts';
import { documentsUnder, entriesUnder, numbersUnder } from './shared-data.ts';
import { failed, missing, omitted, type Reads, type Source, type SourceHome } from './source.ts';

export interface Wanted {
  /** Selects agents with their documents, in place of `only` and `prefix`. */
  readonly conditions: readonly Condition[] | undefined;
  readonly only: readonly DataType[];
  readonly prefix: string;
  /** Reads neither the lists nor the documents of agents. */
  readonly isTable: boolean;
  mayRead(type: DataType, name: string): boolean;
}

type Lines = AsyncGenerator<ExportLine, void>;

const neverOfAgents = 'runs, waiting and delayed messages, alarms that are ringing, streams, subscriptions and pauses';
const neverOfMesh =
  'tasks, schedules, variables, budgets, locks, votes, state machines, keys, bans, links, the operations log, the specs of supervised agents, and states and documents that only nodes hold';

const counted = {
  open: 'the open calls and messages of agents',
  conflicts: 'the conflicting saves of agents, apart from the winning one',
  unstored: 'selected agents of which the validators have nothing',
  erased: 'data of users who were erased since then',
};

export class Export {
  readonly #source: Source;
  readonly #wanted: Wanted;
  readonly #options: OrderingOptions;
  readonly #counts = { open: 0, conflicts: 0, unstored: 0, erased: 0 };
  /** Why each of these homes could not be read. */
  readonly #absent = new Map<string, string>();

  constructor(source: Source, wanted: Wanted, options: OrderingOptions) {
    this.#source = source;
    this.#wanted = wanted;
    this.#options = options;
  }

  async *lines(): Lines {
    const source = this.#source;
    const { conditions } = this.#wanted;
    const onAbsent = (home: string): void => void this.#absent.set(home, 'Its validators did not answer');
    const selected = conditions && (await source.select(conditions, onAbsent));
    const mark = { version: exportVersion, mesh: source.mesh, at: source.at };
    yield { type: 'export', ...mark };
    if (selected === undefined) for (const home of source.homes()) yield* this.#ifPresent(home, this.#allOf(home));
    else for await (const [home, ids] of selected) yield* this.#ifPresent(home, this.#agents(home, ids));
    yield* this.#omissions();
    yield { type: 'export-end', ...mark };
  }

  *#omissions(): Generator<ExportLine, void> {
    yield omitted(neverOfAgents);
    if (this.#wanted.conditions === undefined) yield omitted(neverOfMesh);
    for (const [sort, count] of Object.entries(this.#counts))
      if (count > 0) yield omitted(`${counted[sort as keyof typeof counted]} (${count})`);
    yield* this.#source.omitted;
    for (const [home, why] of this.#absent) yield missing(`some or all data of ${homesInWords([home])}. ${why}`);
  }

  /** The other homes are still of use if one fails. */
  async *#ifPresent({ name }: SourceHome, lines: Lines): Lines {
    try {
      if (!this.#absent.has(name)) yield* lines;
    } catch (error) {
      if (!isRetryable(error) || this.#options.signal?.aborted || this.#source.homes().length === 1) throw error;
      this.#absent.set(name, withoutStop(messageOf(error)));
    }
  }

  #readsOf({ client }: SourceHome): Reads {
    const options = this.#options;
    return {
      client,
      options,
      async onFailure(item, error) {
        if (options.signal?.aborted || isQuorateError(error, 'STOPPED')) throw error;
        // A lost value times out as an absent home does. Only this query tells them apart, by rejecting.
        if (isRetryable(error)) await client.query({ kind: 'exports.agents', ids: [] }, options);
        return failed(item, error);
      },
    };
  }

  async *#allOf(home: SourceHome): Lines {
    const { client } = home;
    const reads = this.#readsOf(home);
    const { only, prefix, mayRead } = this.#wanted;
    const options = this.#options;
    const hasFollowed = (owner: string | undefined): boolean =>
      owner !== undefined && only.includes('agents') && owner.startsWith(prefix) && mayRead('agents', owner);
    for (const type of only) {
      // The documents of an agent come directly after it, so that an import treats them as one.
      const names = { prefix, isWanted: (name: string, owner?: string) => mayRead(type, name) && !hasFollowed(owner) };
      if (type === 'agents') {
        for await (const { ids } of client.pages({ kind: 'exports.ids', prefix }, idsPage, ({ next }) => next, options))
          yield* this.#agents(home, ids);
      } else if (type === 'documents') yield* this.#finishAll(home, documentsUnder(reads, names));
      else if (type === 'maps') yield* this.#finishAll(home, entriesUnder(reads, names));
      else yield* this.#finishAll(home, numbersUnder(reads, type === 'counters' ? 'counter' : 'sequence', names));
    }
  }

  async *#agents(home: SourceHome, all: readonly string[]): Lines {
    const { conditions, only, isTable, mayRead } = this.#wanted;
    const reader = new AgentReader(this.#readsOf(home), {
      withLists: !isTable,
      wantsDocument: only.includes('documents') && !isTable ? (name) => mayRead('documents', name) : undefined,
      finish: (line) => this.#finish(home, line),
    });
    const ids = all.filter((id) => mayRead('agents', id));
    let unstored = ids.length;
    for await (const agents of this.#paced(home, reader.stored(ids))) {
      unstored -= agents.length;
      this.#counts.open += agents.filter(({ hasOpenCalls }) => hasOpenCalls).length;
      this.#counts.conflicts += agents.filter(({ hasConflict }) => hasConflict).length;
      yield* reader.lines(agents);
    }
    if (conditions !== undefined) this.#counts.unstored += unstored;
  }

  async *#paced<Page>(home: SourceHome, pages: AsyncIterator<Page>): AsyncGenerator<Page, void> {
    for (;;) {
      const { done, value } = await home.inTurn(() => pages.next());
      if (done) return;
      yield value;
    }
  }

  async *#finishAll(home: SourceHome, pages: AsyncIterator<ExportLine[]>): Lines {
    for await (const page of this.#paced(home, pages))
      yield* (await Promise.all(page.map((line) => this.#finish(home, line)))).filter((line) => line !== undefined);
  }

  /** Adds where and when a line is from. Resolves with undefined if its user has been erased since. */
  async #finish<Line extends ExportLine>({ name, at }: SourceHome, read: Line): Promise<Line | undefined> {
    if (read.type === 'omitted') return read;
    const { present } = this.#source;
    const line = withoutUndefined({ ...read, home: name || undefined, at, ...(present && { revision: undefined }) });
    const kept = present === undefined ? line : await withoutErased(present, line, this.#options);
    if (kept === undefined) this.#counts.erased += 1;
    return kept;
  }
}
