/**
 * This node's copy of the rules that name the hosts of kinds, and its own declarations of such rules.
 *
 * A node reads the rules only once some node's entry says that there are any, so a mesh without them pays nothing. Each
 * node that knows a rule writes that entry, so it outlasts the hosts.
 *
 * Each definition of a kind declares its list once, so the last one to start wins. That settles a rolling deploy and a
 * rollback alike, and old and new processes do not undo each other for ever.
 */
import * as v from 'valibot';
import { isOneOf } from '../../../base/catching.ts';
import { isQuorateError, messageOf } from '../../../base/errors.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import type { Clock } from '../../../base/runtime/clock.ts';
import { Emitter } from '../../../base/runtime/emitter.ts';
import { within } from '../../../base/runtime/waiting.ts';
import type { FormerFeed } from '../../../crdt/feeds/feed-file.ts';
import { entryKeys } from '../../../protocols/sharing/entry-keys.ts';
import type { SharedEntries } from '../../../protocols/sharing/shared-entries.ts';
import {
  type CommandClient,
  type Following,
  isExpected,
  notAHost,
  parseReply,
} from '../../../protocols/store/store.ts';
import { kindAbove } from '../../../work/host-rules.ts';
import { accepted, isSameList, rulesPage, rulesTopic } from './commands.ts';

export interface KnownRulesParts {
  readonly clock: Clock;
  readonly entries: SharedEntries;
  /** The rules are needed before coordination is made. */
  readonly client: () => CommandClient;
  readonly onError: (error: unknown, where: string) => void;
}

/** What this node's definition of a kind says about its hosts. */
export interface Declaration {
  /** In rising order. It is empty for `'any'`, and undefined without the option. */
  readonly nodes: readonly NodeId[] | undefined;
  /** The validators have had this list. */
  isMade: boolean;
  /** Why the validators refuse this list. */
  problem?: string | undefined;
}

const hintKey = entryKeys.hasHostRules;
/** The interval of reads that make up for a lost event, and of further tries of a declaration. Milliseconds. */
const readMs = 10_000;
const firstReadMs = 5_000;

export class KnownRules {
  /** The rules in force, as last read. */
  inForce: ReadonlyMap<string, readonly NodeId[]> = new Map();
  readonly declarations = new Map<string, Declaration>();
  readonly self: NodeId;
  readonly #parts: KnownRulesParts;
  readonly #events: Emitter<{ change: undefined }>;
  #following: Following | undefined;
  readonly #firstRead = Promise.withResolvers<void>();
  #hasRead = false;
  #hasStopped = false;

  constructor(parts: KnownRulesParts) {
    this.#parts = parts;
    this.self = parts.entries.self;
    this.#events = new Emitter((error) => parts.onError(error, 'applying the hosts of kinds'));
  }

  /** Call it when the node has joined. After a stop of all nodes, only their disks say that there are rules. */
  start(former: readonly FormerFeed[]): void {
    const { entries } = this.#parts;
    const look = (): void => {
      if (entries.of(hintKey).size > 0) this.#follow();
    };
    entries.onKey(hintKey, look);
    look();
    const isHint = ([key]: readonly [string, unknown]): boolean => key === hintKey;
    if (former.some(({ store, entries: kept }) => store === 'entries' && [...kept].some(isHint))) this.#follow();
  }

  stop(): void {
    this.#hasStopped = true;
    this.#following?.stop();
  }

  /** There may be rules that this node has not read yet. */
  get isBehind(): boolean {
    return this.#following !== undefined && !this.#hasRead;
  }

