/**
 * Writes this node's entry under one key, and combines the entries of the other live nodes in scope into one value.
 *
 * A user of this class supplies a codec and a pure function: `parse` decodes one node's entry, and `fold` combines
 * them. Everything else is the same for variables, breakers, limits and monitors, and is implemented here.
 *
 * Invariants:
 * - Each entry is parsed once, when it arrives. Malformed entries are counted and ignored.
 * - `value` depends only on the entries, not on their arrival order. It is computed at most once per change.
 * - Infrequent writes are applied immediately. Frequent writes are throttled, and only the newest value is written.
 */

import type { NodeId } from '../../base/identity/node-id.ts';
import { Alarm } from '../../base/runtime/alarm.ts';
import type { Clock } from '../../base/runtime/clock.ts';
import type { Value } from '../../base/value.ts';
import { Allowance } from '../../p2p/limits/allowance.ts';
import type { EntryKey } from './entry-keys.ts';
import type { Scope, SharedEntries } from './shared-entries.ts';

export interface SharedFoldTools {
  readonly entries: SharedEntries;
  readonly clock: Clock;
  /** Receives write errors that have no caller to be thrown to. */
  readonly onError: (error: unknown, where: string) => void;
}

export interface SharedFoldOptions<Entry, Folded> {
  readonly key: EntryKey;
  readonly scope: Scope;
  /** Parses another node's entry, which is untrusted input. Returns undefined if it is malformed. */
  readonly parse: (value: Value, node: NodeId) => Entry | undefined;
  /** The placeholder for live nodes that have no entry. Default: such nodes are omitted. */
  readonly silent?: Entry | undefined;
  /** Combines the entries. Must be pure. `said` is ordered by node id, unless `silent` is set. */
  readonly fold: (said: ReadonlyMap<NodeId, Entry>) => Folded;
  /** Called when `value` may have changed, with the nodes whose entries changed or disappeared. */
  readonly onChange: (nodes: readonly NodeId[]) => void;
  /** The minimum interval between calls of `onChange`, in milliseconds. Default: each change is reported at once. */
  readonly everyMs?: number | undefined;
}

/** Limits a runaway loop to ten entries per second. The burst is large enough that occasional changes never wait. */
const writesPerSecond = 10;
const writesAtOnce = 200;

export class SharedFold<Entry, Folded> {
  readonly #tools: SharedFoldTools;
  readonly #options: SharedFoldOptions<Entry, Folded>;
  readonly #unsubscribe: (() => void)[] = [];
  /** Each node's raw value and parsed entry (undefined if malformed), ordered by node id. */
  #parsed = new Map<NodeId, { readonly value: Value; readonly entry: Entry | undefined }>();
  #folded: { readonly value: Folded } | undefined;
  /** Whether `touch` was called since the last `onChange`. */
  #isTouched = false;
  #readAt = Number.NEGATIVE_INFINITY;
  /** Fires when the `everyMs` interval has passed. */
  readonly #reading: Alarm;
  readonly #writes: Allowance;
  /** Fires when the throttled value may be written. */
  readonly #writing: Alarm;
  #waiting: Value;
  #hasStopped = false;

  constructor(tools: SharedFoldTools, options: SharedFoldOptions<Entry, Folded>) {
    this.#tools = tools;
    this.#options = options;
    const { entries, clock } = tools;
    const { key, scope, silent } = options;
    this.#reading = new Alarm(clock, () => this.#read());
    this.#writes = new Allowance(clock, writesPerSecond, writesAtOnce);
    this.#writing = new Alarm(clock, () => this.tryWrite(this.#waiting));
    if (scope === 'node') return;
    this.#parseNew();
    this.#unsubscribe.push(entries.onKey(key, () => this.#readSoon()));
    if (silent !== undefined) this.#unsubscribe.push(entries.onNodes(() => this.touch()));
    else if (scope === 'zone') this.#unsubscribe.push(entries.onNodes(() => this.#readSoon()));
  }

  /** Writes this node's entry, except in scope `node`. An immediate write throws what `SharedEntries.set` throws. */
  write(value: Value): void {
    const { entries, clock } = this.#tools;
    const { key, scope } = this.#options;
    if (scope === 'node') return;
    if (this.#writes.allows()) {
      this.#writing.cancel();
      entries.set(key, value);
    } else {
      this.#waiting = value;
      this.#writing.setBy(clock.now() + this.#writes.waitFor(1));
    }
  }

