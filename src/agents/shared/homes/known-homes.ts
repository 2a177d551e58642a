/** Finds the home of a name, by the policy of its kind, and carries out what operators decide about homes. */
import { isDeepStrictEqual } from 'node:util';
import { ignoring } from '../../../base/catching.ts';
import { QuorateError, stopped } from '../../../base/errors.ts';
import type { KnownLinks } from '../../../base/links/links.ts';
import { Emitter } from '../../../base/runtime/emitter.ts';
import type { Runtime } from '../../../base/runtime/runtime.ts';
import { untilAborted, within } from '../../../base/runtime/waiting.ts';
import { fieldOf } from '../../../base/thrown-fields.ts';
import type { LocalRegistry } from '../../../protocols/registry/local-registry.ts';
import type { SharedEntries } from '../../../protocols/sharing/shared-entries.ts';
import type { OrderingOptions } from '../../../protocols/store/options.ts';
import { hasQuorum } from '../../../protocols/store/status.ts';
import { isRetryable } from '../../../protocols/store/store.ts';
import { type Groups, type Home, type Homes, type ListedHome, servedBy } from '../../../work/homes/homes.ts';
import { type HomeScheme, rootName, zoneIn } from '../../../work/homes/names.ts';
import { kindAbove } from '../../../work/host-lists.ts';
import { kindKey } from '../hosts/entries.ts';
import { type Directory, readMs } from '../policy/directory.ts';
import type { Facts } from '../policy/facts.ts';
import { accepted, hashOfUnit, homeName, pinnedTopic } from '../policy/home-commands.ts';
import { type Policies, patienceMs } from '../policy/policies.ts';
import { refusalOf } from '../policy/policy.ts';
import { Enrolment, originOf } from './enrolment.ts';
import type { NamesAcrossLinks, RoutingParts } from './link-routes.ts';
import type { Delay } from './new-keys.ts';
import { PinCache } from './pin-cache.ts';
import { Pins } from './pins.ts';
import { unsetScheme } from './unset.ts';
import type { UnsetHomeOptions } from './unset-options.ts';

export interface KnownHomesParts extends Pick<Runtime, 'clock' | 'onError'> {
  readonly groups: Groups;
  /** This node is an edge device, so its home takes no spread agents for its sake. */
  readonly isEdge: boolean;
  readonly entries: SharedEntries;
  readonly registry: Pick<LocalRegistry, 'query' | 'lookup'>;
  readonly policies: Policies;
  readonly links: KnownLinks;
}

/** A delayed search is repeated after each change, and this often. Milliseconds. */
const againMs = 500;

export class KnownHomes implements Homes {
  readonly root: Home;
  readonly own: Home | undefined;
  readonly isAlone: boolean;
  readonly hasRoot: boolean;
  readonly directory: Directory;
  readonly enrolment: Enrolment | undefined;
  readonly policies: Policies;
  readonly #parts: KnownHomesParts;
  readonly #facts: Facts;
  readonly #cache: PinCache;
  readonly #pins: Pins;
  readonly #events: Emitter<{ change: undefined }>;
  /** The kinds for which `isDeclared` has seen a host. They stay declared while this node is cut off. */
  readonly #onceHosted = new Set<string>();
  readonly #expected = new Set<string>();
  #routes: NamesAcrossLinks | undefined;
  #schemes: ReadonlyMap<string, HomeScheme> = new Map();
  /** The term and the listings on which the cached pins rest. */
  #cachedFor: Pick<Directory, 'term' | 'homes'> = { term: undefined, homes: new Map() };
  /** What the listeners have last been told of. */
  #view: unknown;
  #hasStopped = false;
  #nextUpdate = Promise.withResolvers<void>();

