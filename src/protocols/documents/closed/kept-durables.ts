/**
 * Keeps the kept documents level with this mesh's validators: it fetches durable ones that no holder has brought, hands
 * in what it has carried, and drops what was deleted. Unlike the review, it asks only about what has changed.
 */
import { ignoring, isOneOf } from '../../../base/catching.ts';
import { messageOf } from '../../../base/errors.ts';
import type { Runtime } from '../../../base/runtime/runtime.ts';
import { untilAborted, within } from '../../../base/runtime/waiting.ts';
import { byName, differences, type Item, tagOf } from '../../../crdt/documents/comparison.ts';
import { below, covers, type Names } from '../../../crdt/documents/names.ts';
import type { OrderingOptions } from '../../store/options.ts';
import type { Change } from '../copies/document-copy.ts';
import type { DocumentStore } from '../copies/document-store.ts';
import type { Holders } from '../holders.ts';
import { reachMs } from '../keeper.ts';
import type { Keeping } from '../keeping.ts';
import { nameIn } from '../keys.ts';
import type { Standings } from '../standings.ts';
import { mostSummedByValidators, type Standing, type UpdateLog, unavailable } from '../update-log.ts';
import type { HeldDocuments } from './held-documents.ts';
import { exchangesAtOnce, Reconciler } from './reconciler.ts';

/** The holder that has made a change normally brings it first, and has handed it in. */
const afterChangeMs = 2_000;

export interface KeptDurablesParts extends Pick<Runtime, 'clock' | 'rng'> {
  readonly updateLog: UpdateLog;
  readonly standings: Standings;
  readonly holders: Holders;
  readonly keeping: Keeping;
  readonly store: DocumentStore;
  readonly held: HeldDocuments;
  /** Exchanges all changes of a copy with the validators, whose last position is given. */
  readonly level: (key: string, last: number) => Promise<void>;
}

export class KeptDurables {
  readonly #reconciler: Reconciler;
  readonly #parts: KeptDurablesParts;
  readonly #watches = new Map<string, () => void>();

  constructor(parts: KeptDurablesParts) {
    this.#parts = parts;
    this.#reconciler = new Reconciler(
      {
        differences: () => this.#differences(),
        exchange: (name) => this.#exchange(name),
        isAway: (error) => isOneOf(error, ...unavailable),
      },
      parts,
    );
  }

  /** Call it when the prefixes have changed. */
  update(prefixes: readonly string[]): void {
    const { updateLog, held } = this.#parts;
    const listener = {
      onChange: (name: string, last: number): void => {
        if (last > 0 || held.notesOf(name) !== undefined) this.#reconciler.add(name, last > 0 ? afterChangeMs : 0);
      },
      onGap: (): void => {
        this.#reconciler.resume();
        this.#reconciler.compare();
      },
    };
    for (const [prefix, unwatch] of this.#watches)
      if (!prefixes.includes(prefix) && this.#watches.delete(prefix)) unwatch();
    for (const prefix of prefixes)
      if (!this.#watches.has(prefix)) this.#watches.set(prefix, updateLog.watch(below(prefix), listener));
  }

  onUpdate({ key }: Change): void {
    if (this.#isConcerned(nameIn(key))) this.#reconciler.add(nameIn(key), afterChangeMs);
  }

  /** Resolves when this node is level with the validators, or knows that they are away. */
  async catchUp(prefix: string, signal: AbortSignal): Promise<void> {
    const { updateLog, clock } = this.#parts;
    await untilAborted(updateLog.whenStarted(prefix), signal);
    let caughtUp: Promise<true> | undefined;
    while (updateLog.isAnyReachable(below(prefix))) {
      caughtUp ??= this.#reconciler.catchUp(signal).then(() => true);
      if (await within(clock, reachMs, caughtUp)) return;
    }
  }

  /** Learns the generation that this node's own deletion has begun. The deletion stands even if that fails. */
  async onDeletedHere(name: string, options: OrderingOptions): Promise<void> {
    if (!this.#isConcerned(name)) return;
    await this.#look(name, options).catch(ignoring(...unavailable, () => options.signal?.aborted === true));
  }

  /** Asks whether the validators should have these documents, of which they have nothing so far. */
  reconsider(names: Names): void {
    for (const name of this.#names(names))
      if (this.#parts.held.notesOf(name)?.position === undefined) this.#reconciler.add(name, 0);
  }

  *problems(): Generator<string> {
    for (const [name, error] of this.#reconciler.refusals()) {
      const what =
        name === undefined ? 'The kept documents are not compared with' : `Document '${name}' differs from that of`;
      yield `${what} the validators. ${messageOf(error)}`;
    }
  }

  stop(): void {
    this.update([]);
    this.#reconciler.stop();
  }

  #isConcerned(name: string): boolean {
    const { holders, updateLog } = this.#parts;
    return holders.keeps(name) && updateLog.isOfThisMesh(name) && updateLog.mayHold(holders.self, name);
  }

  #names(names: Names): string[] {
    return this.#parts.held.names().filter((name) => covers(names, name) && this.#isConcerned(name));
  }

  async *#differences(): AsyncGenerator<string> {
    const { updateLog, keeping, held } = this.#parts;
    const { kept } = keeping;
    const all = this.#names(below(''));
    const deleted = await updateLog.deletedAmong(all, kept.checkedThrough);
    yield* all.filter((name) => held.notesOf(name)?.validThrough !== undefined);
    for (const names of kept.prefixes.map(below)) {
      const own = all.flatMap((name): Item[] => {
        const position = covers(names, name) ? held.notesOf(name)?.position : undefined;
        return position === undefined ? [] : [[name, tagOf(name, position)]];
      });
      yield* differences(own.sort(byName), (ranges) => updateLog.compare(names, ranges), mostSummedByValidators);
    }
    // A restart forgets what is due, so the number is stored only afterwards.
    for (let at = 0; at < deleted.names.length; at += exchangesAtOnce)
      await Promise.all(deleted.names.slice(at, at + exchangesAtOnce).map((name) => this.#look(name)));
    keeping.noteChecked(kept, deleted.through);
  }

  async #look(name: string, options?: OrderingOptions): Promise<Standing> {
    const [standing] = (await this.#parts.standings.look([name], options)) as [Standing];
    await this.#parts.held.learn(name, standing.generation);
    return standing;
  }

  async #exchange(name: string): Promise<void> {
    const { standings, held, store, level } = this.#parts;
    if (!this.#isConcerned(name)) return;
    const standing = await this.#look(name);
    const { generation, last } = standing;
    const notes = held.notesOf(name);
    const differs = notes === undefined ? last > 0 : notes.position !== last;
    if (differs && standings.isDurable(name, standing)) await level(held.keyOf(name), last);
    await store.noteGeneration(held.keyOf(name), generation);
  }
}
