/**
 * Keeps the documents that a device keeps and that its crew's grant names level with those of its neighbours.
 *
 * Intuition: as among members, a device compares with each of a few *partners* when that appears, and then offers it each
 * document that changes. Only a writer does so, since a reader has nothing to give. While nothing changes, nothing is sent.
 */
import { allows } from '../../../../base/access/grant.ts';
import { ignoring } from '../../../../base/catching.ts';
import { messageOf, QuorateError } from '../../../../base/errors.ts';
import { hubName } from '../../../../base/links/links.ts';
import { Alarm } from '../../../../base/runtime/alarm.ts';
import type { Runtime } from '../../../../base/runtime/runtime.ts';
import { covers, intersection, type Names } from '../../../../crdt/documents/names.ts';
import { generationAt } from '../../../../protocols/documents/closed/held-documents.ts';
import { OfHolder } from '../../../../protocols/documents/closed/meeting.ts';
import { MadeHere } from '../../../../protocols/documents/copies/document-copy.ts';
import type { SiteCopies } from '../../../../protocols/documents/hub.ts';
import { neighboursOf } from '../../../../protocols/documents/neighbours.ts';
import type { LinkPeer, Links } from '../../wire/links.ts';
import { cardRequest, meetRequest, newsRequest } from '../requests.ts';
import { Device, idOf, isAway } from './device.ts';
import { may, notInCrewGrant } from './guarded-meeting.ts';
import { partnersOf } from './partners.ts';
import { isAmong, Scope } from './scope.ts';

type Parts = Runtime & { readonly links: Links };

/** Changes that follow each other within this time are offered together. A neighbour has gathered its own already. */
const gatherMs = { own: 100, passedOn: 20 };
const chooseMs = 50;

export class CrewDocuments {
  readonly scope: Scope;
  readonly #parts: Parts;
  readonly #copies: SiteCopies;
  readonly #devices = new Map<string, Device>();
  readonly #choosing: Alarm;
  readonly #unsubscribe: () => void;
  /** The ids of the partners for each set of names that this device writes. The sets do not overlap. */
  #partners: readonly { readonly names: Names; readonly ids: ReadonlySet<string> }[] = [];
  /** The revision of this device's card that the neighbours have been told of. */
  #toldRevision = 0;
  #hasReachChanged = false;
  #hasStopped = false;

