/**
 * Keeps the documents that a device keeps and that its grant names level with the hub's. Each device does so by itself,
 * through whichever one holds the link, so no validator of the site takes part. It leaves the neighbours to `crew/`.
 */
import { isDeepStrictEqual } from 'node:util';
import { allows } from '../../../base/access/grant.ts';
import { ignoring, isOneOf, reportUnless } from '../../../base/catching.ts';
import { asError, isQuorateError, messageOf, QuorateError, stopped } from '../../../base/errors.ts';
import { hubName } from '../../../base/links/links.ts';
import type { Logger } from '../../../base/reporting/log.ts';
import { Backoff } from '../../../base/runtime/backoff.ts';
import { delay, pause } from '../../../base/runtime/clock.ts';
import { Condition } from '../../../base/runtime/condition.ts';
import type { Runtime } from '../../../base/runtime/runtime.ts';
import { Deadline, firstOf, untilAborted } from '../../../base/runtime/waiting.ts';
import { byName, differences, type Item, tagOf } from '../../../crdt/documents/comparison.ts';
import { covers, intersection, type Names } from '../../../crdt/documents/names.ts';
import { Reconciler } from '../../../protocols/documents/closed/reconciler.ts';
import { type Change, MadeHere } from '../../../protocols/documents/copies/document-copy.ts';
import type { Hub, SiteCopies } from '../../../protocols/documents/hub.ts';
import { nameIn } from '../../../protocols/documents/keys.ts';
import { maxStep2Bytes } from '../../../protocols/documents/limits.ts';
import { mostSummedByValidators, unavailable } from '../../../protocols/documents/update-log.ts';
import type { OrderingOptions } from '../../../protocols/store/options.ts';
import type { Links } from '../wire/links.ts';
import { readableIn } from '../wire/readable.ts';
import { CrewDocuments } from './crew/crew-documents.ts';
import { HubExchange, OfHub } from './exchange.ts';
import { PacedLink } from './paced-link.ts';
import { compareRequest, deleteRequest, followRequest } from './requests.ts';
import { Strays } from './strays.ts';

export interface SiteDocumentsParts extends Runtime {
  readonly links: Links;
  readonly logger: Logger;
}

/** When changes are sent unless somebody waits. Another device normally sends its own first. */
const sendAfterMs = { own: 100, ofPeer: 2_000 };
/** Edits that the hub has refused are not sent again with each of its notices. */
const resendMs = 60_000;
const againMs = { first: 250, most: 60_000 };
const deleteMs = 30_000;

const isAway = (error: unknown): boolean => isOneOf(error, ...unavailable, 'NOT_DELIVERED');

function notGranted(verb: 'read' | 'write', name: string): QuorateError {
  const text = `The grant of this site lacks '${verb}' for '${name}'. Add it to the grant's documents at the hub, or drop this device's copy with documents.forget('${name}').`;
  return new QuorateError('NOT_PERMITTED', text, { reason: 'not-granted', name });
}

function notDurable(name: string): QuorateError {
  const text = `Only the crew's grant names '${name}', so the hub does not keep it. Add it to the documents of this site's grant at the hub, or leave out durable: true.`;
  return new QuorateError('NOT_PERMITTED', text, { reason: 'not-granted', name });
}

export class SiteDocuments implements Hub {
  readonly #parts: SiteDocumentsParts;
  readonly #copies: SiteCopies;
  readonly #link: PacedLink;
  readonly #crew: CrewDocuments;
  readonly #exchange: HubExchange;
  readonly #reconciler: Reconciler;
  readonly #strays: Strays;
  readonly #stopping = new AbortController();
  readonly #linkChange = new Condition();
  readonly #refusedEdits = new Map<string, { readonly error: Error; readonly until: number }>();
  readonly #unsubscribe: () => void;
  /** What is both kept and granted. */
  #shared: readonly Names[] = [];
  #following: AbortController | undefined;