  /** Writes like `write`, but reports a failure to `onError` and returns false. */
  tryWrite(value: Value): boolean {
    try {
      this.write(value);
      return true;
    } catch (error) {
      this.#tools.onError(error, `writing '${this.#options.key}'`);
      return false;
    }
  }

  withdraw(): void {
    this.#writing.cancel();
    this.#tools.entries.delete(this.#options.key);
  }

  get value(): Folded {
    this.#folded ??= { value: this.#options.fold(this.#entries()) };
    return this.#folded.value;
  }

  /** Returns the other live nodes in scope, including those without an entry. */
  nodes(): readonly NodeId[] {
    const { entries } = this.#tools;
    return entries.nodes().filter((node) => node !== entries.self && isInScope(entries, this.#options.scope, node));
  }

  /** Returns the nodes of other zones that have an entry under the key. Empty unless the scope is `zone`. */
  outside(): readonly NodeId[] {
    const { entries } = this.#tools;
    const { key, scope } = this.#options;
    return scope === 'zone' ? [...entries.of(key).keys()].filter((node) => !isInScope(entries, scope, node)) : [];
  }

  /** Triggers `onChange` although no entry has changed. Use it when another input of the listener has changed. */
  touch(): void {
    this.#isTouched = true;
    this.#readSoon();
  }

  /** Parses a node's entry again, for parsers whose result depends on the current time. */
  reread(node: NodeId): void {
    this.#parsed.delete(node);
    this.#readSoon();
  }

  /** Stops all calls of `onChange`, even for a change that is being dispatched. */
  stop(): void {
    this.#hasStopped = true;
    for (const unsubscribe of this.#unsubscribe) unsubscribe();
    this.#reading.cancel();
    this.#writing.cancel();
  }

  #readSoon(): void {
    if (this.#hasStopped) return;
    const { everyMs = 0 } = this.#options;
    if (this.#tools.clock.now() >= this.#readAt + everyMs) this.#read();
    else this.#reading.setBy(this.#readAt + everyMs);
  }

  #read(): void {
    this.#readAt = this.#tools.clock.now();
    this.#reading.cancel();
    const changed = this.#parseNew();
    if (changed.length === 0 && !this.#isTouched) return;
    this.#isTouched = false;
    this.#folded = undefined;
    this.#options.onChange(changed);
  }

  /** Parses new entries, and returns the nodes whose entries changed or disappeared. */
  #parseNew(): readonly NodeId[] {
    const { entries } = this.#tools;
    const { key, scope, parse } = this.#options;
    const seen = entries.of(key);
    const changed: NodeId[] = [];
    const { size } = this.#parsed;
    for (const [node, value] of seen) {
      if (node === entries.self || this.#parsed.get(node)?.value === value || !isInScope(entries, scope, node))
        continue;
      const entry = parse(value, node);
      if (entry === undefined) entries.countMalformed();
      this.#parsed.set(node, { value, entry });
      changed.push(node);
    }
    if (this.#parsed.size > size) this.#parsed = new Map([...this.#parsed].sort(([a], [b]) => (a < b ? -1 : 1)));
    for (const node of this.#parsed.keys()) {
      if (seen.has(node) && isInScope(entries, scope, node)) continue;
      this.#parsed.delete(node);
      changed.push(node);
    }
    return changed;
  }

  #entries(): ReadonlyMap<NodeId, Entry> {
    const { silent } = this.#options;
    const said = new Map<NodeId, Entry>(silent === undefined ? [] : this.nodes().map((node) => [node, silent]));
    for (const [node, { entry }] of this.#parsed) if (entry !== undefined) said.set(node, entry);
    return said;
  }
}

/** Reports whether `node` is in the same scope as this node. */
export function isInScope(entries: SharedEntries, scope: Scope, node: NodeId): boolean {
  if (scope === 'cluster' || node === entries.self) return true;
  return scope === 'zone' && entries.zoneOf(node) === entries.zoneOf(entries.self);
}
