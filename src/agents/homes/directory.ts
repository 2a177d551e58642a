/**
 * This node's copy of the root's rules and list of homes. The node tells the root whatever it has heard and the root
 * lacks. That declares a new kind, and also gives a restored root back what it has lost.
 */
import * as v from 'valibot';
import { isQuorateError, messageOf } from '../../base/errors.ts';
import type { Clock } from '../../base/runtime/clock.ts';
import type { OrderingOptions } from '../../protocols/store/options.ts';
import { type CommandClient, type Following, isExpected, parseReply } from '../../protocols/store/store.ts';
import type { HomeRule } from '../../work/homes/names.ts';
import { accepted, changedTopic, homesPage, type Listing, numbersPerMs, pageSize, refusalError } from './commands.ts';
import type { Facts } from './facts.ts';

export interface DirectoryParts {
  readonly clock: Clock;
  readonly client: CommandClient;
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
const bothRules = ['zone', 'spread'] as const;

export class Directory {
  /** Undefined until the first read, and 0 while the root has no rows about homes. */
  term: number | undefined;
  rules: ReadonlyMap<string, HomeRule> = new Map();
  homes: ReadonlyMap<string, Listing> = new Map();
  /** Why the root keeps no rules, or lists no further home. */
  problem: string | undefined;
  /** The root's format has no homes. */
  isTooOld = false;
  readonly #parts: DirectoryParts;
  /** Why the root has refused a rule, by `RULE KIND`. */
  readonly #refusals = new Map<string, string>();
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
      read: (signal) => this.#reconcile(signal),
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
    return this.#refusals.get(`${rule} ${kind}`);
  }

  /** Returns the rules that this node has heard of and the root lacks, the most trusted first. */
  unconfirmed(): WantedRule[] {
    const { facts, definedAs } = this.#parts;
    const heard = (isRecalled: boolean): WantedRule[] =>
      bothRules.flatMap((rule) =>
        [...facts.of(isRecalled ? rule : `${rule}?`)].map((of) => ({ of, rule, isRecalled })),
      );
    const rank = ({ of, rule }: WantedRule): number => (definedAs(of) === rule ? 0 : 1);
    return [...heard(true), ...heard(false).sort((a, b) => rank(a) - rank(b))].filter(({ of }) => !this.rules.has(of));
  }

  /** Returns the shards that this node has heard of and the root lacks. */
  unlistedShards(): string[] {
    return [...this.#parts.facts.of('shard')].filter((name) => this.homes.get(name)?.isShard !== true);
  }

  async #reconcile(signal: AbortSignal): Promise<void> {
    try {
      await this.#load({ signal });
      if (await this.#tell(signal)) await this.#load({ signal });
    } catch (error) {
      if (!isQuorateError(error, 'WRONG_VERSION')) throw error;
      await this.#checkInOldFormat(signal);
      Object.assign(this, { isTooOld: true, problem: messageOf(error) });
      this.#parts.onChange();
    }
  }

  async #load(options: OrderingOptions): Promise<void> {
    const query = { kind: 'homes.page', ...(this.#version !== undefined && { version: this.#version }) };
    const read = await Array.fromAsync(this.#parts.client.pages(query, homesPage, (page) => page?.next, options));
    options.signal?.throwIfAborted();
    const [first] = read;
    // Two reads may overtake each other.
    if (first === undefined || (first.term === this.term && first.version < (this.#version ?? 0))) return;
    // A change between two pages leaves the older version here, so the next read makes up for it.
    this.#version = first.version;
    if (first.term !== this.term) this.#termSeenAt = this.#parts.clock.now();
    Object.assign(this, { term: first.term, isTooOld: false, problem: undefined });
    this.rules = new Map(first.rules);
    this.homes = new Map(read.flatMap((page) => page?.homes ?? []).map((listing) => [listing.name, listing]));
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
      // The obstacle may have been removed. The nodes with that definition find out, and the others see the new rule.
      if (this.refusalOf(of, rule) !== undefined && definedAs(of) !== rule) continue;
      const answer = await client.repeat({ kind: 'homes.declare', ...wanted }, { signal });
      if (answer.ok) this.#refusals.delete(`${rule} ${of}`);
      else {
        this.#refusals.set(
          `${rule} ${of}`,
          messageOf(refusalError(answer, { CONFLICT: ({ reason }) => why[`${reason}`] })),
        );
        onChange();
      }
      hasChanged ||= answer.ok;
    }
    return hasChanged;
  }

  /** Such a root cannot keep the rule `zone`. But it can say whether that would hide agents of its own. */
  async #checkInOldFormat(signal: AbortSignal): Promise<void> {
    for (const { of, rule } of this.unconfirmed()) {
      if (rule !== 'zone') continue;
      const answer = await this.#parts.client.query({ kind: 'states.count', of }, { signal });
      if (parseReply(v.number(), accepted(answer)) > 0) this.#refusals.set(`zone ${of}`, why['has-agents'] as string);
      else this.#refusals.delete(`zone ${of}`);
    }
  }
}

const why: Readonly<Record<string, string>> = {
  'has-agents':
    "The root keeps agents, runs, streams or documents of that kind, and they cannot move. Give the kind another name, or use home: 'spread'.",
  'has-hosts': "The kind has hosts, which only the root can enforce. Leave out home, or first deploy hosts: 'any'.",
  'other-rule': 'The kind has another home, which never changes. Give the kind another name.',
};