  constructor(parts: SiteDocumentsParts, copies: SiteCopies) {
    this.#parts = parts;
    this.#copies = copies;
    this.#link = new PacedLink(parts, hubName, { signal: this.#stopping.signal, maxReplyBytes: maxStep2Bytes });
    this.#crew = new CrewDocuments(parts, copies);
    this.#exchange = new HubExchange(copies, this.#link.ask);
    this.#strays = new Strays(copies, parts);
    const counterpart = { differences: () => this.#differences(), exchange: (name: string) => this.#run(name), isAway };
    this.#reconciler = new Reconciler(counterpart, parts);
    this.#unsubscribe = parts.links.onChange(() => this.#update());
  }

  async exchange(name: string): Promise<void> {
    await Promise.all([this.#exchangeWithHub(name), this.#crew.exchange(name)]);
  }

  async #exchangeWithHub(name: string): Promise<void> {
    await this.#until(() => this.#parts.links.isStarting !== true, this.#stopping.signal);
    if (this.#isUp && this.#isShared(name)) await this.#reconciler.exchange(name).catch(ignoring(isAway));
  }

  async handIn(name: string, signal: AbortSignal): Promise<void> {
    const { clock, rng, links } = this.#parts;
    const backoff = new Backoff(rng, againMs.first, againMs.most);
    while (this.#copies.held.notesOf(name)?.position === undefined) {
      if (this.#crew.scope.isOfCrewAlone(name)) throw notDurable(name);
      await this.#until(() => this.#isUp && links.grantAt(hubName) !== undefined, signal);
      if (!this.#isShared(name)) throw notGranted('read', name);
      this.#refusedEdits.delete(name);
      if (await this.#reconciler.exchange(name).then(() => true, ignoring(isAway))) return;
      if (this.#isUp) await pause(clock, backoff.next(), signal);
    }
  }

  async catchUp(signal: AbortSignal): Promise<void> {
    await this.#until(() => this.#parts.links.isStarting !== true, signal);
    await Promise.all([this.#isUp && this.#reconciler.catchUp(signal), this.#crew.catchUp(signal)]);
  }

  async delete(name: string, options: OrderingOptions): Promise<boolean> {
    if (await this.#isOfHub(name, options)) return this.#deleteAtHub(name, options);
    await this.#crew.delete(name);
    return false;
  }

  async erase(name: string, user: string, options: OrderingOptions): Promise<void> {
    const notDone = ignoring('NOT_DELIVERED', 'NOT_PERMITTED');
    const isOfHub = await this.#isOfHub(name, options);
    const isDeleted = isOfHub && (await this.#deleteAtHub(name, options, user).catch(notDone));
    // Otherwise the neighbours would bring it back.
    if (!isDeleted) await this.#crew.erase(name);
  }

  /** Soon after its start, a device may not have read its grants yet. */
  async #isOfHub(name: string, options: OrderingOptions): Promise<boolean> {
    const { links } = this.#parts;
    if (links.isInCrew === true) await links.ready(options);
    return !this.#crew.scope.isOfCrewAlone(name);
  }

  /** With `user`, the hub deletes a document only if it is that user's alone. */
  async #deleteAtHub(name: string, { signal, timeoutMs = deleteMs }: OrderingOptions, user?: string): Promise<boolean> {
    const { links, clock } = this.#parts;
    const text = `The hub has not confirmed the deletion of '${name}' in ${timeoutMs} ms. Delete it again.`;
    using deadline = new Deadline(clock, timeoutMs, () => new QuorateError('UNKNOWN_OUTCOME', text, { name }));
    const over = firstOf(deadline.signal, signal);
    const { generation, wasThere } = await links.ask(hubName, deleteRequest, { name, user }, { signal: over });
    // The date of a copy that the hub has not seen yet must not save it from its own site's deletion.
    if (generation > 0 && (wasThere || user === undefined)) await this.#copies.held.remove(name);
    await this.#copies.held.learn(name, generation);
    return wasThere;
  }

  onUpdate(change: Change): void {
    const { key, origin } = change;
    const name = nameIn(key);
    this.#crew.onUpdate(name, origin);
    if (origin instanceof OfHub) return;
    if (!this.#isShared(name)) {
      this.#exchange.forget(key);
      this.#strays.check(name);
      return;
    }
    this.#exchange.onUpdate(change);
    this.#reconciler.add(name, origin instanceof MadeHere ? sendAfterMs.own : sendAfterMs.ofPeer);
  }

  onRemoved(key: string): void {
    this.#exchange.forget(key);
    this.#refusedEdits.delete(nameIn(key));
    this.#crew.onRemoved(nameIn(key));
    this.#strays.check(nameIn(key));
    if (this.#reconciler.isRefused(nameIn(key))) this.#reconciler.add(nameIn(key), sendAfterMs.own);
  }

  onDeletion(name: string): void {
    this.#crew.onUpdate(name, undefined);
  }

  onKept(): void {
    this.#update();
    this.#strays.checkAll();
  }

  onUnkept(name: string, durable: boolean): void {
    if (durable && this.#copies.mayCross(name)) {
      const text = `Document '${name}' needs validators, as a durable one and a client's do, and those are the hub's. To share it with the hub, name it in the grant's documents, and call documents.keep here. To store it at the site, name it below an agent with home: 'byKey'.`;
      throw new QuorateError('NOT_PERMITTED', text, { reason: 'across-link', link: hubName });
    }
    this.#strays.onOpened(name);
  }

  *problems(): Generator<string> {
    for (const [name, error] of this.#reconciler.refusals()) {
      if (name === undefined) yield `The documents are not compared with the hub's. ${messageOf(error)}`;
      else if (this.#isShared(name)) yield `Document '${name}' is not merged with the hub's. ${messageOf(error)}`;
    }
    yield* this.#crew.problems();
    yield* this.#strays.problems();
  }

  stop(): void {
    this.#stopping.abort(stopped());
    this.#unsubscribe();
    this.#following?.abort();
    this.#reconciler.stop();
    this.#crew.stop();
  }

  get #isUp(): boolean {
    return this.#parts.links.isUp(hubName);
  }

  #isShared(name: string): boolean {
    return this.#shared.some((names) => covers(names, name)) && this.#copies.mayCross(name);
  }

  async #until(isSo: () => boolean, signal: AbortSignal): Promise<void> {
    const over = firstOf(signal, this.#stopping.signal);
    over.throwIfAborted();
    while (!isSo()) await untilAborted(this.#linkChange.wait(), over);
  }

  #update(): void {
    const grant = this.#parts.links.grantAt(hubName);
    const readable = grant && readableIn(grant, 'documents');
    const shared = intersection(this.#copies.kept(), readable ?? []);
    this.#crew.review();
    this.#strays.setGranted(readable && [...readable, ...this.#crew.scope.readable]);
    this.#linkChange.notify();
    if (!this.#isUp || !isDeepStrictEqual(shared, this.#shared)) {
      this.#following?.abort();
      this.#following = undefined;
    }
    this.#shared = shared;
    if (!this.#isUp || shared.length === 0 || this.#stopping.signal.aborted || this.#following !== undefined) return;
    this.#following = new AbortController();
    this.#follow(shared, this.#following.signal).catch(
      reportUnless(this.#parts.onError, 'following documents', 'STOPPED'),
    );
  }

  /** While the hub refuses to tell of changes, the comparison finds them, or reports why it cannot either. */
  async #follow(names: readonly Names[], signal: AbortSignal): Promise<void> {
    const { links, clock, rng } = this.#parts;
    const backoff = new Backoff(rng, againMs.first, againMs.most);
    while (!signal.aborted) {
      try {
        for await (const { changed } of links.follow(hubName, followRequest, { names: [...names] }, { signal })) {
          backoff.reset();
          this.#onNotice(changed);
        }
      } catch (error) {
        if (!signal.aborted && !isQuorateError(error)) throw error;
        if (!signal.aborted && !isAway(error)) this.#onNotice(undefined);
      }
      await delay(clock, backoff.next(), signal);
    }
  }

  #onNotice(changed: readonly (readonly [name: string, last: number])[] | undefined): void {
    if (changed === undefined) {
      this.#link.refill();
      this.#refusedEdits.clear();
      this.#reconciler.resume();
      this.#reconciler.compare();
    }
    for (const [name, last] of changed ?? []) {
      const notes = this.#copies.held.notesOf(name);
      if (last === 0 ? this.#copies.held.holds(name) : notes?.position !== last) this.#reconciler.add(name, 0);
    }
  }

  async *#differences(): AsyncGenerator<string> {
    const { held } = this.#copies;
    const all = held.names().filter((name) => this.#isShared(name));
    for (const names of this.#shared) {
      const own = all.flatMap((name): Item[] => {
        const notes = covers(names, name) ? held.notesOf(name) : undefined;
        // No position is 0, so a copy that has none differs.
        return notes === undefined ? [] : [[name, tagOf(name, notes.position ?? 0)]];
      });
      yield* differences(
        own.sort(byName),
        (ranges) => this.#link.ask(compareRequest, { names, ranges }),
        mostSummedByValidators,
      );
    }
  }

  /** The hub's changes arrive even while it refuses the site's. */
  async #run(name: string): Promise<void> {
    const { links, clock } = this.#parts;
    const grant = links.grantAt(hubName);
    if (grant === undefined || !this.#isShared(name)) return;
    const earlier = this.#refusedEdits.get(name);
    let refusal = earlier !== undefined && clock.now() < earlier.until ? earlier.error : undefined;
    if (!allows(grant, { verb: 'write', resource: 'documents', name })) refusal = notGranted('write', name);
    if (refusal === undefined) {
      this.#refusedEdits.delete(name);
      try {
        await this.#exchange.run(name, true);
        return;
      } catch (error) {
        if (isAway(error)) throw error;
        refusal = asError(error);
        this.#refusedEdits.set(name, { error: refusal, until: clock.now() + resendMs });
      }
    }
    if (!(await this.#exchange.run(name, false))) throw refusal;
    this.#refusedEdits.delete(name);
  }
}
