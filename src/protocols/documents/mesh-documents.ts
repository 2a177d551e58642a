/**
 * `mesh.documents`. It announces what this node has stored. The rest, with y-protocols, is loaded when a document is
 * opened, stored or kept here, or a peer asks.
 */

import { asError, messageOf, stopped } from '../../base/errors.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import type { Fill } from '../../base/reporting/caps.ts';
import type { Names } from '../../crdt/documents/names.ts';
import type { Channel } from '../../p2p/network.ts';
import type { OrderingOptions } from '../store/options.ts';
import type {
  DocumentInfo,
  DocumentProblems,
  Documents,
  KeepDocumentsOptions,
  KeptDocuments,
  OpenDocumentOptions,
  SharedDocument,
  VisitOptions,
} from './documents.ts';
import { Holders, storedStamp } from './holders.ts';
import type { ConnectHub } from './hub.ts';
import { Keeping } from './keeping.ts';
import { generationIn, nameIn } from './keys.ts';
import {
  documentListCap,
  documentsProtocol,
  keptDocumentsCap,
  maxFrameBytes,
  meetingsProtocol,
  pieceBytes,
} from './limits.ts';
import { checkDelete, checkKeep, checkName, checkOpen, checkSync, type DocumentsParts } from './parts.ts';
import type { Provider } from './provider.ts';
import type { Visit } from './visit.ts';

let code: typeof import('./provider.ts') | undefined;

/** Loads the code. A simulation does so first, because virtual time would run on meanwhile. */
export async function loadProvider(): Promise<typeof Provider> {
  code ??= await import('./provider.ts');
  return code.Provider;
}

export class MeshDocuments implements Documents {
  readonly #parts: DocumentsParts;
  readonly #holders: Holders;
  readonly #keeping: Keeping;
  readonly #unsubscribe: () => void;
  /** Set at a site. */
  #loadHub: (() => Promise<ConnectHub>) | undefined;
  #connectHub: ConnectHub | undefined;
  #isGranted: (name: string) => boolean = () => false;
  #provider: Provider | undefined;
  #startProblem: string | undefined;
  #hasStopped = false;

