/**
 * Quotas: one token bucket per limit, refilled in agreed time. Only the validators issue tokens, which bounds the
 * combined usage of all nodes.
 *
 * Invariants:
 * - In any interval of agreed time, at most `rate × time + capacity` tokens of a limit are granted.
 * - While a node that recently got fewer tokens wants more, half of the bucket is reserved for it.
 * - A limit is removed only when its bucket is full, which takes at most a day.
 */
import * as v from 'valibot';
import { byKey } from '../../../../base/collections/sorted.ts';
import type { NodeId } from '../../../../base/identity/node-id.ts';
import { TokenBucket } from '../../../../base/runtime/token-bucket.ts';
import type { Value } from '../../../../base/value.ts';
import type { Reducer } from '../../../store/declare.ts';
import {
  type Answer,
  type CommandContext,
  done,
  knownNode,
  name as limit,
  Room,
  row,
  whole,
} from '../../../store/declare.ts';
import { refused, tooMany } from './refusals.ts';

/** The most nodes tracked per limit. The least recently seen is evicted first. */
export const maxClients = 64;
/** The highest rate in tokens per second, and the largest capacity. */
const maxQuotaRate = 1e9;
/** A limit with a full bucket is removed after being unused this long. All times here are in agreed time. */
const idleMs = 60_000;
/** The longest time that an empty bucket may take to fill, so that no limit is kept forever. */
export const maxFillMs = 86_400_000;
/** The length of a counting window. A node's grants count for one to two windows. */
const windowMs = 1_000;
/** A node that got less than it wanted counts as wanting more for this long. */
const throttledMs = 250;
/**
 * All strict rate limits together. One node may use half, which is about 5,000 limits and keys. Each counts until it
 * has been idle for a minute and has refilled. More is refused with `LIMIT_EXCEEDED`.
 * @limit Settings
 */
const maxStateBytes = 4 << 20;

const rate = v.pipe(v.number(), v.minValue(1e-6), v.maxValue(maxQuotaRate));
const capacity = whole(1, maxQuotaRate);

const take = v.strictObject({
  kind: v.literal('quotas.take'),
  limit,
  rate,
  capacity,
  want: whole(1),
});
/** Queries a limit's `[rate, capacity]`; undefined if it is not in use. */
const configQuery = v.strictObject({ kind: v.literal('quotas.terms'), limit });

export type QuotasCommand = v.InferOutput<typeof take>;
export type QuotasQuery = v.InferOutput<typeof configQuery>;

interface Client {
  /** The tokens granted in the current window of `windowMs`, and in the previous one. */
  granted: number;
  grantedBefore: number;
  window: number;
  /** If the node got less than it wanted, it counts as wanting more until this time. */
  throttledUntil: number;
}

interface Quota {
  /** The node that used the limit first, and is charged for its name. */
  readonly by: NodeId;
  readonly bucket: TokenBucket;
  /** Ordered from least to most recently seen. */
  readonly clients: Map<NodeId, Client>;
}

const finite = v.pipe(v.number(), v.finite());
const client = row({
  node: knownNode,
  granted: whole(),
  grantedBefore: whole(),
  window: whole(),
  throttledUntil: finite,
});
const bucketSchema = v.strictTuple([limit, knownNode, rate, capacity, finite, finite, v.array(client.schema)]);
const snapshotSchema = v.array(bucketSchema);

export class QuotasReducer implements Reducer<QuotasCommand, QuotasQuery> {
  readonly name = 'quotas';
  readonly maxStateBytes = maxStateBytes;
  readonly commands = take;
  readonly queries = configQuery;
  readonly countsBytes = true;
  readonly #quotas = new Map<string, Quota>();
  readonly #room = new Room();

  apply(command: QuotasCommand, context: CommandContext): Answer {
    const { time, client, maxBytes } = context;
    const { rate, capacity } = command;
    if (command.want > capacity) return refused('INVALID_ARGUMENT', { reason: 'above-capacity' });
    if (capacity * 1_000 > rate * maxFillMs) return refused('INVALID_ARGUMENT', { reason: 'rate-too-low' });
    let quota = this.#quotas.get(command.limit);
    if (quota === undefined) {
      if (!this.#room.admits(client, bytesOf(command.limit) + clientBytes, maxBytes)) {
        return tooMany('quota-bytes', maxBytes);
      }
      const bucket = new TokenBucket({ rate, capacity, tokens: capacity, now: time });
      quota = { by: client, bucket, clients: new Map() };
      this.#add(command.limit, quota);
    }
    const inUse = quota.bucket.state;
    if (inUse.rate !== rate || inUse.capacity !== capacity) {
      return refused('CONFLICT', { name: command.limit, rate: inUse.rate, capacity: inUse.capacity });
    }
    this.#touch(quota, client, maxBytes);
    const answer = grant(quota, client, command.want, time);
    const fullInMs = Math.ceil(quota.bucket.waitMs(capacity, 0, time));
    context.schedule(command.limit, time + Math.max(idleMs, fullInMs + 1));
    return done(answer);
  }

