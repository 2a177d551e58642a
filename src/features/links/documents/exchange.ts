/**
 * Exchanges the changes of one document with the hub.
 *
 * Intuition: a copy that was level with the hub at a position has a *trail*, which is its changes since. The site sends
 * that, and reads on from the position, so an edit costs what it weighs. A copy without a trail, as after offline edits
 * and a restart, first exchanges state vectors, which gives it one.
 *
 * Invariant: the copy has the hub's updates up to `after`, and the hub lacks only what is in `updates` or under way.
 */
import { keepNewest } from '../../../base/collections/maps.ts';
import { QuorateError } from '../../../base/errors.ts';
import { merged } from '../../../crdt/documents/updates.ts';
import { applyTo, changesOf, validityOfContent } from '../../../protocols/documents/closed/held-documents.ts';
import { type Change, type DocumentCopy, Valid } from '../../../protocols/documents/copies/document-copy.ts';
import { editorOf } from '../../../protocols/documents/editors.ts';
import type { SiteCopies } from '../../../protocols/documents/hub.ts';
import type { LinkRequest } from '../wire/links.ts';
import { fetchRequest, syncRequest } from './requests.ts';

export type AskHub = <Input, Reply>(request: LinkRequest<Input, Reply>, input: Input) => Promise<Reply>;

/** The origin of the changes that come from the hub. */
export class OfHub extends Valid {}

interface Trail {
  after: number;
  updates: Uint8Array[];
  bytes: number;
}

/** Beyond these, state vectors are cheap in comparison. Merging takes quadratic time. */
const mostOfTrails = { count: 256, updates: 512, bytes: 128 << 10 };
/** More changes of plan than a deletion and a snapshot explain. */
const maxRestarts = 4;

export class HubExchange {
  readonly #copies: SiteCopies;
  readonly #ask: AskHub;
  /** By key. */
  readonly #trails = new Map<string, Trail>();

  constructor(copies: SiteCopies, ask: AskHub) {
    this.#copies = copies;
    this.#ask = ask;
  }

  /** Takes a change that has not come from the hub. */
  onUpdate({ key, update, position }: Change): void {
    const trail = this.#trails.get(key) ?? this.#begin(key, position);
    if (trail === undefined) return;
    trail.bytes += update.length;
    if (trail.updates.push(update) > mostOfTrails.updates || trail.bytes > mostOfTrails.bytes) this.#trails.delete(key);
  }

  /** Drops the trail of a copy whose changes are no longer reported, or that was removed. */
  forget(key: string): void {
    this.#trails.delete(key);
  }

  /** Resolves with whether the hub has all that the copy had. That is always so with `maySend`. */
  async run(name: string, maySend: boolean): Promise<boolean> {
    const { held } = this.#copies;
    for (let restarts = 0; restarts <= maxRestarts; restarts++) {
      const key = held.keyOf(name);
      const known =
        restarts === 0 ? (this.#trails.get(key) ?? this.#begin(key, held.notesOf(name)?.position)) : undefined;
      const isUsable = known !== undefined && (maySend || known.updates.length === 0);
      const trail = isUsable ? known : await this.#fetch(name);
      if (trail === 'level') return true;
      if (trail === undefined) continue;
      if (!maySend && trail.updates.length > 0) {
        this.#trails.delete(key);
        return false;
      }
      if (await this.#sync(name, key, trail, maySend)) return true;
    }
    throw new QuorateError('REJECTED', `Document '${name}' keeps being replaced at the hub.`);
  }

  #begin(key: string, after: number | undefined, ...updates: Uint8Array[]): Trail | undefined {
    if (after === undefined) return undefined;
    const trail = { after, updates, bytes: 0 };
    keepNewest(this.#trails, key, trail, mostOfTrails.count);
    return trail;
  }

  /**
   * Takes the hub's generation, and runs `act` on the copy unless that has made it void or moved it. `known` is the
   * generation that this node knew of when it asked. A restored hub has an earlier one.
   */
  async #take<T>(
    name: string,
    asked: { readonly key: string; readonly validThrough: number; readonly known: number },
    generation: number,
    act: (copy: DocumentCopy, origin: OfHub) => T,
  ): Promise<T | undefined> {
    const { held, store } = this.#copies;
    const origin = new OfHub(Math.max(generation, asked.known));
    await held.learn(name, generation);
    if (asked.validThrough < generation || held.keyOf(name) !== asked.key) return undefined;
    const result = await held.write(name, origin, (copy) => (copy.name === asked.key ? act(copy, origin) : undefined));
    if (result !== undefined) await store.noteGeneration(asked.key, origin.through);
    return result;
  }

  /** Resolves with undefined if the exchange must begin again. */
  async #fetch(name: string): Promise<Trail | 'level' | undefined> {
    const { held } = this.#copies;
    this.#trails.delete(held.keyOf(name));
    const { vector, ...asked } = await held.read(name, (copy) => ({
      key: copy.name,
      known: held.generationOf(name),
      validThrough: validityOfContent(copy),
      vector: copy.vector(),
    }));
    const { generation, changes } = await this.#ask(fetchRequest, { name, validThrough: asked.validThrough, vector });
    return this.#take(name, asked, generation, (copy, origin) => {
      if (changes !== undefined && !applyTo(copy, changes.update, origin)) return undefined;
      if (changes === undefined ? !copy.isEmpty : changes.digest !== copy.digest) {
        const { update } = changesOf(copy, changes?.vector ?? Uint8Array.of(0));
        return this.#begin(copy.name, changes?.position ?? 0, update);
      }
      if (changes !== undefined && !copy.isEmpty) copy.notePosition(changes.position);
      return 'level';
    });
  }

  /** Resolves with false if the exchange must begin again. */
  async #sync(name: string, key: string, trail: Trail, maySend: boolean): Promise<boolean> {
    const { held } = this.#copies;
    for (let isFirst = true; ; isFirst = false) {
      const sent = isFirst && maySend ? [...trail.updates] : [];
      const asked = { key, known: held.generationOf(name), validThrough: held.validityOf(name) };
      if (held.keyOf(name) !== key) return false;
      const upload = sent.length > 0 && {
        update: merged(sent),
        user: await held.read(name, ({ doc }) => editorOf(doc, name)),
      };
      const input = { name, validThrough: asked.validThrough, after: trail.after, ...upload };
      const { generation, page } = await this.#ask(syncRequest, input);
      const isTaken = await this.#take(name, asked, generation, (copy, origin) => {
        // A copy that was forgotten meanwhile has nothing of what came before.
        if (page === undefined || copy.isEmpty || !page.updates.every((one) => applyTo(copy, one, origin)))
          return false;
        trail.after = page.through;
        trail.updates.splice(0, sent.length);
        trail.bytes = trail.updates.reduce((sum, { length }) => sum + length, 0);
        const isLevel = !page.hasMore && trail.updates.length === 0 && this.#trails.get(key) === trail;
        if (isLevel && this.#trails.delete(key)) copy.notePosition(trail.after);
        return true;
      });
      if (!isTaken) this.#trails.delete(key);
      if (!isTaken || !page?.hasMore) return isTaken === true;
    }
  }
}
