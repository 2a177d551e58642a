/**
 * This node's copy of the root's rules and list of homes. The node tells the root whatever it has heard and the root
 * lacks. That declares a new kind, and also gives a restored root back what it has lost.
 */
import { ignoring } from '../../../base/catching.ts';
import { messageOf } from '../../../base/errors.ts';
import type { Clock } from '../../../base/runtime/clock.ts';
import type { Answer } from '../../../protocols/store/declare.ts';
import type { OrderingOptions } from '../../../protocols/store/options.ts';
import { type CommandClient, type Following, isExpected, isRetryable } from '../../../protocols/store/store.ts';
import type { Home } from '../../../work/homes/homes.ts';
import type { HomeRule } from '../../../work/homes/names.ts';
import { changedTopic, homesPage, type Listing, numbersPerMs, pageSize, refusalError, whyRefused } from './commands.ts';
import type { Facts } from './facts.ts';
import { keepsKind } from './usage.ts';

export interface DirectoryParts {
  readonly clock: Clock;
  readonly client: CommandClient;
  readonly own: Home | undefined;
  readonly facts: Facts;
  /** Returns the rule of this node's own definition of a kind. */
  readonly definedAs: (kind: string) => HomeRule | undefined;
  readonly onChange: () => void;
  readonly onError: (error: unknown, where: string) => void;
}

export interface WantedRule {
  readonly of: string;
  readonly rule: HomeRule;
  readonly isRecalled: boolean;
}

/** The interval of reads that make up for a lost event. Milliseconds. */
export const readMs = 10_000;
/** A home that is slower does not hold up the reads of the root. Milliseconds. */
const askOwnMs = 1_000;
const bothRules = ['zone', 'spread'] as const;

export class Directory {
  /** Undefined until the first read, and 0 while the root has no rows about homes. */
  term: number | undefined;
  rules: ReadonlyMap<string, HomeRule> = new Map();
  homes: ReadonlyMap<string, Listing> = new Map();
  /** The homes that are closed to new keys. */
  closed: ReadonlySet<string> = new Set();
  /** For each kind whose rule `zone` the root has refused, the homes that keep agents of it. */
  stranded: ReadonlyMap<string, readonly string[]> = new Map();
  /** Why the root lists no further home. */
  problem: string | undefined;
  readonly #parts: DirectoryParts;
  /** Why the root has refused a rule, by `RULE KIND`. */
  readonly #refusals = new Map<string, string>();
  /** The kinds whose rule a validator has removed. The facts that recall it no longer count. */
  readonly #unset = new Set<string>();
  #version: number | undefined;
  #termSeenAt = 0;
  #following: Following | undefined;

  constructor(parts: DirectoryParts) {
    this.#parts = parts;
  }

