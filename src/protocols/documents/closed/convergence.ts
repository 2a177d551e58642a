/** Brings this node's copies level with all others, whether or not they are open: with members, validators and the hub. */
import { isNamedAfter } from '../../../base/access/owned-ids.ts';
import type { OrderingOptions } from '../../store/options.ts';
import { editorOf, wasEditedBy } from '../editors.ts';
import type { ConnectHub, Hub } from '../hub.ts';
import { nameIn } from '../keys.ts';
import type { DocumentsParts } from '../parts.ts';
import type { Visitors } from '../visitors.ts';
import { generationAt, HeldDocuments, type HeldParts } from './held-documents.ts';
import { KeptDurables, type KeptDurablesParts } from './kept-durables.ts';
import { Meetings } from './meetings.ts';

export type ConvergenceParts = DocumentsParts &
  HeldParts &
  Omit<KeptDurablesParts, 'held'> & {
    readonly visitors: Visitors;
    /** Set at a site. */
    readonly connectHub: ConnectHub | undefined;
  };

export class Convergence {
  readonly held: HeldDocuments;
  readonly durables: KeptDurables;
  /** Undefined in a single process. */
  readonly meetings: Meetings | undefined;
  readonly hub: Hub | undefined;
  readonly #parts: ConvergenceParts;

  constructor(parts: ConvergenceParts) {
    const { store, holders, keeping, updateLog, clock } = parts;
    const held = new HeldDocuments(parts);
    this.#parts = parts;
    this.held = held;
    this.durables = new KeptDurables({ ...parts, held });
    this.meetings = parts.member && new Meetings(parts, holders, held);
    this.hub = parts.connectHub?.({
      held,
      store,
      visitors: parts.visitors,
      kept: () => keeping.declared,
      keeps: (name) => holders.keeps(name),
      mayCross: (name) => !updateLog.isOfThisMesh(name),
    });
    store.onUpdate = (change) => {
      for (const part of [this.meetings, this.durables, this.hub]) part?.onUpdate(change);
    };
    // The devices of a site have no validators that would tell them of a deletion in their crew.
    held.onDeletion = (name) => {
      if (this.hubOf(name) === undefined) return;
      this.meetings?.onUpdate({ key: held.keyOf(name), origin: undefined });
      this.hub?.onDeletion(name);
    };
    // A site cannot ask whether a name was ever deleted, so it goes by its date.
    store.validityOfNew = (key) => {
      if (!holders.keeps(key)) return undefined;
      return this.hubOf(nameIn(key)) === undefined ? 0 : generationAt(clock.wallNow());
    };
    this.onKept();
  }

  /** Returns the hub, if that keeps a document in place of this mesh's validators. */
  hubOf(name: string): Hub | undefined {
    const { keeping, updateLog } = this.#parts;
    return this.hub && keeping.declares(name) && !updateLog.isOfThisMesh(name) ? this.hub : undefined;
  }

  onKept(): void {
    const { store, holders } = this.#parts;
    store.durable.leaveOut((key) => holders.keeps(key));
    this.durables.update(holders.prefixes);
    this.hub?.onKept();
  }

  async catchUp(prefix: string, signal: AbortSignal): Promise<void> {
    await Promise.all([
      this.meetings?.catchUp(signal),
      this.durables.catchUp(prefix, signal),
      this.hub?.catchUp(signal),
    ]);
  }

  /** Yields the documents of the hub that are named after a user of this site, who has edited them here. */
  async *editedBy(user: string): AsyncGenerator<{ readonly name: string; readonly isOwn: boolean }> {
    const isOfHub = (name: string): boolean => !this.#parts.updateLog.isOfThisMesh(name);
    for (const name of this.held.names().filter((one) => isNamedAfter(one, user) && isOfHub(one))) {
      const found = await this.held.read(name, ({ doc }) => wasEditedBy(doc, user) && editorOf(doc, name));
      if (found) yield { name, isOwn: found === user };
    }
  }

  /** Erases such a document. Without the link, it removes this node's copy, and the stored notice reaches the hub's. */
  async erase(name: string, user: string, options: OrderingOptions): Promise<void> {
    await this.hub?.erase(name, user, options);
    await this.held.remove(name);
  }

  *problems(): Generator<string> {
    for (const part of [this.hub, this.durables, this.meetings]) yield* part?.problems() ?? [];
  }

  stop(): void {
    for (const part of [this.meetings, this.durables, this.hub]) part?.stop();
  }
}
