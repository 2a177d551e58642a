/**
 * What this node knows of homes: the rules of kinds, and which home has which name.
 *
 * The root is the authority. Without it, a node goes by what a root has said before, then by its own definitions, and then
 * by those of other hosts. So a site works before it has ever met the root. A node that has heard of no rule sends nothing.
 */
import { ignoring } from '../../../base/catching.ts';
import { QuorateError, stopped } from '../../../base/errors.ts';
import type { Clock, Timer } from '../../../base/runtime/clock.ts';
import { Emitter } from '../../../base/runtime/emitter.ts';
import { untilAborted, within } from '../../../base/runtime/waiting.ts';
import type { FormerFeed } from '../../../crdt/feeds/feed-file.ts';
import type { LocalRegistry } from '../../../protocols/registry/local-registry.ts';
import type { SharedEntries } from '../../../protocols/sharing/shared-entries.ts';
import type { OrderingOptions } from '../../../protocols/store/options.ts';
import { isRetryable } from '../../../protocols/store/store.ts';
import type { Groups, Home, Homes, ListedHome } from '../../../work/homes/homes.ts';
import { type HomeRule, rootName, zoneIn } from '../../../work/homes/names.ts';
import { kindAbove } from '../../../work/host-rules.ts';
import { isKindKey, kindKey, kindOfKey } from '../hosts/entries.ts';
import { readKind } from '../hosts/kind-hosts.ts';
import type { KnownRules } from '../ownership/known-rules.ts';
import { accepted, hashOfUnit, homeName, otherRuleAdvice, pinnedTopic } from './commands.ts';
import { Directory, readMs } from './directory.ts';
import { Enrolment, originOf } from './enrolment.ts';
import { type Fact, Facts } from './facts.ts';
import type { Delay } from './new-keys.ts';
import { PinCache } from './pin-cache.ts';
import { hasQuorum, Pins } from './pins.ts';
import { hasUsed } from './usage.ts';

export interface KnownHomesParts {
  readonly clock: Clock;
  readonly groups: Groups;
  /** This node is an edge device, so its home takes no spread agents for its sake. */
  readonly isEdge: boolean;
  readonly entries: SharedEntries;
  readonly registry: Pick<LocalRegistry, 'query' | 'lookup'>;
  readonly rules: Pick<KnownRules, 'hostsOf' | 'isBehind' | 'onChange'>;
  readonly onError: (error: unknown, where: string) => void;
}

/** How long a node waits for a root that seems reachable, before it goes by what it has heard. Milliseconds. */
const patienceMs = 2_000;
/** A delayed search is repeated after each change, and this often. Milliseconds. */
const againMs = 500;

export class KnownHomes implements Homes {
  readonly root: Home;
  readonly own: Home | undefined;
  readonly isAlone: boolean;
  readonly directory: Directory;
  readonly enrolment: Enrolment | undefined;
  /** The kinds that this node hosts, each with the rule of its definition. */
  readonly definitions = new Map<string, { readonly rule: HomeRule | undefined }>();
  readonly #parts: KnownHomesParts;
  readonly #facts: Facts;
  readonly #cache: PinCache;
  readonly #pins: Pins;
  readonly #events: Emitter<{ change: undefined }>;
  #rules: ReadonlyMap<string, HomeRule> = new Map();
  /** The `zone` rules that the root is being asked about. It may have agents that such a rule would hide. */
  readonly #doubts = new Map<string, Timer>();
  /** For each home, what its cached units depend on. */
  #standings = new Map<string, string>();
  #unsubscribes: (() => void)[] = [];
  #phase: 'new' | 'started' | 'stopped' = 'new';
  /** When this node first heard of a rule. */
  #usedAt: number | undefined;
  #view = '';
  #nextUpdate = Promise.withResolvers<void>();

