/**
 * Locks up to format 6: part of the snapshot, with limits of their own. Today's rules run on private rows in memory.
 * `test/releases/older/locks.test.ts` holds them to what release 40d65591 computes.
 */
import * as v from 'valibot';
import type { NodeId } from '../../base/identity/node-id.ts';
import type { Value } from '../../base/value.ts';
import {
  type Ending,
  endingSchema,
  type LockCommand,
  type LockQuery,
  lockCommands,
  lockQueries,
  lockSorts,
} from '../../protocols/coordination/primitives/locks/commands.ts';
import { LockCore, type LockHost, unconfirmedLeaseMs } from '../../protocols/coordination/primitives/locks/core.ts';
import { addEnding, maxEndingsPerNode, rememberMs } from '../../protocols/coordination/primitives/locks/endings.ts';
import { pathSetOf } from '../../protocols/coordination/primitives/locks/path-set.ts';
import { LockQueries } from '../../protocols/coordination/primitives/locks/queries.ts';
import { setDeadline } from '../../protocols/coordination/primitives/locks/reducer.ts';
import { tooMany } from '../../protocols/coordination/primitives/locks/refusals.ts';
import {
  keyOf,
  type LockEntry,
  LockReader,
  LockStore,
  newResource,
  payerOf,
  type Resource,
} from '../../protocols/coordination/primitives/locks/store.ts';
import type { Answer, CommandContext, Context } from '../../protocols/store/machine/context.ts';
import type { Reducer } from '../../protocols/store/machine/reducer.ts';
import type { Converter } from '../../protocols/store/machine/row-reducer.ts';
import { RowStore } from '../../protocols/store/machine/row-store.ts';
import { bytes, knownNode, row } from '../../protocols/store/machine/shapes.ts';
import { RowTree } from '../../storage/tree/row-tree.ts';

const maxLocks = 50_000;
const maxLocksPerNode = 4_096;
const maxEndingsInAll = 20_000;

const lockRow = row({
  node: knownNode,
  id: v.string(),
  count: v.number(),
  leaseMs: v.number(),
  value: v.optional(bytes()),
  token: v.number(),
  until: v.number(),
});

const snapshotSchema = v.strictObject({
  token: v.number(),
  resources: v.array(v.strictTuple([v.string(), v.picklist(lockSorts), v.number(), v.array(lockRow.schema)])),
  ended: v.array(v.strictTuple([v.string(), knownNode, endingSchema, v.number()])),
  epochs: v.optional(v.array(v.strictTuple([knownNode, v.number()]))),
});
type Snapshot = v.InferOutput<typeof snapshotSchema>;

export class MemoryLockReducer implements Reducer<LockCommand, LockQuery> {
  readonly name = 'grant';
  readonly maxStateBytes = 16 << 20;
  readonly commands = lockCommands;
  readonly queries = lockQueries;
  readonly unconfirmedLeaseMs: number = unconfirmedLeaseMs;
  #rows = new RowStore(new RowTree(), 0);
  #endings = new Endings();

  apply(command: LockCommand, context: CommandContext): Answer {
    this.#endings.forgetOld(context.time);
    return this.#run(context, (core) => core.apply(command, context.client));
  }

