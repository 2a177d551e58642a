/** The validators, as documents and the deletion of agents use them. A document's log is in the home of its name. */
import * as v from 'valibot';
import { ignoring } from '../../../base/catching.ts';
import { encodePayload } from '../../../base/encoding/codec.ts';
import { maxLargeValueBytes } from '../../../base/encoding/value-reference.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import { type Clock, pause } from '../../../base/runtime/clock.ts';
import { kindOfId } from '../../../base/value.ts';
import {
  joinSummaries,
  type Range,
  type Summary,
  summariesSchema,
  summarize,
} from '../../../crdt/documents/comparison.ts';
import type { Names } from '../../../crdt/documents/names.ts';
import type {
  Appended,
  ChangeListener,
  Standing,
  UpdateLog,
  UpdatesPage,
  Write,
} from '../../../protocols/documents/update-log.ts';
import type { SharedEntries } from '../../../protocols/sharing/shared-entries.ts';
import { maxNameLength } from '../../../protocols/store/declare.ts';
import type { OrderingOptions } from '../../../protocols/store/options.ts';
import { hasQuorum } from '../../../protocols/store/status.ts';
import { type CommandClient, isExpected, isReleased, parseReply, unwrap } from '../../../protocols/store/store.ts';
import { acrossLink } from '../../../work/homes/across-link.ts';
import { Homed } from '../../../work/homes/homed.ts';
import { type Home, type Homes, servedBy } from '../../../work/homes/homes.ts';
import { kindAbove } from '../../../work/host-lists.ts';
import { inHomes, type OwnedResources } from '../../../work/owned-resources.ts';
import { kindKey, specKey } from '../hosts/entries.ts';
import type { Policies } from '../policy/policies.ts';
import {
  appended,
  type CommandOf,
  deletionsSchema,
  deletionsTopic,
  disowned,
  maxLooked,
  standings,
  updatesPage,
} from './commands.ts';
import { homesOf, Notices } from './notices.ts';
import { idsAbove, tombstoneOf } from './store.ts';

export interface OrderedDocumentsParts {
  /** Documents are made before coordination. */
  readonly homes: () => Homes;
  readonly entries: Pick<SharedEntries, 'of' | 'self' | 'nodes'>;
  readonly clock: Clock;
  readonly policies: Pick<Policies, 'allows' | 'require'>;
}

/** How long a node that has joined may take to see its validators. */
const startingMs = 1_000;

export class OrderedDocuments implements UpdateLog {
  readonly #parts: OrderedDocumentsParts;
  #notices: Notices | undefined;
  #startedBy = 0;

  constructor(parts: OrderedDocumentsParts) {
    this.#parts = parts;
  }