  constructor(parts: Parts, copies: SiteCopies) {
    const { links, clock } = parts;
    this.#parts = parts;
    this.#copies = copies;
    this.scope = new Scope(parts, copies);
    this.#choosing = new Alarm(clock, () => this.#choose());
    this.#unsubscribe = links.onChange((site) => this.#onChange(site));
    for (const site of links.names()) this.#onChange(site);
    links.serve(cardRequest, async ({ device }, { peer }) => {
      const sender = this.#sender(peer, device);
      sender.isWatching = true;
      return { revision: this.scope.revision, keeps: sender.shared, reaches: [...this.#devices.keys()] };
    });
    links.serve(newsRequest, async ({ device }, { peer }) => {
      this.#sender(peer, device).onNews();
      this.#chooseSoon();
    });
    links.serve(meetRequest, async ({ device, request, keeps }, { peer }) => {
      if (request.kind !== 'compare' && !may(peer, 'read', request.name)) throw notInCrewGrant('read', request.name);
      return this.#sender(peer, device).answer(request, keeps);
    });
  }

  /** Call it when a link or the kept prefixes have changed. */
  review(): void {
    const { revision } = this.scope;
    this.scope.review();
    if (revision !== this.scope.revision) this.#chooseSoon();
  }

  /** Exchanges a document with its partners, or with a few of its writers. It rejects only for a refusal. */
  async exchange(name: string): Promise<void> {
    if (!this.scope.shares(name)) return;
    if (this.#choosing.at < Number.POSITIVE_INFINITY) this.#choose();
    const ids = this.scope.writes(name)
      ? this.#partnersFor(name)
      : neighboursOf(
          this.#self,
          this.#idsOf(({ writable }) => isAmong(writable, name)),
        );
    await Promise.all(ids.map((id) => this.#devices.get(id)?.reconciler.exchange(name).catch(ignoring(isAway))));
  }

  async catchUp(signal: AbortSignal): Promise<void> {
    const sharing = this.#devices.values().filter(({ shared }) => shared.length > 0);
    await Promise.all(sharing.map(({ reconciler }) => reconciler.catchUp(signal)));
  }

  /** Deletes a document that no hub keeps. */
  async delete(name: string): Promise<void> {
    const grant = this.#parts.links.crew?.grant;
    if (grant === undefined || !allows(grant, { verb: 'manage', resource: 'documents', name }))
      throw notInCrewGrant('manage', name);
    await this.erase(name);
  }

  /** Begins a new generation by this device's date, which the neighbours hear of as they would of the hub's. */
  async erase(name: string): Promise<void> {
    const { held } = this.#copies;
    if (!this.scope.writes(name)) return;
    await held.learn(name, Math.max(generationAt(this.#parts.clock.wallNow()), held.validityOf(name)) + 1);
  }

  onUpdate(name: string, origin: unknown): void {
    const source = origin instanceof OfHolder ? origin.peer : undefined;
    const inMs = source === undefined ? gatherMs.own : gatherMs.passedOn;
    if (origin instanceof MadeHere) this.scope.onEdit(name);
    for (const id of this.#partnersFor(name)) if (id !== source) this.#devices.get(id)?.reconciler.add(name, inMs);
  }

  /** A copy that was forgotten comes back, without the edits that were refused. */
  onRemoved(name: string): void {
    this.scope.onRemoved(name);
    for (const { reconciler } of this.#devices.values())
      if (reconciler.isRefused(name)) reconciler.add(name, gatherMs.own);
  }

  *problems(): Generator<string> {
    const named = new Set<string | undefined>();
    for (const { peer, reconciler } of this.#devices.values()) {
      for (const [name, error] of reconciler.refusals()) {
        if (named.has(name) || (name !== undefined && !this.scope.shares(name))) continue;
        named.add(name);
        const what = name === undefined ? 'Documents are not compared' : `Document '${name}' is not merged`;
        yield `${what} with the neighbour '${peer.name}'. ${messageOf(error)}`;
      }
    }
    yield* this.scope.problems();
  }

  stop(): void {
    this.#hasStopped = true;
    this.#unsubscribe();
    this.#choosing.cancel();
    for (const device of this.#devices.values()) device.stop();
    this.#devices.clear();
  }

  get #self(): string {
    const { site, nearby } = this.#parts.links;
    return idOf(site, nearby?.device ?? '');
  }

  #idsOf(isWanted: (device: Device) => boolean): string[] {
    return [...this.#devices.values()].filter(isWanted).map(({ id }) => id);
  }

  #partnersFor(name: string): string[] {
    return [...(this.#partners.find(({ names }) => covers(names, name))?.ids ?? [])];
  }

  #sender(peer: LinkPeer, device: string): Device {
    const sender = this.#devices.get(idOf(peer.name, device));
    if (sender?.peer === peer) return sender;
    throw new QuorateError('NOT_FOUND', 'The device that this request names is not connected here. Nothing was done.');
  }

  /** A device gets a new `Device` with each grant. */
  #onChange(site: string): void {
    if (site === hubName) return;
    const { links } = this.#parts;
    const peer = links.peer(site);
    const connected = new Map(links.nearby?.devicesOf(site).map((device) => [idOf(site, device), device]));
    for (const [id, device] of this.#devices) {
      if (device.peer.name !== site) continue;
      if (device.peer === peer && connected.delete(id)) device.onNews();
      else if (this.#devices.delete(id)) device.stop();
    }
    const parts = { ...this.#parts, copies: this.#copies, scope: this.scope, onCard: () => this.#chooseSoon() };
    for (const [id, device] of connected)
      if (peer !== undefined) this.#devices.set(id, new Device({ ...parts, peer, device }));
    this.#hasReachChanged = true;
    this.#chooseSoon();
  }

  #chooseSoon(): void {
    if (!this.#hasStopped) this.#choosing.setBy(this.#parts.clock.now() + chooseMs);
  }

  #choose(): void {
    const { written, revision } = this.scope;
    this.#choosing.cancel();
    this.#partners = written.map((names) => {
      const readers = this.#idsOf(({ readable }) => intersection(readable, [names]).length > 0);
      return { names, ids: partnersOf(this.#self, readers, (id) => this.#devices.get(id)?.reachedFor(names)) };
    });
    for (const device of this.#devices.values()) {
      device.setPartnerFor(this.#partners.filter(({ ids }) => ids.has(device.id)).map(({ names }) => names));
      // A device that has asked before anything was kept here is not known to be watching.
      if (revision !== this.#toldRevision || (this.#hasReachChanged && device.isWatching)) device.sendNews();
    }
    this.#toldRevision = revision;
    this.#hasReachChanged = false;
  }
}