  constructor(parts: KnownHomesParts) {
    const { groups, entries, registry, isEdge, onError } = parts;
    const { root, own } = groups;
    this.#parts = parts;
    this.root = root;
    this.own = own;
    this.isAlone = groups.isAlone;
    this.#events = new Emitter((error) => onError(error, 'applying the homes of kinds'));
    this.#facts = new Facts(entries, parts.clock);
    const cache = new PinCache({
      all: () => registry.query({ node: entries.self }),
      has: ({ id, claimedAt }) => registry.lookup(id)?.claimedAt === claimedAt,
    });
    const directory = new Directory({
      clock: parts.clock,
      client: root.store.client,
      own,
      facts: this.#facts,
      definedAs: (kind) => this.definitions.get(kind)?.rule,
      onChange: () => this.#update(),
      onError,
    });
    this.#cache = cache;
    this.directory = directory;
    const onRestored = (): void => cache.drop(own?.name ?? rootName);
    const onDissolved = (): void => groups.yieldOwn?.();
    this.enrolment =
      own && new Enrolment({ root, own, takesSpread: !isEdge, directory, onRestored, onDissolved, onError });
    const hosting = (kind: string): Set<string> => this.#homesOfHosts(kind);
    this.#pins = new Pins({ groups, directory, cache, facts: this.#facts, hosting, enrolment: this.enrolment });
  }

