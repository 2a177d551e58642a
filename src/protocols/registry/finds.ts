/**
 * `/quorate/find/1`: a node that replicates only some agents asks its sources on which nodes other agents run. Each
 * channel carries one query and its answer.
 *
 * The answer need not be trusted. The asking node fetches the signed feeds of the named nodes and reads the records
 * there. So the answering node can hide an agent, but cannot invent one.
 */

import * as v from 'valibot';
import { ignoring } from '../../base/catching.ts';
import { decodeAnyForm, encodeValue } from '../../base/encoding/codec.ts';
import { QuorateError } from '../../base/errors.ts';
import { isNodeId, type NodeId } from '../../base/identity/node-id.ts';
import type { Clock, Rng, Timer } from '../../base/runtime/clock.ts';
import { Deadline } from '../../base/runtime/waiting.ts';
import type { AgentId, Value } from '../../base/value.ts';
import { type Criteria, compileCriteria } from '../../crdt/registry/criteria.ts';
import type { AgentRecord } from '../../crdt/registry/record.ts';
import { Allowances } from '../../p2p/limits/allowance.ts';
import type { Channel, Network } from '../../p2p/network.ts';
import type { Registry } from './registry.ts';

const findProtocol = '/quorate/find/1';
const maxFrameBytes = 65_536;
/** Maximum ids per query. With ids of 256 bytes, the query still fits into a frame. */
const maxIds = 200;
/** Maximum size of a query by criteria. Tasks have the same limit. */
const maxCriteriaBytes = 1_024;
/** Maximum nodes in the answer to a query by criteria. */
const maxNodes = 4;
/** Time limit for scanning agents. An estimate: enough for 100,000 agents and typical criteria. */
const maxScanMs = 20;
/** The sustained rate and burst size of queries from one node. A slow query counts once per millisecond. */
const perSecond = 20;
const burst = 200;
const answerTimeoutMs = 5_000;
/** How often a node checks whether others claim its ids, and how soon it does so after a registration. */
const ownEveryMs = 60_000;
const ownSoonMs = 1_000;

const question = v.union([
  v.object({ ids: v.pipe(v.array(v.string()), v.maxLength(maxIds)) }),
  v.object({ criteria: v.custom<Criteria>((given) => typeof given === 'object' && given !== null) }),
]);
const answer = v.pipe(v.array(v.custom<NodeId>(isNodeId)), v.maxLength(maxIds));

type Question = v.InferOutput<typeof question>;
type Agents = Pick<Registry<unknown>, 'lookup' | 'query' | 'resolve'>;

export interface AnsweringParts {
  readonly network: Pick<Network, 'handle'>;
  readonly clock: Clock;
  readonly rng: Rng;
  readonly registry: Agents;
}

/** Serves the queries of other nodes. Call it before the network starts. */
export function answerFinds(parts: AnsweringParts): void {
  const { network, clock, registry } = parts;
  const allowances = new Allowances(clock, perSecond, burst);
  network.handle(findProtocol, { maxFrameBytes, maxInboundPerPeer: 64 }, (channel) => {
    channel.listen({
      onFrame(frame) {
        try {
          const allowance = allowances.of(channel.peer);
          const asked = allowance.allows() ? parse(question, frame) : undefined;
          if (asked === undefined) throw new Error('The query is invalid, or the peer has sent too many.');
          if ('ids' in asked) channel.send(encodeValue(ownersOf(registry, asked.ids, channel.peer)));
          else {
            if (frame.length > maxCriteriaBytes) throw new Error('The criteria are too long.');
            const began = clock.now();
            channel.send(encodeValue(nodesWith(parts, asked.criteria, channel.peer)));
            allowance.take(Math.max(0, clock.now() - began - 1));
          }
          void channel.close();
        } catch (error) {
          channel.abort(error as Error);
        }
      },
      onClose: () => undefined,
    });
  });
}

function parse<T>(schema: v.GenericSchema<unknown, T>, frame: Uint8Array): T | undefined {
  const decoded = decodeAnyForm(frame);
  const parsed = decoded.ok ? v.safeParse(schema, decoded.value) : undefined;
  return parsed?.success === true ? parsed.output : undefined;
}

function ownersOf(registry: Agents, ids: readonly AgentId[], asker: NodeId): NodeId[] {
  const nodes = new Set(ids.flatMap((id) => registry.lookup(id)?.node ?? []));
  nodes.delete(asker);
  return [...nodes];
}

/**
 * Returns nodes with matching agents. The scan starts at a random agent. This spreads the load, and keeps an agent that
 * is slow to match from always hiding the ones after it.
 */
function nodesWith({ registry, clock, rng }: AnsweringParts, criteria: Criteria, asker: NodeId): NodeId[] {
  const tests = compileCriteria(criteria);
  const agents = registry.query();
  const first = rng.below(Math.max(1, agents.length));
  const until = clock.now() + maxScanMs;
  const nodes = new Set<NodeId>();
  for (const agent of [...agents.slice(first), ...agents.slice(0, first)]) {
    if (nodes.size === maxNodes || clock.now() > until) break;
    const isMeant = agent.node !== asker && agent.health !== 'unhealthy' && !nodes.has(agent.node);
    if (isMeant && tests.every((test) => test.holds(agent as AgentRecord))) nodes.add(agent.node);
  }
  return [...nodes];
}