  query(query: LockQuery): Answer {
    return new LockQueries(new LockReader(this.#rows.reader), this.#endings.get).answer(query);
  }

  expire(key: string, context: Context): void {
    this.#run(context, (core) => core.expire(key));
  }

  lost(node: NodeId, epoch: number, context: Context): void {
    this.#run(context, (core) => core.lost(node, epoch));
  }

  snapshot(): Value {
    const store = new LockReader(this.#rows.reader);
    const epochs = [...store.nodes()].map((node) => [node, store.usage(node).epoch]).filter(([, epoch]) => epoch !== 0);
    return {
      token: store.totals().lastToken,
      resources: Array.from(store.names(), (name) => {
        const { sort, permits } = store.resource(name) as Resource;
        return [name, sort, permits, [...store.holders(name), ...store.waiters(name)].map(lockRow.pack)];
      }),
      ended: this.#endings.all(),
      // Omitted when empty, as in snapshots from before epochs existed.
      ...(epochs.length === 0 ? {} : { epochs }),
    };
  }

  restore(snapshot: Value): void {
    const state = v.parse(snapshotSchema, snapshot);
    this.#rows = new RowStore(new RowTree(), 0);
    this.#endings = new Endings();
    this.#write((store) => load(state, store));
    for (const ending of state.ended) this.#endings.add(...ending);
  }

  #run<T>(context: Context, work: (core: LockCore) => T): T {
    return this.#write((store) => {
      const host: LockHost = {
        unconfirmedLeaseMs: this.unconfirmedLeaseMs,
        // So nothing is deferred. Nothing is taken back either.
        batchSize: Number.POSITIVE_INFINITY,
        defer: () => undefined,
        commit: () => undefined,
        endingOf: this.#endings.get,
        addEnding: ({ node, id }, how) => this.#endings.add(keyOf({ node, id }), node, how, context.time),
        setDeadline: (lock, at) => context.schedule(keyOf(lock), at),
        checkCount: (name, locks) => {
          if (locks >= maxLocksPerNode) return tooMany('grants-per-node', maxLocksPerNode, { name });
          const inAll = store.nodes().reduce((sum, node) => sum + store.usage(node).locks, 0);
          return inAll >= maxLocks ? tooMany('grants', maxLocks, { name }) : undefined;
        },
        admit: (name) => (context.isFull ? tooMany('grant-bytes', context.maxBytes, { name }) : undefined),
      };
      return work(new LockCore(store, host, context));
    });
  }

  #write<T>(work: (store: LockStore) => T): T {
    const result = work(new LockStore(this.#rows.rowsOf(this.name)));
    this.#rows.settle();
    this.#rows.commit();
    return result;
  }
}

export const convertLocks: Converter = (snapshot, _deadlines, context) => {
  const state = v.parse(snapshotSchema, snapshot);
  for (const lock of load(state, new LockStore(context.rows))) setDeadline(context, { ...lock, until: 0 }, lock.until);
  for (const [key, node, how, at] of state.ended) addEnding(context, node, key.slice(node.length + 1), how, at);
};

/** Writes the locks of a snapshot, and returns them. */
function load({ token, resources, epochs }: Snapshot, store: LockStore): LockEntry[] {
  const epochOf = new Map(epochs);
  if (token > 0) store.addToTotals(token, 0, payerOf('' as NodeId));
  return resources.flatMap(([name, sort, permits, locks]) => {
    const resource = newResource({ name, sort, permits });
    return locks.map((stored, index) => {
      const { node, id, value } = stored;
      const pathSet = sort === 'claim' && value ? pathSetOf(value, id, Number.POSITIVE_INFINITY) : undefined;
      const lock = { ...stored, value, name, pathSet, epoch: epochOf.get(node) ?? 0, position: index + 1 };
      store.add(lock, resource);
      return lock;
    });
  });
}

/** How locks ended, in the order in which they did. */
class Endings {
  readonly #all = new Map<string, readonly [node: NodeId, how: Ending, at: number]>();
  readonly #byNode = new Map<NodeId, Set<string>>();

  readonly get = (node: NodeId, id: string): Ending | undefined => this.#all.get(keyOf({ node, id }))?.[1];

  add(key: string, node: NodeId, how: Ending, at: number): void {
    const keys = this.#byNode.get(node) ?? new Set();
    this.#byNode.set(node, keys.add(key));
    this.#all.set(key, [node, how, at]);
    if (keys.size > maxEndingsPerNode) this.#delete(keys.values().next().value as string);
    if (this.#all.size > maxEndingsInAll) this.#delete(this.#all.keys().next().value as string);
  }

  forgetOld(time: number): void {
    for (const [key, [, , at]] of this.#all) {
      if (at + rememberMs > time) return;
      this.#delete(key);
    }
  }

  all(): Value {
    return Array.from(this.#all, ([key, ending]) => [key, ...ending]);
  }

  #delete(key: string): void {
    const node = this.#all.get(key)?.[0] as NodeId;
    const keys = this.#byNode.get(node);
    this.#all.delete(key);
    if (keys?.delete(key) && keys.size === 0) this.#byNode.delete(node);
  }
}