  /** Call it when the node has joined, and before it hosts a kind. */
  start(former: readonly FormerFeed[]): void {
    const { groups, entries, rules } = this.#parts;
    const facts = this.#facts;
    const readClaims = (key: string): boolean => {
      const claims = isKindKey(key) ? [...entries.of(key).values()].map((entry) => Object(entry).home) : [];
      return (
        claims.filter((rule) => (rule === 'zone' || rule === 'spread') && this.#claim(kindOfKey(key), rule)).length > 0
      );
    };
    const readNames = (): boolean => {
      const names = [...groups.announced(), ...(this.own ? [this.own.name] : [])];
      return names.filter((name) => !this.directory.homes.has(name) && facts.add('home', name)).length > 0;
    };
    this.#unsubscribes = [
      facts.listen(former, () => this.#onNews()),
      entries.onAnyKey((key) => readClaims(key) && this.#onNews()),
      groups.onAnnounced(() => readNames() && this.#onNews()),
      rules.onChange(() => this.#update()),
    ];
    for (const key of entries.keys()) readClaims(key);
    readNames();
    this.#phase = 'started';
    this.#onNews();
  }

  stop(): void {
    this.#phase = 'stopped';
    for (const unsubscribe of this.#unsubscribes) unsubscribe();
    for (const timer of this.#doubts.values()) timer.cancel();
    this.#facts.stop();
    this.directory.stop();
    this.enrolment?.stop();
    this.#nextUpdate.resolve();
  }

  /** Notes that this node hosts a kind. Returns a function that forgets it, and leaves the rule in force. */
  declare(kind: string, rule: HomeRule | undefined): () => void {
    const definition = { rule };
    this.definitions.set(kind, definition);
    if (rule !== undefined) {
      this.#facts.firstHand.add(kind);
      this.#claim(kind, rule);
      this.#onNews();
    }
    return () => void (this.definitions.get(kind) === definition && this.definitions.delete(kind));
  }

  #claim(kind: string, rule: HomeRule): boolean {
    const { clock, groups } = this.#parts;
    if (this.directory.rules.has(kind) || !this.#facts.add(`${rule}?`, kind)) return false;
    if (rule === 'zone' && !groups.isAlone && !this.directory.recalls(kind, rule) && hasQuorum(this.root)) {
      const trust = (): void => {
        this.#doubts.delete(kind);
        this.#update();
      };
      this.#doubts.set(kind, clock.after(patienceMs, trust));
    }
    return true;
  }

  #onNews(): void {
    this.#update();
    if (this.#usedAt !== undefined && this.#phase === 'started' && !this.isAlone) this.directory.read();
  }

  /** Derives the rules from all sources, and remembers what is known. */
  #update(): void {
    if (this.#phase !== 'started') return;
    const { directory } = this;
    const { groups, rules: hostRules } = this.#parts;
    const unconfirmed = directory.unconfirmed();
    if (unconfirmed.length > 0) this.#usedAt ??= this.#parts.clock.now();
    if (this.#usedAt === undefined) return;
    this.#learnFromRoot();
    const rules = new Map(directory.rules);
    const kept: Fact[] = [...rules].map(([kind, rule]) => [rule, kind]);
    for (const { of, rule, isRecalled } of unconfirmed) {
      if (rules.has(of) || directory.refusalOf(of, rule) !== undefined || hostRules.hostsOf(of) !== undefined) continue;
      // The word of another member must not reroute a kind whose hosts this node has yet to read.
      if (hostRules.isBehind && !this.#facts.firstHand.has(of)) continue;
      rules.set(of, rule);
      kept.push([isRecalled ? rule : `${rule}?`, of]);
    }
    // After a restart, this makes the node ask the root before it wakes such an agent.
    for (const kind of directory.stranded.keys()) kept.push(['zone?', kind]);
    for (const [kind, timer] of this.#doubts) {
      if (rules.has(kind) && !directory.rules.has(kind)) continue;
      timer.cancel();
      this.#doubts.delete(kind);
    }
    const isNew = (kind: string): boolean => rules.get(kind) === 'spread' && !this.#rules.has(kind);
    if (rules.keys().some(isNew)) this.#cache.keepAwake((id) => (isNew(kindAbove(id)) ? rootName : undefined));
    this.#rules = rules;
    for (const name of this.#facts.of('home')) kept.push([this.#facts.of('shard').has(name) ? 'shard' : 'home', name]);
    if (!groups.isAlone) this.#facts.write(kept);
    if (!groups.isAlone) this.enrolment?.look();

    this.#nextUpdate.resolve();
    this.#nextUpdate = Promise.withResolvers();
    const view = JSON.stringify([kept, [...this.#doubts.keys()], this.enrolment?.obstacle]);
    if (view === this.#view) return;
    this.#view = view;
    this.#events.emit('change', undefined);
  }

  /** What the root says becomes a fact, which outlasts a restore of the root. */
  #learnFromRoot(): void {
    const { term, rules, homes } = this.directory;
    const facts = this.#facts;
    for (const [kind, rule] of rules) {
      for (const sort of ['zone', 'spread', 'zone?', 'spread?'] as const) facts.delete(sort, kind);
      facts.add(rule, kind);
    }
    for (const kind of this.directory.stranded.keys()) facts.add('zone?', kind);
    for (const name of facts.of('shard')) facts.add('home', name);
    const standings = new Map([[rootName, `${term}`]]);
    for (const { name, isShard, isForgotten, conflicts } of homes.values()) {
      if (isForgotten) for (const sort of ['home', 'shard'] as const) facts.delete(sort, name);
      else facts.add('home', name);
      if (isShard && !isForgotten) facts.add('shard', name);
      standings.set(name, `${isForgotten} ${conflicts}`);
    }
    for (const [name, now] of standings) {
      const before = this.#standings.get(name) ?? (name === rootName ? now : 'false 0');
      if (before !== now) this.#cache.drop(name);
    }
    this.#standings = standings;
  }

  /** A host without a home stands for the root. */
  #homesOfHosts(kind: string): Set<string> {
    const hosts = [...this.#parts.entries.of(kindKey(kind)).values()].map((entry) => Object(entry));
    return new Set(hosts.filter(({ isLeaving }) => !isLeaving).map(({ servesHome }) => String(servesHome ?? rootName)));
  }

  at(name: string): Home {
    return name === rootName ? this.root : this.#parts.groups.at(name);
  }

  ruleOf(kind: string): HomeRule | undefined {
    return this.#rules.get(kind);
  }

  kinds(): Iterable<string> {
    return this.#rules.keys();
  }

  known(name: string): Home | undefined {
    if (this.#rules.size === 0 || this.isAlone) return this.root;
    const kind = kindAbove(name);
    const rule = this.#rules.get(kind);
    if (rule === undefined) return this.root;
    const home = rule === 'spread' ? this.#cache.get(name) : zoneIn(name);
    if (home === undefined || (rule === 'zone' && (this.#doubts.has(kind) || !this.#exists(home)))) return undefined;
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
    if (this.ruleOf(kindAbove(name)) !== 'spread') return this.find(name, { signal });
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
      if (this.#phase === 'stopped') throw stopped();
      const updated = this.#nextUpdate.promise;
      const options = { signal, timeoutMs: timeoutMs && Math.max(1, Math.ceil(leftMs())) };
      const found =
        this.ruleOf(kindAbove(name)) === 'zone' ? await this.#searchZone(name, options) : await search(options);
      if (typeof found === 'string') return this.at(found);
      await untilAborted(within(clock, Math.max(0, Math.min(againMs, leftMs())), updated), signal);
      if (leftMs() <= 0 && this.known(name) === undefined)
        throw new QuorateError('NO_QUORUM', `The home of '${name}' is not known yet: ${found.why}.`, { name });
    }
  }

  /** Only the root can say that there is no such home. */
  async #searchZone(name: string, options: OrderingOptions): Promise<string | Delay> {
    if (this.#doubts.has(kindAbove(name))) return { why: 'the root has not confirmed the home of its kind' };
    const home = zoneIn(name);
    const lives = `'${name}' lives in the home '${home}'`;
    if (homeName.test(home)) {
      const text = `${lives}. This node knows none of that name, and cannot ask the root. See 'quorate doctor'.`;
      if (!hasQuorum(this.root)) throw new QuorateError('NO_QUORUM', text, { home });
      await this.directory.caughtUp(options);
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
    const [kind, home] = [kindAbove(id), zoneIn(id)];
    if (!directory.stranded.get(kind)?.includes(home) || this.#parts.rules.hostsOf(kind) !== undefined)
      return undefined;
    const inTheWay = directory.refusalOf(kind, 'zone')?.replace(/, which cannot move.*|\.$/, '');
    return [
      `the home '${home}' keeps agents of the kind '${kind}' from a time when it was cut off, and the root refuses home: 'zone'`,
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
    const [defined, rule] = [this.definitions.get(kind)?.rule, this.ruleOf(kind)];
    if (defined === undefined || defined === rule || this.isAlone) return undefined;
    const refusal = rule === undefined ? this.directory.refusalOf(kind, defined)?.slice(0, -1) : undefined;
    const instead = rule === undefined ? 'none' : `home: '${rule}', which never changes once it is used`;
    const advice = refusal ?? otherRuleAdvice;
    return `its definition has home: '${defined}', but the kind has ${instead}. ${advice}`;
  }

  obstacle(kind: string, home?: string): string | undefined {
    const [rule, conflict] = [this.ruleOf(kind), this.conflictOf(kind)];
    if (conflict !== undefined) return conflict;
    if (this.#doubts.has(kind)) return 'the root has not confirmed the home of the kind yet';
    const isOwn = rule !== undefined && (home === undefined ? rule === 'zone' : home === this.own?.name);
    return isOwn ? (this.enrolment?.obstacle ?? this.#doubtOfOwn()) : undefined;
  }

  /** Returns why this node cannot tell yet whether its home is the listed one. A site does not wait long for the root. */
  #doubtOfOwn(): string | undefined {
    const { own, root, directory } = this;
    if (own === undefined) return undefined;
    const isEarly = this.#parts.clock.now() - (this.#usedAt ?? 0) < patienceMs;
    if (isEarly && directory.term === undefined && hasQuorum(root)) return 'it has not read the list of homes yet';
    const isUnknown = directory.homes.get(own.name)?.origin !== undefined && originOf(own) === undefined;
    return isUnknown ? `it has not found the validators of the home '${own.name}' yet` : undefined;
  }

  all(kind?: string): readonly Home[] {
    const rule = kind === undefined ? undefined : this.ruleOf(kind);
    if ((kind === undefined ? this.#rules.size === 0 : rule === undefined) || this.isAlone) return [this.root];
    const shards = this.#facts.of('shard');
    // A node that has not heard from a root yet cannot tell which homes are shards.
    const isSure = this.directory.term !== undefined || shards.size > 0;
    const names = [...(rule === 'spread' && isSure ? shards : this.#facts.of('home'))];
    const others = names.sort().map((name) => this.at(name));
    return rule === 'zone' && !this.#doubts.has(kind as string) ? others : [this.root, ...others];
  }

  listed(): readonly ListedHome[] {
    const names = this.#rules.size === 0 || this.isAlone ? [] : [...this.#facts.of('home')].sort();
    return names.map((name) => ({ name, isEdge: !this.#facts.of('shard').has(name) }));
  }

  isForgotten(name: string): boolean {
    return this.directory.homes.get(name)?.isForgotten === true;
  }

  isClosed(name: string): boolean {
    return this.directory.closed.has(name);
  }

  /** Whether all homes that could take the new keys of a spread kind are closed. */
  isClosedEverywhere(kind: string): boolean {
    const candidates = this.ruleOf(kind) === 'spread' ? this.#pins.candidatesOf(kind) : [];
    return candidates.length > 0 && candidates.every((name) => this.isClosed(name));
  }

  async setClosed(name: string, isClosed: boolean, options?: OrderingOptions): Promise<void> {
    const NOT_FOUND = (): string =>
      `The mesh lists no shard '${name}'. Only the root and the homes of cluster nodes take spread keys, once a kind has a home. 'quorate homes' names them.`;
    if (this.isAlone || (name !== rootName && !homeName.test(name)))
      throw new QuorateError('NOT_FOUND', NOT_FOUND(), { home: name });
    const command = { kind: 'homes.close', home: name, isClosed };
    accepted(await this.root.store.client.repeat(command, options), { NOT_FOUND });
    await this.directory.caughtUp(options);
  }

  async forget(name: string, options?: OrderingOptions): Promise<void> {
    const { groups } = this.#parts;
    const NOT_FOUND = (): string => `The mesh lists no home '${name}'. 'quorate homes' names them.`;
    if (typeof name !== 'string' || !homeName.test(name))
      throw new QuorateError('NOT_FOUND', NOT_FOUND(), { home: name });
    await this.directory.caughtUp(options);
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
    const which = (await client.supports('dissolvedHomes', options)) && { origin: listed };
    accepted(await client.repeat({ kind: 'homes.forget', home: name, ...which }, options), { NOT_FOUND });
    await this.directory.caughtUp(options);
  }

  async unset(kind: string, options: OrderingOptions = {}): Promise<boolean> {
    const { entries } = this.#parts;
    await this.directory.caughtUp(options);
    const rule = this.directory.rules.get(kind);
    if (rule === undefined) return false;
    const stays = (why: string): QuorateError =>
      new QuorateError('CONFLICT', `The kind '${kind}' keeps home: '${rule}', because ${why}.`, { kind });
    for (const home of this.all(kind)) {
      if (home !== this.root && (await hasUsed(home, kind, rule, options)))
        throw stays(`the home '${home.name}' has used it. Give the kind another name`);
    }
    for (const [node, entry] of entries.of(kindKey(kind))) {
      if (readKind(entry)?.servesHome !== undefined)
        throw stays(
          `${entries.nameOf(node)} hosts it in a home or with that option, and may use it at any time. Stop such hosts first`,
        );
    }
    const NOT_PERMITTED = (): string =>
      "Only a validator of the root removes the home of a kind, and this node is not one. 'quorate validators' lists them.";
    accepted(await this.root.store.client.repeat({ kind: 'homes.unset', of: kind }, options), { NOT_PERMITTED });
    await this.directory.reconcile(options.signal);
    return true;
  }

  onChange(listener: () => void): () => void {
    return this.#events.on('change', listener);
  }

  whenUsed(listener: () => void): void {
    const look = (): void => {
      if (this.#rules.size === 0) return;
      unsubscribe();
      listener();
    };
    const unsubscribe = this.onChange(look);
    look();
  }
}