export interface FindsParts {
  readonly self: NodeId;
  readonly network: Pick<Network, 'open'>;
  readonly clock: Clock;
  readonly registry: Agents;
  /** Returns the nodes that can currently be asked. */
  sources(): readonly NodeId[];
  /**
   * Replicates the agents of a node that `source` named, and resolves when they are here. Rejects if the node is not a
   * member.
   */
  hold(node: NodeId, source: NodeId, signal: AbortSignal): Promise<void>;
}

export class Finds {
  readonly #parts: FindsParts;
  /** Lookups in flight, so that concurrent calls to the same agent share one query. */
  readonly #running = new Map<AgentId, Promise<void>>();
  #timer: Timer | undefined;
  /** When the periodic check of this node's ids is due. Registrations cannot postpone it any further. */
  #checkBy: number;
  #hasStopped = false;

  constructor(parts: FindsParts) {
    this.#parts = parts;
    this.#checkBy = parts.clock.now() + ownEveryMs;
    this.#arm(ownEveryMs);
  }

  /**
   * Fetches the records of matching agents from other nodes. Returns undefined if a match is already known. Resolves
   * even if there is no match. Rejects with `NOT_DELIVERED` if no source answers.
   */
  seek(target: AgentId | Criteria): Promise<void> | undefined {
    const { registry } = this.#parts;
    if (typeof target !== 'string') {
      const known = registry.resolve(target, { strategy: 'random' });
      return known === undefined ? this.#ask({ criteria: target }, 'matching agents') : undefined;
    }
    if (registry.lookup(target) !== undefined) return undefined;
    return this.#running.getOrInsertComputed(target, () =>
      this.#ask({ ids: [target] }, `agent '${target}'`).finally(() => this.#running.delete(target)),
    );
  }

  /**
   * Schedules a check for conflicts after a registration. Without it, this node would not learn of another claim to the
   * id.
   */
  onRegistered(): void {
    this.#arm(Math.max(0, Math.min(ownSoonMs, this.#checkBy - this.#parts.clock.now())));
  }

  stop(): void {
    this.#hasStopped = true;
    this.#timer?.cancel();
  }

  #arm(ms: number): void {
    if (this.#hasStopped) return;
    this.#timer?.cancel();
    this.#timer = this.#parts.clock.after(ms, () => {
      this.#checkBy = this.#parts.clock.now() + ownEveryMs;
      this.#arm(ownEveryMs);
      return this.#checkOwn();
    });
  }

  /** Fetches the claims of other nodes to this node's ids. The registry then resolves any conflicts. */
  async #checkOwn(): Promise<void> {
    const { registry } = this.#parts;
    const ids = registry.query({}, { scope: 'node' }).map(({ id }) => id);
    for (let at = 0; at < ids.length; at += maxIds) {
      await this.#ask({ ids: ids.slice(at, at + maxIds) }, 'own ids').catch(ignoring('NOT_DELIVERED')); // Retried in a minute.
    }
  }

  async #ask(asked: Question, what: string): Promise<void> {
    const { clock, self, sources, hold } = this.#parts;
    const frame = encodeValue(asked as Value);
    if ('criteria' in asked && frame.length > maxCriteriaBytes) {
      throw new QuorateError(
        'PAYLOAD_TOO_LARGE',
        `This node knows only the agents of its zone (replicate: 'zone'), so it must send these criteria to other nodes. They take ${frame.length} bytes, and the limit is ${maxCriteriaBytes}. Use fewer or shorter criteria.`,
        { bytes: frame.length, limit: maxCriteriaBytes },
      );
    }
    using deadline = new Deadline(clock, answerTimeoutMs, () => new Error('No answer.'));
    const most = 'ids' in asked ? asked.ids.length : maxNodes;
    const ask = async (source: NodeId): Promise<void> => {
      const nodes = await this.#askOne(source, frame, deadline.signal);
      if (nodes.length > most) throw new Error('More nodes than were asked for.');
      const others = nodes.filter((node) => node !== self);
      // A node whose agents do not arrive in time is ignored.
      // biome-ignore lint/plugin/no-swallowed-errors: `hold` rejects only on a deadline or a stop.
      await Promise.allSettled(others.map((node) => hold(node, source, deadline.signal)));
    };
    // Ask the sources concurrently, so that a silent one does not delay the others.
    const answers = await Promise.allSettled(sources().map(ask));
    if (!answers.some(({ status }) => status === 'fulfilled')) {
      throw new QuorateError(
        'NOT_DELIVERED',
        `This node knows only the agents of its zone (replicate: 'zone'), and cannot reach any member to look up ${what}. Nothing was sent, so trying again is safe.`,
        { reason: 'unreachable' },
      );
    }
  }

  async #askOne(peer: NodeId, question: Uint8Array, signal: AbortSignal): Promise<readonly NodeId[]> {
    const channel = await this.#parts.network.open(peer, findProtocol, { signal });
    const answered = await new Promise<Uint8Array>((resolve, reject) => {
      listenOnce(channel, resolve, reject);
      signal.addEventListener('abort', () => channel.abort(signal.reason), { once: true });
      channel.send(question);
    });
    const nodes = parse(answer, answered);
    if (nodes === undefined) throw new Error('Not an answer.');
    return nodes;
  }
}

function listenOnce(channel: Channel, resolve: (frame: Uint8Array) => void, reject: (error: Error) => void): void {
  channel.listen({
    onFrame(frame) {
      resolve(new Uint8Array(frame));
      void channel.close();
    },
    onClose: (error) => reject(error ?? new Error('Closed without an answer.')),
  });
}