  constructor(parts: KnownHomesParts) {
    const { groups, entries, registry, isEdge, policies, onError } = parts;
    const { directory } = policies;
    const { root, own } = groups;
    this.#parts = parts;
    this.root = root;
    this.own = own;
    this.isAlone = groups.isAlone;
    this.hasRoot = root.link === undefined;
    this.#events = new Emitter((error) => onError(error, 'applying the homes of kinds'));
    this.policies = policies;
    this.#facts = policies.facts;
    const cache = new PinCache({
      all: () => registry.query({ node: entries.self }),
      has: ({ id, claimedAt }) => registry.lookup(id)?.claimedAt === claimedAt,
    });
    this.#cache = cache;
    this.directory = directory;
    const onRestored = (): void => cache.drop(own?.name ?? rootName);
    const onDissolved = (): void => groups.yieldOwn?.();
    this.enrolment =
      own && this.hasRoot
        ? new Enrolment({ root, own, takesSpread: !isEdge, directory, onRestored, onDissolved, onError })
        : undefined;
    const hosting = (kind: string): Set<string> => this.#homesOfHosts(kind);
    this.#pins = new Pins({ groups, directory, cache, facts: this.#facts, hosting, enrolment: this.enrolment });
    policies.on('homes', () => this.#update());
  }

  stop(): void {
    this.#hasStopped = true;
    this.enrolment?.stop();
    this.#nextUpdate.resolve();
  }

  #update(): void {
    const schemes = new Map<string, HomeScheme>();
    for (const [kind, { home }] of this.policies.byKind) if (home !== undefined) schemes.set(kind, home);
    this.#dropStalePins();
    // An agent that is awake when its kind becomes spread lives in the root.
    const isNew = (kind: string): boolean => schemes.get(kind) === 'spread' && !this.#schemes.has(kind);
    if (schemes.keys().some(isNew)) this.#cache.keepAwake((id) => (isNew(kindAbove(id)) ? rootName : undefined));
    this.#schemes = schemes;
    if (!this.isAlone) this.enrolment?.look();

    this.#nextUpdate.resolve();
    this.#nextUpdate = Promise.withResolvers();
    const view = [[...this.policies.byKind], this.listed(), [...this.directory.stranded], this.enrolment?.obstacle];
    if (isDeepStrictEqual(view, this.#view)) return;
    this.#view = view;
    this.#events.emit('change', undefined);
  }

  /** A restored root may have lost its pins. The keys of a home that is forgotten, or has conflicts, may be elsewhere. */
  #dropStalePins(): void {
    const { term, homes } = this.directory;
    if (term !== this.#cachedFor.term) this.#cache.drop(rootName);
    for (const now of homes.values()) {
      const { isForgotten = false, conflicts = 0 } = this.#cachedFor.homes.get(now.name) ?? {};
      if (isForgotten !== now.isForgotten || conflicts !== now.conflicts) this.#cache.drop(now.name);
    }
    this.#cachedFor = { term, homes };
  }

  #isDoubted(kind: string): boolean {
    return this.policies.byKind.get(kind)?.isDoubted === true;
  }

  /** Returns the homes of the hosts that stay. A host without a home stands for the root. */
  #homesOfHosts(kind: string): Set<string> {
    const hosts = [...this.#parts.entries.of(kindKey(kind)).values()].filter((host) => !fieldOf(host, 'isLeaving'));
    return new Set(hosts.map((host) => String(fieldOf(host, 'servesHome') ?? rootName)));
  }

  at(name: string): Home {
    return name === rootName ? this.root : this.#parts.groups.at(name);
  }

  schemeOf(kind: string): HomeScheme | undefined {
    return this.#schemes.get(kind);
  }

  isDeclared(kind: string): boolean {
    return this.#isOfThisMesh(kind) || this.linkOf(`${kind}/`) !== undefined;
  }

  #isOfThisMesh(kind: string): boolean {
    const { entries } = this.#parts;
    if (this.isAlone || this.#schemes.has(kind)) return true;
    if (entries.of(kindKey(kind)).size > 0) this.#onceHosted.add(kind);
    return this.#onceHosted.has(kind);
  }

  kinds(): Iterable<string> {
    return this.#schemes.keys();
  }

  /** Called once, when this node turns out to belong to a hub or a site. */
  useLinks(route: (parts: RoutingParts) => NamesAcrossLinks): void {
    const onChange = (): void => this.#events.emit('change', undefined);
    this.#routes = route({ ...this.#parts, root: this.root, expected: this.#expected, onChange });
    // A member may have become a site.
    this.#parts.links.onChange((peer) => this.#facts.of('home').has(peer) && this.#update());
  }

  linkOf(name: string): string | undefined {
    return this.#routes?.linkOf(name);
  }

  doubtOf(agent: string): string | undefined {
    return this.#routes?.doubtOf(agent);
  }

  linksOf(kind?: string): readonly string[] {
    return this.#routes?.linksOf(kind) ?? [];
  }

  isLinked(home: string): boolean {
    return this.#routes?.isSite(home) === true;
  }

  isAwaitedSite(home: string): boolean {
    return this.#routes?.isAwaitedSite(home) === true;
  }

  expectAtSites(kind: string): void {
    this.#expected.add(kind);
  }

  async whenRouted(options?: OrderingOptions): Promise<void> {
    if (!this.hasRoot) return;
    await this.#parts.links.ready(options);
    await this.#routes?.whenChecked(options);
  }

  known(name: string): Home | undefined {
    const link = this.linkOf(name);
    if (link !== undefined) return this.#parts.groups.across(link);
    if (this.#routes?.isExpectedHere(name)) return this.own;
    if (this.#schemes.size === 0 || this.isAlone) return this.root;
    const kind = kindAbove(name);
    const scheme = this.#schemes.get(kind);
    if (scheme === undefined) return this.root;
    const home = scheme === 'spread' ? this.#cache.get(name) : zoneIn(name);
    if (home === undefined || (scheme === 'zone' && (this.#isDoubted(kind) || !this.#exists(home)))) return undefined;
    return this.at(home);
  }

  likely(name: string): string | undefined {
    return this.#pins.likely(name);
  }

  #exists(home: string): boolean {
    return home === this.own?.name || this.#facts.of('home').has(home);
  }

  find(name: string, options?: OrderingOptions): Promise<Home> {
    return this.#resolve(name, options, async (within) => (await this.#pins.find(name, within)) ?? rootName);
  }

  settle(name: string, options?: OrderingOptions): Promise<Home> {
    return this.#resolve(name, options, (within) => this.#pins.settle(name, within));
  }

  async whenSettled(name: string, { signal }: Pick<OrderingOptions, 'signal'> = {}): Promise<Home> {
    const read = async (signal: AbortSignal): Promise<Home | undefined> => {
      let hasHome = true;
      const home = await this.#resolve(name, { signal }, async (within) => {
        const found = await this.#pins.find(name, within);
        hasHome = found !== undefined;
        return found ?? rootName;
      });
      return hasHome ? home : undefined;
    };
    if (this.schemeOf(kindAbove(name)) !== 'spread') return this.find(name, { signal });
    const wait = { topic: pinnedTopic, key: hashOfUnit(name), everyMs: readMs, read, signal };
    return this.known(name) ?? this.root.store.client.until(wait);
  }

  /** Repeats a search for as long as it is delayed. */
  async #resolve(
    name: string,
    { signal, timeoutMs }: OrderingOptions = {},
    search: (options: OrderingOptions) => Promise<string | Delay>,
  ): Promise<Home> {
    const { clock } = this.#parts;
    const began = clock.now();
    const leftMs = (): number => began + (timeoutMs ?? this.root.store.timeoutMs) - clock.now();
    for (;;) {
      const known = this.known(name);
      if (known !== undefined) return known;
      if (this.#hasStopped) throw stopped();
      const updated = this.#nextUpdate.promise;
      const options = { signal, timeoutMs: timeoutMs && Math.max(1, Math.ceil(leftMs())) };
      const found =
        this.schemeOf(kindAbove(name)) === 'zone' ? await this.#searchZone(name, options) : await search(options);
      if (typeof found === 'string') return this.at(found);
      await untilAborted(within(clock, Math.max(0, Math.min(againMs, leftMs())), updated), signal);
      if (leftMs() <= 0 && this.known(name) === undefined)
        throw new QuorateError('NO_QUORUM', `The home of '${name}' is not known yet: ${found.why}.`, { name });
    }
  }

  /** Only the root can say that there is no such home. */
  async #searchZone(name: string, options: OrderingOptions): Promise<string | Delay> {
    if (this.#isDoubted(kindAbove(name))) return { why: 'the root has not confirmed the home of its kind' };
    const home = zoneIn(name);
    const lives = `'${name}' lives in the home '${home}'`;
    if (homeName.test(home)) {
      const text = `${lives}. This node knows none of that name, and cannot ask the root. See 'quorate doctor'.`;
      if (!hasQuorum(this.root.coordination.status())) throw new QuorateError('NO_QUORUM', text, { home });
      await Promise.all([this.directory.loadHomes(options), this.#parts.links.refresh(options)]);
    }
    const known = this.known(name);
    if (known !== undefined) return known.name;
    const names = this.listed().map(({ name }) => name);
    const some = names.length === 0 ? '' : ` (${names.slice(0, 5).join(', ')}${names.length > 5 ? ', …' : ''})`;
    const start = homeName.test(home) ? `, or start a node with home: '${home}'` : '';
    const text = `${lives}, and the mesh has none of that name. Begin the key with the name of a home${some}${start}.`;
    throw new QuorateError('NO_VALIDATORS', text, { home });
  }

  strandingOf(id: string): string | undefined {
    const { directory } = this;
    if (directory.stranded.size === 0) return undefined;
    const kind = kindAbove(id);
    const home = zoneIn(id);
    if (!directory.stranded.get(kind)?.includes(home) || this.policies.byKind.get(kind)?.hosts) return undefined;
    const inTheWay = refusalOf(directory.rowsOf(kind), 'zone')?.replace(/, which cannot move.*|\.$/, '');
    return [
      `the home '${home}' keeps agents of the kind '${kind}' from a time when it was cut off, and the root refuses home: 'byKey'`,
      inTheWay,
      'Delete what the root keeps of the kind, and those of the home are back',
      "To keep the root's instead, restart the home's nodes cut off from the root, and read and delete their agents there",
      `If the home is gone for good, run 'quorate homes forget ${home}'`,
    ].join('. ');
  }

  dissolutionOf(id: string): string | undefined {
    const dissolution = this.enrolment?.dissolution;
    return dissolution !== undefined && this.known(id) === this.own ? dissolution : undefined;
  }

  conflictOf(kind: string): string | undefined {
    return this.isAlone ? undefined : this.policies.byKind.get(kind)?.conflict;
  }

  obstacle(kind: string, home?: string): string | undefined {
    const scheme = this.schemeOf(kind);
    const conflict = this.conflictOf(kind);
    if (conflict !== undefined) return conflict;
    if (this.#isDoubted(kind)) return 'the root has not confirmed the home of the kind yet';
    const isOwn = scheme !== undefined && (home === undefined ? scheme === 'zone' : home === this.own?.name);
    return isOwn ? (this.enrolment?.obstacle ?? this.#doubtOfOwn()) : undefined;
  }

  /** Returns why this node cannot tell yet whether its home is the listed one. A site does not wait long for the root. */
  #doubtOfOwn(): string | undefined {
    const { own, root, directory } = this;
    if (own === undefined) return undefined;
    const isEarly = this.#parts.clock.now() - (this.policies.homesUsedAt ?? 0) < patienceMs;
    if (isEarly && directory.term === undefined && hasQuorum(root.coordination.status()))
      return 'it has not read the list of homes yet';
    const isUnknown = directory.homes.get(own.name)?.origin !== undefined && originOf(own) === undefined;
    return isUnknown ? `it has not found the validators of the home '${own.name}' yet` : undefined;
  }

  all(kind?: string): readonly Home[] {
    const scheme = kind === undefined ? undefined : this.schemeOf(kind);
    if (!this.hasRoot) return kind === undefined || scheme === 'zone' ? servedBy(this) : [];
    if ((kind === undefined ? this.#schemes.size === 0 : scheme === undefined) || this.isAlone) return [this.root];
    const shards = this.#facts.of('shard');
    // A node that has not heard from a root yet cannot tell which homes are shards.
    const isSure = this.directory.term !== undefined || shards.size > 0;
    const names = [...(scheme === 'spread' && isSure ? shards : this.#facts.of('home'))];
    const others = names
      .sort()
      .map((name) => this.at(name))
      .filter(({ link }) => link === undefined);
    return scheme === 'zone' && !this.#isDoubted(kind as string) ? others : [this.root, ...others];
  }

  listed(): readonly ListedHome[] {
    const names = this.#schemes.size === 0 || this.isAlone ? [] : [...this.#facts.of('home')].sort();
    return names
      .filter((name) => !this.isLinked(name))
      .map((name) => ({ name, isEdge: !this.#facts.of('shard').has(name) }));
  }

  isForgotten(name: string): boolean {
    const { links } = this.#parts;
    if (links.has(name)) return false;
    return this.directory.homes.get(name)?.isForgotten ?? links.isForgotten(name);
  }

  isClosed(name: string): boolean {
    return this.directory.closed.has(name);
  }

  /** Whether all homes that could take the new keys of a spread kind are closed. */
  isClosedEverywhere(kind: string): boolean {
    const candidates = this.schemeOf(kind) === 'spread' ? this.#pins.candidatesOf(kind) : [];
    return candidates.length > 0 && candidates.every((name) => this.isClosed(name));
  }

  async setClosed(name: string, isClosed: boolean, options?: OrderingOptions): Promise<void> {
    const NOT_FOUND = (): string =>
      `The mesh lists no shard '${name}'. Only the root and the homes of cluster nodes take spread keys, once a kind has a home. 'quorate homes' names them.`;
    if (this.isAlone || (name !== rootName && !homeName.test(name)))
      throw new QuorateError('NOT_FOUND', NOT_FOUND(), { home: name });
    const command = { kind: 'homes.close', home: name, isClosed };
    accepted(await this.root.store.client.repeat(command, options), { NOT_FOUND });
    await this.directory.loadHomes(options);
  }

  async forget(name: string, options?: OrderingOptions): Promise<void> {
    const { groups } = this.#parts;
    const NOT_FOUND = (): string => `The mesh lists no home '${name}'. 'quorate homes' names them.`;
    if (typeof name !== 'string' || !homeName.test(name))
      throw new QuorateError('NOT_FOUND', NOT_FOUND(), { home: name });
    const { links } = this.#parts;
    await Promise.all([this.directory.loadHomes(options), links.refresh(options)]);
    if (links.site === undefined && links.has(name)) {
      await links.forget(name, options);
      // The root still lists a site that was once a member.
      if (!this.directory.homes.has(name)) return;
    }
    const listed = this.directory.homes.get(name)?.origin;
    if (groups.announced().includes(name)) {
      // A node learns which group runs under a name when it first asks that group.
      const home = this.at(name);
      const asking = home.store.client.query({ kind: 'homes.has', hash: hashOfUnit('') }, options);
      await asking.catch(ignoring(isRetryable));
      const running = originOf(home);
      if (listed === undefined || running === undefined || listed === running) {
        const text = `Validators of the home '${name}' are running, so it is not gone. Stop its nodes for good first.`;
        throw new QuorateError('CONFLICT', text, { home: name });
      }
    }
    const { client } = this.root.store;
    accepted(await client.repeat({ kind: 'homes.forget', home: name, origin: listed }, options), { NOT_FOUND });
    await this.directory.loadHomes(options);
  }

  unset(kind: string, options: UnsetHomeOptions = {}): Promise<boolean> {
    return unsetScheme({ homes: this, directory: this.directory, entries: this.#parts.entries }, kind, options);
  }

  onChange(listener: () => void): () => void {
    return this.#events.on('change', listener);
  }

  whenUsed(listener: () => void): void {
    const look = (): void => {
      if (this.#schemes.size === 0) return;
      unsubscribe();
      listener();
    };
    const unsubscribe = this.onChange(look);
    look();
  }
}