  /** Gives a first read that is under way a moment to end. */
  async caughtUp(): Promise<void> {
    if (this.isBehind) await within(this.#parts.clock, firstReadMs, this.#firstRead.promise);
  }

  onChange(listener: () => void): () => void {
    return this.#events.on('change', listener);
  }

  /** Returns the hosts of a kind, or undefined if it is open. This node's own list counts until there is a rule. */
  hostsOf(kind: string): readonly NodeId[] | undefined {
    const own = this.declarations.get(kind)?.nodes;
    return this.inForce.get(kind) ?? (own?.length === 0 ? undefined : own);
  }

  allows(node: NodeId, kind: string): boolean {
    return this.hostsOf(kind)?.includes(node) !== false;
  }

  /** Throws `NOT_PERMITTED` unless a node may act for an agent, or for a name below it. */
  require(name: string, node: NodeId = this.self): void {
    if (!this.allows(node, kindAbove(name))) throw notAHost(kindAbove(name));
  }

  /** Returns why this node may not wake the agents of a kind that it has defined. */
  obstacle(kind: string): string | undefined {
    const { nodes = [], isMade, problem } = this.declarations.get(kind) ?? {};
    if (!this.allows(this.self, kind) || (nodes.length > 0 && !nodes.includes(this.self)))
      return 'it is not among the hosts of the kind';
    if (nodes.length === 0 || (isMade && this.inForce.has(kind))) return undefined;
    return problem ?? 'the validators have not confirmed the hosts of the kind yet';
  }

  /** Notes a definition of a kind. Returns a function that forgets it, and leaves the rule in force. */
  declare(kind: string, hosts: readonly NodeId[] | 'any' | undefined): () => void {
    const declaration = { nodes: hosts === 'any' ? [] : hosts && inOrder(hosts), isMade: false };
    const before = this.declarations.get(kind);
    this.declarations.set(kind, declaration);
    if (hosts !== undefined) {
      if (hosts !== 'any') this.#parts.entries.set(hintKey, true);
      this.#following?.read();
      this.#follow();
    }
    if ((hosts ?? before?.nodes) !== undefined) this.#events.emit('change', undefined);
    return () => {
      if (this.declarations.get(kind) !== declaration) return;
      this.declarations.delete(kind);
      if (hosts !== undefined) this.#events.emit('change', undefined);
    };
  }

  /** Votes, as a validator, for the hosts of a kind. Resolves with whether that rule is in force. */
  async vote(kind: string, hosts: readonly NodeId[]): Promise<boolean> {
    const answer = await this.#parts.client().repeat({ kind: 'hosts.vote', of: kind, nodes: inOrder(hosts) });
    const NOT_PERMITTED = (): string =>
      "Only validators vote on the hosts of a kind, and this node is not one. 'quorate validators' lists them.";
    const isCarried = parseReply(v.boolean(), accepted(answer, { NOT_PERMITTED }));
    if (isCarried) this.#follow();
    return isCarried;
  }

  #follow(): void {
    if (this.#hasStopped) return;
    const { client, onError } = this.#parts;
    this.#following ??= client().follow({
      topics: [rulesTopic],
      everyMs: readMs,
      read: async (signal) => {
        do await this.#read(signal);
        while (await this.#makeDeclarations(signal));
      },
      onError: (error) => isExpected(error) || onError(error, 'reading the hosts of kinds'),
    });
  }

  async #read(signal: AbortSignal): Promise<void> {
    const { client, entries } = this.#parts;
    const pages = client().pages({ kind: 'hosts.page' }, rulesPage, ({ next }) => next, { signal });
    const read = await Array.fromAsync(pages);
    signal.throwIfAborted();
    const rules = new Map(read.flatMap((page) => page.rules));
    const isSame = ([kind, nodes]: [string, NodeId[]]): boolean => isSameList(nodes, this.inForce.get(kind) ?? []);
    const hasChanged = rules.size !== this.inForce.size || ![...rules].every(isSame);
    const isFirst = !this.#hasRead;
    this.inForce = rules;
    this.#hasRead = true;
    this.#firstRead.resolve();
    if (hasChanged || isFirst) this.#events.emit('change', undefined);
    if (rules.size > 0) entries.set(hintKey, true);
    else if (hasChanged) entries.delete(hintKey);
  }

  /** Resolves with whether a rule has changed. */
  async #makeDeclarations(signal: AbortSignal): Promise<boolean> {
    const due = [...this.declarations].filter(([kind, declaration]) => this.#isDue(kind, declaration));
    return (await Promise.all(due.map((one) => this.#make(...one, signal)))).includes(true);
  }

  /** A list is declared again if its rule has gone, so that its agents never run unprotected. */
  #isDue(kind: string, { nodes, isMade }: Declaration): boolean {
    const rule = this.inForce.get(kind);
    if (nodes === undefined || (nodes.length > 0 && !nodes.includes(this.self))) return false;
    return rule === undefined ? !isMade || nodes.length > 0 : !isMade && rule.includes(this.self);
  }

  async #make(kind: string, declaration: Declaration, signal: AbortSignal): Promise<boolean> {
    const { nodes = [] } = declaration;
    const isNews = !isSameList(nodes, this.inForce.get(kind) ?? []);
    try {
      if (isNews) accepted(await this.#parts.client().repeat({ kind: 'hosts.set', of: kind, nodes }, { signal }));
    } catch (error) {
      // Another node has changed the rule first.
      if (isQuorateError(error, 'NOT_PERMITTED')) return true;
      if (!isOneOf(error, 'LIMIT_EXCEEDED', 'CONFLICT')) throw error;
      declaration.problem = messageOf(error);
      return false;
    }
    Object.assign(declaration, { isMade: true, problem: undefined });
    return isNews;
  }
}

const inOrder = (nodes: readonly NodeId[]): NodeId[] => [...new Set(nodes)].sort();