  /** Must be called before the network starts. */
  constructor(parts: DocumentsParts) {
    const { entries, member, onError } = parts;
    this.#parts = parts;
    this.#holders = new Holders(entries);
    const report = (error: unknown): void => void (this.#hasStopped || onError(error, 'documents'));
    this.#keeping = new Keeping(parts, this.#holders, () => {
      this.#use((provider) => provider.convergence.onKept()).catch(report);
    });
    this.#unsubscribe = this.#holders.onChange((name) => {
      if (this.#provider !== undefined) this.#provider.onHoldersChange(name);
      else if (this.#holders.others(name).open.length > 0)
        this.#use((provider) => provider.onHoldersChange(name)).catch(report);
    });
    const handle = (protocol: string, most: number, accept: (provider: Provider, channel: Channel) => void): void =>
      void member?.network.handle(protocol, { maxFrameBytes: most, maxInboundPerPeer: 2 }, (channel) => {
        this.#use((provider) => accept(provider, channel)).catch((error) => {
          channel.abort(asError(error));
          report(error);
        });
      });
    handle(documentsProtocol, maxFrameBytes, (provider, channel) => provider.accept(channel));
    handle(meetingsProtocol, pieceBytes + 1, ({ convergence }, channel) => convergence.meetings?.accept(channel));
  }

  /** Lets the kept documents of a site cross its link. Call it before `start`. */
  useHub(load: () => Promise<ConnectHub>): void {
    this.#loadHub = load;
  }

  /** Has the validators of a hub keep the documents that its sites may read. */
  useGrants(isGranted: (name: string) => boolean): void {
    this.#isGranted = isGranted;
  }

  /** A site may read these documents now, and none could before. */
  onGranted(names: Names): void {
    this.#provider?.review.addAll(names.start);
    this.#provider?.convergence.durables.reconsider(names);
  }

  /** Announces the stored documents. The node starts even if that fails, and its health says so. */
  async start(): Promise<void> {
    const { member, logger } = this.#parts;
    try {
      await this.#keeping.start();
      for (const name of (await member?.store.list()) ?? []) this.#holders.announce(name, storedStamp);
    } catch (error) {
      this.#startProblem = `The stored documents are not offered to other nodes: ${messageOf(error)} Then restart this node.`;
      logger.error(this.#startProblem);
    }
  }

  /** Begins to compare the stored documents with the validators. Call it when the node has joined. */
  async review(): Promise<void> {
    if (this.#holders.count + this.#holders.prefixes.length > 0) await this.#use((provider) => provider.review.start());
  }

  async open(name: string, options?: OpenDocumentOptions): Promise<SharedDocument> {
    const opening = checkOpen(name, options);
    opening.signal?.throwIfAborted();
    this.#requireHolder(name);
    return this.#use((provider) => provider.open(opening));
  }

  async visit(name: string, options: VisitOptions): Promise<Visit> {
    checkName(name);
    this.#requireHolder(name);
    return this.#use((provider) => provider.visitors.visit(name, options));
  }

  keep(options: KeepDocumentsOptions): KeptDocuments {
    const { prefix } = checkKeep(options);
    if (this.#hasStopped) throw stopped();
    const release = this.#keeping.add(prefix);
    const stop = (): void => void (this.#hasStopped || release());
    return {
      prefix,
      synced: async (given) => {
        const waiting = checkSync(given);
        await this.#use((provider) => provider.catchUp(prefix, waiting));
      },
      stop,
      [Symbol.dispose]: stop,
    };
  }

  async list(): Promise<readonly DocumentInfo[]> {
    if (this.#hasStopped) throw stopped();
    const holders = this.#holders;
    const infoOf = (name: string): DocumentInfo => {
      const stamp = holders.stampOf(name);
      const { open, stored } = holders.others(name);
      const nodes = [...(stamp === undefined ? [] : [holders.self]), ...open, ...stored].sort();
      return {
        name: nameIn(name),
        here: stamp === undefined ? undefined : stamp === storedStamp ? 'stored' : 'open',
        holders: nodes,
      };
    };
    return [...new Set([...holders.names(), ...holders.own()])]
      .filter((key) => holders.keysOf(nameIn(key)).every((other) => generationIn(other) <= generationIn(key)))
      .sort()
      .map(infoOf)
      .filter((info) => info.holders.length > 0);
  }

  async forget(name: string): Promise<boolean> {
    checkName(name);
    return this.#use((provider) => provider.forget(name));
  }

  async delete(name: string, options?: OrderingOptions): Promise<boolean> {
    const { timeoutMs, signal } = checkDelete(name, options);
    return this.#use((provider) => provider.delete(name, { timeoutMs, signal }));
  }

  /** At a site, yields the documents of the hub that are named after a user, who has edited them here. */
  async *editedBy(user: string): AsyncGenerator<{ readonly name: string; readonly isOwn: boolean }> {
    if (this.#loadHub === undefined || this.#holders.count === 0) return;
    yield* await this.#use(({ convergence }) => convergence.editedBy(user));
  }

  /** Deletes a document that is a user's alone. */
  async erase(name: string, user: string, options: OrderingOptions): Promise<void> {
    if (this.#parts.updateLog.isOfThisMesh(name)) await this.delete(name, options);
    else await this.#use(({ convergence }) => convergence.erase(name, user, options));
  }

  /** Resolves with the whole of a document, as one update. */
  async contentOf(name: string, options: Pick<VisitOptions, 'signal'>): Promise<Uint8Array | undefined> {
    if (!this.#parts.updateLog.isOfThisMesh(name))
      return this.#use(({ convergence }) => convergence.held.read(name, (copy) => copy.diff()));
    using visit = await this.visit(name, { subject: '', ...options });
    visit.follow();
    return (await visit.next()).update;
  }

  /** Sends the last changes to the validators. Call it before coordination stops. */
  async drain(): Promise<void> {
    await this.#provider?.drain();
  }

  problems(): DocumentProblems {
    const disk = this.#parts.member?.store.problem;
    const ofStore = [disk && `Check the disk: ${disk}`, this.#startProblem].filter((problem) => problem !== undefined);
    return {
      content: [...ofStore, ...(this.#provider?.problems() ?? [])],
      closed: [...(this.#provider?.convergence.problems() ?? [])],
      awareness: [...(this.#provider?.awarenessProblems() ?? [])],
    };
  }

  /** Counts only what cannot be evicted. */
  fills(): Fill[] {
    const durable = (this.#provider ?? this.#parts.member)?.store.durable;
    let used = this.#holders.bytes - (durable?.listedBytes ?? 0);
    for (const key of this.#holders.open) if (durable?.has(key)) used += Holders.bytesOf(key);
    const kept = this.#holders.prefixes.length > 0 ? [{ ...keptDocumentsCap, used: this.#holders.count }] : [];
    return [{ ...documentListCap, used }, ...kept, ...(this.#provider?.fills() ?? [])];
  }

  /** The peers with which a document is being shared. */
  peers(): readonly NodeId[] {
    return this.#provider?.peers() ?? [];
  }

  async stop(): Promise<void> {
    this.#hasStopped = true;
    this.#unsubscribe();
    this.#keeping.stop();
    await this.#provider?.stop();
    await (this.#provider ?? this.#parts.member)?.store.close();
  }

  /** A site may hold any document of its hub that it keeps, also that of an agent. */
  #requireHolder(name: string): void {
    const { updateLog } = this.#parts;
    const isOfHub = this.#loadHub !== undefined && this.#keeping.declares(name) && !updateLog.isOfThisMesh(name);
    if (!isOfHub) updateLog.requireHolder(name);
  }

  async #use<T>(run: (provider: Provider) => T | Promise<T>): Promise<T> {
    const Loaded = code?.Provider ?? (await loadProvider());
    if (this.#loadHub !== undefined) this.#connectHub ??= await this.#loadHub();
    if (this.#hasStopped) throw stopped();
    this.#provider ??= new Loaded({
      ...this.#parts,
      holders: this.#holders,
      keeping: this.#keeping,
      connectHub: this.#connectHub,
      isGranted: (name) => this.#isGranted(name),
    });
    return run(this.#provider);
  }
}