  get resources(): OwnedResources {
    return inHomes(this.#parts.homes(), ({ store: { client } }) => ({
      delete: (name, options) => inPages(client, { kind: 'documents.disown', name, scope: 'agent' }, options),
      async deleteAll(name, options) {
        await inPages(client, { kind: 'documents.mark', name }, options);
        await inPages(client, { kind: 'documents.disown', name, scope: 'prefix' }, options);
      },
    }));
  }

  isOfThisMesh(name: string): boolean {
    return this.#parts.homes().known(name)?.link === undefined;
  }

  isReachable(name: string): boolean {
    const home = this.#firstAsked(name);
    return home !== undefined && home.link === undefined && this.#answers(home);
  }

  isAnyReachable(names: Names): boolean {
    return homesOf(this.#parts.homes(), names).some((home) => this.#answers(home));
  }

  #answers(home: Home): boolean {
    return this.#isServed(home) ? hasQuorum(home.coordination.status()) : mayAnswer(home);
  }

  onJoined(): void {
    this.#startedBy = this.#parts.clock.now() + startingMs;
  }

  async whenStarted(name: string): Promise<void> {
    const { clock, entries } = this.#parts;
    const home = this.#firstAsked(name) ?? this.#parts.homes().root;
    const isOffline = (): boolean =>
      home.link !== undefined ||
      (entries.nodes().length <= 1 && !home.coordination.status().validators.includes(entries.self));
    while (clock.now() < this.#startedBy && !this.isReachable(name) && !isOffline()) await pause(clock, 20);
  }

  /** Returns the home of a name, or the root if that has to tell the home. */
  #firstAsked(name: string): Home | undefined {
    const homes = this.#parts.homes();
    return homes.known(name) ?? (homes.schemeOf(kindAbove(name)) === 'zone' ? undefined : homes.root);
  }

  #isServed({ name }: Home): boolean {
    return servedBy(this.#parts.homes()).some((home) => home.name === name);
  }

  #use<T>(
    question: 'find' | 'settle',
    name: string,
    options: OrderingOptions | undefined,
    act: (client: CommandClient) => Promise<T>,
  ): Promise<T> {
    return new Homed(this.#parts.homes(), name, ({ store }) => store.client).use(question, options, act);
  }

  /** Returns the names in portions that fit into one request to one home. */
  async #portions(all: readonly string[], question: 'find' | 'settle', options: OrderingOptions | undefined) {
    const clients = await Promise.all(all.map((name) => this.#use(question, name, options, async (client) => client)));
    const portions: [CommandClient, string[]][] = [];
    for (const [client, names] of Map.groupBy(all, (_, at) => clients[at] as CommandClient)) {
      for (let at = 0; at < names.length; at += maxLooked) portions.push([client, names.slice(at, at + maxLooked)]);
    }
    return portions;
  }

  isOfAgent(name: string): boolean {
    const { entries, homes } = this.#parts;
    if (homes().schemeOf(kindOfId(name)) !== undefined) return true;
    return [kindKey(kindOfId(name)), ...idsAbove(name).map(specKey)].some((key) => entries.of(key).size > 0);
  }

  mayHold(node: NodeId, name: string): boolean {
    return this.#parts.policies.allows(node, kindAbove(name));
  }

  requireHolder(name: string): void {
    const homes = this.#parts.homes();
    // The devices of a site share their documents without a root, but not those of a peer's agents.
    const link = homes.hasRoot || this.isOfAgent(name) ? homes.linkOf(name) : undefined;
    if (link !== undefined) throw acrossLink(link);
    this.#parts.policies.require(name);
  }

  async look(all: readonly string[], options?: OrderingOptions): Promise<Standing[]> {
    const found = new Map<string, Standing | undefined>();
    for (const [client, names] of await this.#portions(all, 'find', options)) {
      const answers = parseReply(standings, unwrap(await client.query({ kind: 'documents.look', names }, options)));
      for (const [at, name] of names.entries()) found.set(name, answers[at]);
    }
    return all.map((name) => found.get(name) as Standing);
  }

  async exempt(all: readonly string[], options?: OrderingOptions): Promise<void> {
    for (const [client, names] of await this.#portions(all, 'settle', options)) {
      unwrap(await client.repeat({ kind: 'documents.exempt', names }, options));
    }
  }

  read(name: string, after: number): Promise<UpdatesPage> {
    return this.#use('find', name, undefined, (client) => readUpdates(client, name, after));
  }

  async append(write: Write): Promise<Appended | undefined> {
    return parseReply(appended, await this.#write('documents.append', write, 'new'));
  }

  async compact(write: Write): Promise<void> {
    await this.#write('documents.compact', write, 'open');
  }

  /** A deletion raises the generation, so it is a write even if nothing is stored. */
  async delete(name: string, options: OrderingOptions): Promise<boolean> {
    const command = { kind: 'documents.delete', name };
    const answer = await this.#use('settle', name, options, (client) => client.repeat(command, options));
    return parseReply(v.boolean(), unwrap(answer));
  }

  /** A subscription would keep this node following another home for good, so the regular review covers those. */
  onDeleted(listener: (prefix: string) => void): () => void {
    const homes = this.#parts.homes();
    const over = new AbortController();
    const subscriber = { onEvent: (prefix: unknown) => listener(String(prefix)), onGap: () => listener('') };
    const listenTo = ({ store }: Home): void => {
      if (!over.signal.aborted)
        over.signal.addEventListener('abort', store.client.subscribe(deletionsTopic, subscriber));
    };
    const { root, own } = homes;
    listenTo(root);
    if (own !== undefined) homes.whenUsed(() => listenTo(own));
    return () => over.abort();
  }

  /** A further home that is away counts as empty, so that it holds up no other. Its return is a gap. */
  async compare(names: Names, ranges: readonly Range[], options?: OrderingOptions): Promise<readonly Summary[]> {
    const homes = this.#parts.homes();
    const answers = homesOf(homes, names).map(async (home) => {
      const asking = home.store.client.query({ kind: 'documents.compare', names, ranges }, options);
      const answer = await (home === homes.root ? asking : asking.catch(ignoring(isExpected)));
      return answer === undefined ? [] : [parseReply(summariesSchema, unwrap(answer))];
    });
    return (await Promise.all(answers)).flat().reduce(
      joinSummaries,
      summarize(ranges, () => []),
    );
  }

  /** The documents of other homes belong to agents, and so are durable. A comparison shows their deletion. */
  async deletedAmong(names: readonly string[], after: number): Promise<{ names: readonly string[]; through: number }> {
    const { root, hasRoot } = this.#parts.homes();
    if (!hasRoot) return { names: [], through: after };
    const answer = await root.store.client.query({ kind: 'documents.deletions', after });
    const { through, hashes } = parseReply(deletionsSchema, unwrap(answer));
    if (hashes === undefined) return { names, through };
    if (hashes.length === 0) return { names: [], through: after };
    const deleted = new Set(hashes);
    return { names: names.filter((name) => deleted.has(tombstoneOf(name)[0])), through };
  }

  watch(names: Names, listener: ChangeListener): () => void {
    this.#notices ??= new Notices(this.#parts.homes());
    return this.#notices.watch(names, listener);
  }

  /** An update that is applied twice changes nothing, so it may be repeated. */
  async #write(kind: string, write: Write, need: 'new' | 'open'): Promise<unknown> {
    const command = { kind, ...write, update: encodePayload(write.update, maxLargeValueBytes) };
    return unwrap(await this.#use('settle', write.name, undefined, (client) => client.repeat(command, { need })));
  }
}

/** Resolves with the next updates of a document. They begin anew if the position `after` is no longer in its log. */
export async function readUpdates(
  client: CommandClient,
  name: string,
  after: number,
  options?: OrderingOptions,
): Promise<UpdatesPage> {
  for (;;) {
    const page = parseReply(updatesPage, unwrap(await client.query({ kind: 'documents.read', name, after }, options)));
    const loading = page.updates.map((stored) => client.loadValue<Uint8Array>(stored, options));
    // A snapshot or a deletion may have released a large one.
    const updates = await Promise.all(loading).catch(ignoring(isReleased));
    if (updates !== undefined) return { ...page, updates };
  }
}

/** The status of another home is known only while this node follows it, which it does from its next call on. */
function mayAnswer({ store }: Home): boolean {
  try {
    store.client.timeoutOf(undefined);
    return true;
  } catch (error) {
    return ignoring(isExpected)(error) ?? false;
  }
}

async function inPages(
  client: CommandClient,
  first: CommandOf<'disown' | 'mark'>,
  options: OrderingOptions,
): Promise<boolean> {
  if (first.name.length > maxNameLength) return false;
  let hadAny = false;
  let after: string | undefined;
  do {
    const command = { ...first, after };
    const page = parseReply(disowned, unwrap(await client.repeat(command, options)));
    hadAny ||= page.deleted > 0;
    after = page.next;
  } while (after !== undefined);
  return hadAny;
}
