/** The validators, as documents and the deletion of agents use them. */
import * as v from 'valibot';
import { ignoring } from '../../base/catching.ts';
import { encodePayload } from '../../base/encoding/payload.ts';
import { maxLargeValueBytes } from '../../base/encoding/value-reference.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import { type Clock, pause } from '../../base/runtime/clock.ts';
import type { Appended, Standing, UpdateLog, UpdatesPage, Write } from '../../protocols/documents/update-log.ts';
import type { SharedEntries } from '../../protocols/sharing/shared-entries.ts';
import { maxNameLength } from '../../protocols/store/declare.ts';
import type { OrderingOptions } from '../../protocols/store/options.ts';
import type { OrderingStatus } from '../../protocols/store/status.ts';
import type { CommandClient } from '../../protocols/store/store.ts';
import { isReleased, parseReply, unwrap } from '../../protocols/store/store.ts';
import { kindAbove } from '../../work/host-rules.ts';
import type { OwnedResources } from '../../work/owned-resources.ts';
import type { KnownRules } from '../ownership/known-rules.ts';
import { kindOfId } from '../sleep/kinds.ts';
import { hasQuorum } from '../sleep/waker.ts';
import { kindKey, specKey } from '../supervision/entries.ts';
import { appended, type CommandOf, deletionsTopic, disowned, maxLooked, standings, updatesPage } from './commands.ts';
import { idsAbove } from './store.ts';

export interface OrderedDocumentsParts {
  readonly status: () => OrderingStatus;
  /** Documents are made before coordination. */
  readonly client: () => CommandClient;
  readonly entries: Pick<SharedEntries, 'of' | 'self' | 'nodes'>;
  readonly clock: Clock;
  readonly rules: Pick<KnownRules, 'allows' | 'require'>;
}

/** How long a node that has joined may take to see its validators. */
const startingMs = 1_000;

export class OrderedDocuments implements UpdateLog {
  readonly #parts: OrderedDocumentsParts;
  #startedBy = 0;

  constructor(parts: OrderedDocumentsParts) {
    this.#parts = parts;
  }

  readonly resources: OwnedResources = {
    delete: (name, options) => this.#inPages({ kind: 'documents.disown', name, scope: 'agent' }, options),
    deleteAll: async (name, options) => {
      await this.#inPages({ kind: 'documents.mark', name }, options);
      await this.#inPages({ kind: 'documents.disown', name, scope: 'prefix' }, options);
    },
  };

  isReachable(): boolean {
    return hasQuorum(this.#parts.status());
  }

  onJoined(): void {
    this.#startedBy = this.#parts.clock.now() + startingMs;
  }

  async whenStarted(): Promise<void> {
    const { clock, entries, status } = this.#parts;
    const isOffline = (): boolean => entries.nodes().length <= 1 && !status().validators.includes(entries.self);
    while (clock.now() < this.#startedBy && !this.isReachable() && !isOffline()) await pause(clock, 20);
  }

  isOfAgent(name: string): boolean {
    return [kindKey(kindOfId(name)), ...idsAbove(name).map(specKey)].some(
      (key) => this.#parts.entries.of(key).size > 0,
    );
  }

  mayHold(node: NodeId, name: string): boolean {
    return this.#parts.rules.allows(node, kindAbove(name));
  }

  requireHolder(name: string): void {
    this.#parts.rules.require(name);
  }

  async look(all: readonly string[], options?: OrderingOptions): Promise<Standing[]> {
    const found: Standing[] = [];
    for (let at = 0; at < all.length; at += maxLooked) {
      const query = { kind: 'documents.look', names: all.slice(at, at + maxLooked) };
      found.push(...parseReply(standings, unwrap(await this.#parts.client().query(query, options))));
    }
    return found;
  }

  async exempt(all: readonly string[], options?: OrderingOptions): Promise<boolean> {
    for (let at = 0; at < all.length; at += maxLooked) {
      const command = { kind: 'documents.exempt', names: all.slice(at, at + maxLooked) };
      const answer = await this.#parts.client().repeat(command, options).catch(ignoring('WRONG_VERSION'));
      if (answer === undefined) return false;
      unwrap(answer);
    }
    return true;
  }

  async read(name: string, after: number): Promise<UpdatesPage> {
    const client = this.#parts.client();
    for (;;) {
      const page = parseReply(updatesPage, unwrap(await client.query({ kind: 'documents.read', name, after })));
      const loading = page.updates.map((stored) => client.loadValue<Uint8Array>(stored));
      // A snapshot or a deletion may have released a large one.
      const updates = await Promise.all(loading).catch(ignoring(isReleased));
      if (updates !== undefined) return { ...page, updates };
    }
  }

  async append(write: Write): Promise<Appended | undefined> {
    return parseReply(appended, await this.#write('documents.append', write, 'new'));
  }

  async compact(write: Write): Promise<void> {
    await this.#write('documents.compact', write, 'open');
  }

  async delete(name: string, options: OrderingOptions): Promise<boolean> {
    return parseReply(
      v.boolean(),
      unwrap(await this.#parts.client().repeat({ kind: 'documents.delete', name }, options)),
    );
  }

  onDeleted(listener: (prefix: string) => void): () => void {
    const onEvent = (prefix: unknown): void => listener(String(prefix));
    return this.#parts.client().subscribe(deletionsTopic, { onEvent, onGap: () => listener('') });
  }

  /** An update that is applied twice changes nothing, so it may be repeated. */
  async #write(kind: string, write: Write, need: 'new' | 'open'): Promise<unknown> {
    const update = encodePayload(write.update, maxLargeValueBytes);
    return unwrap(await this.#parts.client().repeat({ kind, ...write, update }, { need }));
  }

  async #inPages(first: CommandOf<'disown' | 'mark'>, options: OrderingOptions): Promise<boolean> {
    if (first.name.length > maxNameLength) return false;
    let hadAny = false;
    let after: string | undefined;
    do {
      const command = { ...first, after };
      const page = parseReply(disowned, unwrap(await this.#parts.client().repeat(command, options)));
      hadAny ||= page.deleted > 0;
      after = page.next;
    } while (after !== undefined);
    return hadAny;
  }
}