  /** Reads the root now, and follows it from then on. */
  read(): void {
    const { client, onError } = this.#parts;
    this.#following?.read();
    this.#following ??= client.follow({
      topics: [changedTopic],
      everyMs: readMs,
      read: (signal) => this.reconcile(signal),
      onError: (error) => isExpected(error) || onError(error, 'reading the homes of kinds'),
    });
  }

  /** Resolves when this copy has all changes so far. */
  async caughtUp(options: OrderingOptions = {}): Promise<void> {
    await this.#load(options);
  }

  stop(): void {
    this.#following?.stop();
  }

  /** A term tells when it began. A node whose clock is behind goes by when it first saw the term. */
  get termAgeMs(): number {
    const { clock } = this.#parts;
    return Math.max(clock.wallNow() - (this.term ?? 0) / numbersPerMs, clock.now() - this.#termSeenAt);
  }

  refusalOf(kind: string, rule: HomeRule): string | undefined {
    const isStranded = rule === 'zone' && this.stranded.has(kind);
    return this.#refusals.get(`${rule} ${kind}`) ?? (isStranded ? 'The root has refused that rule.' : undefined);
  }

  /** Whether a root has had this rule, and is not known to have removed it. */
  recalls(kind: string, rule: HomeRule): boolean {
    return this.#parts.facts.of(rule).has(kind) && !this.#unset.has(kind);
  }

  /** Returns the rules that this node has heard of and the root lacks, the most trusted first. */
  unconfirmed(): WantedRule[] {
    const { facts, definedAs } = this.#parts;
    const heard = (isRecalled: boolean): WantedRule[] =>
      bothRules.flatMap((rule) =>
        [...facts.of(isRecalled ? rule : `${rule}?`)].map((of) => ({ of, rule, isRecalled })),
      );
    const rank = ({ of, rule }: WantedRule): number => (definedAs(of) === rule ? 0 : 1);
    const recalled = heard(true).filter(({ of, rule }) => this.recalls(of, rule));
    return [...recalled, ...heard(false).sort((a, b) => rank(a) - rank(b))].filter(({ of }) => !this.rules.has(of));
  }

  /** Returns the shards that this node has heard of and the root lacks. */
  unlistedShards(): string[] {
    return [...this.#parts.facts.of('shard')].filter((name) => this.homes.get(name)?.isShard !== true);
  }

  /** Reads the root, and tells it what it lacks. */
  async reconcile(signal: AbortSignal = new AbortController().signal): Promise<void> {
    await this.#load({ signal });
    if (await this.#tell(signal)) await this.#load({ signal });
  }

  async #load(options: OrderingOptions): Promise<void> {
    const query = { kind: 'homes.page', ...(this.#version !== undefined && { version: this.#version }) };
    const read = await Array.fromAsync(this.#parts.client.pages(query, homesPage, (page) => page?.next, options));
    options.signal?.throwIfAborted();
    const [first] = read;
    if (first === undefined) return;
    // Two reads may overtake each other. Otherwise a lower version comes from a lone validator's restored disk.
    const wasOvertaken = this.#version !== query.version && first.term === this.term;
    if (wasOvertaken && first.version < (this.#version ?? 0)) return;
    // A change between two pages leaves the older version here, so the next read makes up for it.
    this.#version = first.version;
    if (first.term !== this.term) this.#termSeenAt = this.#parts.clock.now();
    this.term = first.term;
    this.problem = undefined;
    this.rules = new Map(first.rules);
    for (const kind of this.rules.keys()) this.#unset.delete(kind);
    this.homes = new Map(read.flatMap((page) => page?.homes ?? []).map((listing) => [listing.name, listing]));
    this.closed = new Set(read.flatMap((page) => page?.closed ?? []));
    const stranded = new Map<string, string[]>();
    for (const { name, stranded: kinds } of this.homes.values())
      for (const kind of kinds) stranded.set(kind, [...(stranded.get(kind) ?? []), name]);
    this.stranded = stranded;
    this.#parts.onChange();
  }

  /** Resolves with whether the root has changed. */
  async #tell(signal: AbortSignal): Promise<boolean> {
    const { client, facts, definedAs, onChange } = this.#parts;
    let hasChanged = false;
    // The shards go first. Otherwise a node that has not heard of them might pin as soon as it sees the rule.
    const shards = new Set(this.unlistedShards());
    const names = [...new Set([...shards, ...[...facts.of('home')].filter((name) => !this.homes.has(name))])];
    for (let at = 0; at < names.length; at += pageSize) {
      const homes = names.slice(at, at + pageSize).map((name) => [name, shards.has(name)]);
      const answer = await client.repeat({ kind: 'homes.mention', homes }, { signal });
      this.problem = answer.ok ? undefined : messageOf(refusalError(answer, {}));
      hasChanged ||= answer.ok;
    }
    for (const wanted of this.unconfirmed()) {
      const { of, rule } = wanted;
      const key = `${rule} ${of}`;
      const isRepeated = this.#refusals.has(key);
      // The obstacle may have been removed. The nodes that it concerns find out, and the others see the new rule.
      if (isRepeated && definedAs(of) !== rule && !this.stranded.has(of)) continue;
      const checked =
        isRepeated && !wanted.isRecalled
          ? await client.query({ kind: 'homes.check', of, rule }, { signal })
          : undefined;
      const answer = checked?.ok === false ? checked : await this.#declare(wanted, signal);
      if (answer === undefined) continue;
      if (answer.ok) this.#refusals.delete(key);
      else {
        // This comes first. Otherwise the root would answer for the agents of this home meanwhile.
        if (answer.data['reason'] === 'has-agents') await this.#tellStranded(of, signal);
        this.#refusals.set(key, whyRefused(answer));
        onChange();
      }
      hasChanged ||= answer.ok;
    }
    return hasChanged;
  }

  /** A removed rule returns only for a host, or a home that has used it meanwhile. Otherwise resolves with undefined. */
  async #declare(wanted: WantedRule, signal: AbortSignal): Promise<Answer | undefined> {
    const { client, facts, definedAs, onChange } = this.#parts;
    const { of, rule } = wanted;
    const answer = await client.repeat({ kind: 'homes.declare', ...wanted }, { signal });
    if (answer.ok || answer.data['reason'] !== 'unset') return answer;
    const isKept = await this.#ownKeeps(of, signal);
    if (isKept || definedAs(of) === rule)
      return client.repeat({ kind: 'homes.declare', of, rule, isRecalled: false, isNeeded: true }, { signal });
    if (isKept === undefined) return undefined;
    this.#unset.add(of);
    facts.delete(`${rule}?`, of);
    onChange();
    return undefined;
  }

  /** Resolves with whether this node's home keeps anything of a kind, or with undefined if it has no quorum. */
  async #ownKeeps(kind: string, signal: AbortSignal): Promise<boolean | undefined> {
    const { own } = this.#parts;
    if (own === undefined || this.homes.get(own.name)?.isForgotten) return false;
    return keepsKind(own, kind, { signal, timeoutMs: askOwnMs }).catch(ignoring(isRetryable, 'TIMED_OUT'));
  }

  /** A home may have used the rule `zone` while it was cut off. Without a quorum, it tells the root later. */
  async #tellStranded(of: string, signal: AbortSignal): Promise<void> {
    const { own, client } = this.#parts;
    const isStranded = await this.#ownKeeps(of, signal);
    if (own === undefined || isStranded === undefined) return;
    if (isStranded === (this.stranded.get(of)?.includes(own.name) === true)) return;
    const told = await client.repeat({ kind: 'homes.strand', home: own.name, of, isStranded }, { signal });
    if (told.ok) await this.#load({ signal });
  }
}