  /** Marks the node as most recently seen. If there is no room for it, it replaces the least recently seen. */
  #touch({ clients }: Quota, node: NodeId, maxBytes: number): void {
    const known = clients.get(node);
    const [leastRecent] = clients.keys();
    const hasRoom = clients.size < maxClients && this.#room.admits(node, clientBytes, maxBytes);
    const evicted = known === undefined && !hasRoom ? leastRecent : undefined;
    if (evicted !== undefined && clients.delete(evicted)) this.#room.charge(evicted, -clientBytes);
    if (known === undefined) this.#room.charge(node, clientBytes);
    clients.delete(node);
    clients.set(node, known ?? { granted: 0, grantedBefore: 0, window: 0, throttledUntil: 0 });
  }

  #add(name: string, quota: Quota): void {
    this.#quotas.set(name, quota);
    this.#room.charge(quota.by, bytesOf(name));
    for (const node of quota.clients.keys()) this.#room.charge(node, clientBytes);
  }

  query(query: QuotasQuery): Answer {
    const inUse = this.#quotas.get(query.limit)?.bucket.state;
    return done(inUse && [inUse.rate, inUse.capacity]);
  }

  expire(key: string): void {
    const quota = this.#quotas.get(key);
    if (quota === undefined) return;
    this.#quotas.delete(key);
    this.#room.charge(quota.by, -bytesOf(key));
    for (const node of quota.clients.keys()) this.#room.charge(node, -clientBytes);
  }

  snapshot(): Value {
    const sorted = [...this.#quotas].sort(byKey);
    return sorted.map(([name, { by, bucket, clients }]) => {
      const { rate, capacity, tokens, now } = bucket.state;
      const known = [...clients].map(([node, counted]) => client.pack({ node, ...counted }));
      return [name, by, rate, capacity, tokens, now, known];
    });
  }

  restore(snapshot: Value): void {
    this.#quotas.clear();
    this.#room.clear();
    for (const [name, by, rate, capacity, tokens, now, clients] of v.parse(snapshotSchema, snapshot)) {
      const known = clients.map(({ node, ...counted }): [NodeId, Client] => [node, counted]);
      const bucket = new TokenBucket({ rate, capacity, tokens, now });
      this.#add(name, { by, bucket, clients: new Map(known) });
    }
  }
}

/** Upper bounds on the snapshot size of a limit with its deadline, and of each of its nodes. */
const bytesOf = (name: string): number => 192 + 2 * Buffer.byteLength(name);
const clientBytes = 112;

/** Grants tokens, and returns `[granted, retryAfterMs]`. */
function grant({ bucket, clients }: Quota, node: NodeId, want: number, time: number): Value {
  const client = clients.get(node) as Client;
  roll(client, time);
  const { rate, capacity } = bucket.state;
  const mine = client.granted + client.grantedBefore;
  let throttled = 0;
  let someoneHasLess = false;
  for (const [other, counts] of clients) {
    if (other === node || counts.throttledUntil <= time) continue;
    throttled += 1;
    roll(counts, time);
    someoneHasLess ||= counts.granted + counts.grantedBefore < mine;
  }
  const kept = someoneHasLess ? capacity / 2 : 0;
  const granted = Math.max(0, Math.min(want, Math.floor(bucket.level(time) - kept)));
  bucket.spend(granted, time);
  client.granted += granted;
  client.throttledUntil = granted < want ? time + throttledMs : 0;
  if (granted === want) return [granted, 0];
  // Retry once a good part of the rest has refilled. The more nodes compete, the longer that takes.
  const worthIt = Math.min(want - granted, Math.max(1, capacity / 2));
  return [granted, Math.max(1, Math.ceil(Math.min(throttledMs / 2, (worthIt * (1 + throttled) * 1_000) / rate)))];
}

function roll(client: Client, time: number): void {
  const window = Math.floor(time / windowMs);
  if (window === client.window) return;
  client.grantedBefore = window === client.window + 1 ? client.granted : 0;
  client.granted = 0;
  client.window = window;
}
