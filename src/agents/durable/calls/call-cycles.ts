/**
 * Finds calls that wait for each other. A *lane* does one thing at a time: the durable calls of an agent, its mailbox
 * with `concurrency: 1`, or else one running handler, which is known by the key of its message. When a call from a lane
 * lasts, its node follows the calls from lane to lane. A child workflow calls from the durable lane of its agent.
 *
 * A cycle counts if two searches find the very same calls, since all of them were then open at once. Its newest call
 * from a durable lane fails. A cycle of plain handlers is only logged, because one of them may not await its call.
 */

import * as v from 'valibot';
import { generatedOffer, runIdOf, startSuffix } from '../../../base/access/owned-ids.ts';
import { ignoring, reportUnless } from '../../../base/catching.ts';
import { isQuorateError, QuorateError } from '../../../base/errors.ts';
import { isNodeId, type NodeId } from '../../../base/identity/node-id.ts';
import { backoffDelay } from '../../../base/runtime/backoff.ts';
import { firstOf } from '../../../base/runtime/waiting.ts';
import type { AgentId } from '../../../base/value.ts';
import { isBindingKey } from '../../../protocols/messaging/durable-calls.ts';
import { currentCall } from '../../../protocols/messaging/invocation.ts';
import type { CallWatch, LocalMessaging } from '../../../protocols/messaging/local.ts';
import { durableCodeOf, findMethod } from '../../../protocols/messaging/methods.ts';
import type { LocalRegistry } from '../../../protocols/registry/local-registry.ts';
import { isExpected, newId, parseReply } from '../../../protocols/store/store.ts';
import type { Homes } from '../../../work/homes/homes.ts';
import { runsAgentSchema } from '../../../work/workflows/journal/commands.ts';
import { inRun } from '../../../work/workflows/run/tenure.ts';
import type { Workflows } from '../../../work/workflows/workflows.ts';
import { drafts } from '../../shared/instance/memory.ts';

interface Parts {
  readonly registry: LocalRegistry;
  readonly messaging: LocalMessaging;
  readonly homes: Homes;
  readonly workflows: Pick<Workflows, 'get'>;
}

const serviceId = 'quorate\tcycles';
const firstSearchMs = 200;
const longestPauseMs = 5_000;
const maxAsked = 64;

const target = v.object({ agent: v.string(), method: v.string(), key: v.optional(v.string()) });
const edge = v.object({
  ...target.entries,
  id: v.string(),
  at: v.number(),
  isDurable: v.boolean(),
  node: v.optional(v.custom<NodeId>(isNodeId)),
});
const blocking = v.object({ lane: v.string(), edges: v.array(edge) });
/** An open call. `isDurable` says from which kind of lane it comes. Only its sender may know the `node` of its agent. */
type Edge = v.InferOutput<typeof edge>;

interface Caller {
  readonly lane: string;
  readonly isDurable: boolean;
  /** Whether the caller still occupies the lane. */
  readonly holds: () => boolean;
  /** The run of a workflow, if the caller is one of its steps. */
  readonly run?: string;
  /** The handler keeps nobody waiting but its own caller, so a cycle is searched from elsewhere. */
  readonly isLink?: boolean;
  /** A durable call may wait for this caller, so its calls get keys by which a search can follow them. */
  readonly offersKeys?: boolean;
}

const durableLane = (agent: AgentId): string => `durable calls of ${agent}`;
const mailboxLane = (agent: AgentId): string => `agent ${agent}`;
const handlerLane = (agent: AgentId, key: string | undefined): string => `handler ${key} of ${agent}`;

function currentCaller(): Caller | undefined {
  const call = currentCall();
  const draft = drafts.getStore();
  const run = inRun.getStore()?.tenure.run.id;
  if (draft?.memory.record)
    return { lane: durableLane(draft.memory.record.id), isDurable: true, holds: draft.isRunning, offersKeys: true };
  if (call === undefined)
    return run === undefined ? undefined : { lane: `workflow run '${run}'`, isDurable: true, holds: () => true, run };
  const isLink = call.queue?.mailbox.concurrency !== 1;
  if (isLink && call.idempotencyKey === undefined) return undefined;
  const lane = isLink ? handlerLane(call.agent, call.idempotencyKey) : mailboxLane(call.agent);
  const offersKeys = call.idempotencyKey !== undefined && !isBindingKey(call.idempotencyKey);
  return { lane, isDurable: false, holds: () => call.phase === 'running', isLink, offersKeys };
}

const idsOf = (cycle: readonly Edge[] | undefined): string | undefined => cycle?.map(({ id }) => id).join();
const byBlame = (a: Edge, b: Edge): number =>
  Number(b.isDurable) - Number(a.isDurable) || b.at - a.at || (a.id < b.id ? 1 : -1);

export class CallCycles {
  readonly #parts: Parts;
  /** The open calls of each lane, each with a check whether its caller still occupies the lane. */
  readonly #open = new Map<string, Map<Edge, () => boolean>>();
  #count = 0;

  constructor(parts: Parts) {
    this.#parts = parts;
    parts.registry.serve(serviceId, (request: unknown) => this.#blocking(v.parse(target, request)));
  }

  readonly watch: CallWatch = (agent, options, send) => {
    const caller = currentCaller();
    if (caller === undefined || `${options?.method}`.endsWith(startSuffix)) return send(options);
    const { lane, isDurable, holds, run, isLink } = caller;
    const { store } = this.#parts.homes.root;
    const { clock, self, onError } = store;
    const id = `${self} ${`${++this.#count}`.padStart(16)}`;
    const { method = '', idempotencyKey: key = caller.offersKeys ? generatedOffer(newId(store)) : undefined } =
      options ?? {};
    const edge = { id, agent, method, key, at: clock.wallNow(), isDurable };
    const open = this.#open.get(lane) ?? new Map<Edge, () => boolean>();
    const broken = isDurable ? new AbortController() : undefined;
    const keyed = key === undefined ? options : { ...options, idempotencyKey: key };
    const sending = send(broken ? { ...keyed, signal: firstOf(broken.signal, options?.signal) } : keyed);
    this.#open.set(lane, open.set(edge, holds));
    let cycle: Edge[] | undefined;
    const search = async (retries: number): Promise<void> => {
      const heldUp = run === undefined ? undefined : await this.#laneHeldUpBy(run);
      if (run !== undefined && heldUp === undefined) return;
      cycle = await this.#confirmedCycle(edge, heldUp);
      if (!open.has(edge)) return;
      if (cycle === undefined) timer = searchLater(retries + 1);
      else if (broken === undefined) onError(errorOf(cycle), lane);
      else broken.abort(errorOf(cycle));
    };
    const searchLater = (retries: number) =>
      clock.after(
        backoffDelay(retries, firstSearchMs, longestPauseMs),
        () => void search(retries).catch(reportUnless(onError, lane, isExpected)),
      );
    let timer = isLink ? undefined : searchLater(0);
    return sending
      .catch((error: unknown) =>
        broken?.signal.aborted ? this.#fail(cycle ?? [], broken.signal) : Promise.reject(error),
      )
      .finally(() => {
        timer?.cancel();
        open.delete(edge);
        if (open.size === 0) this.#open.delete(lane);
      });
  };

  /** Breaks a cycle. A stored call must not run after its caller has failed, because it could begin the cycle again. */
  async #fail(cycle: readonly Edge[], { reason }: AbortSignal): Promise<never> {
    // Plain handlers may lie between.
    const { agent, method, key } = cycle.find((_, at) => cycle[at + 1]?.isDurable !== false) as Edge;
    const run = key === undefined ? undefined : this.#parts.workflows.get(runIdOf(agent, method, key));
    await run?.cancel().catch(ignoring('NOT_FOUND', 'NOT_PERMITTED'));
    throw reason;
  }

  /** Returns the open calls of the lane that a call of this method needs. */
  #blocking({ agent, method, key }: v.InferOutput<typeof target>): v.InferOutput<typeof blocking> {
    const handler = this.#parts.registry.handlers.get(agent);
    const plain = this.#open.has(mailboxLane(agent)) ? mailboxLane(agent) : handlerLane(agent, key);
    const lane = durableCodeOf(handler && findMethod(handler, method)) ? durableLane(agent) : plain;
    const open = [...(this.#open.get(lane) ?? [])];
    return {
      lane,
      edges: open
        .flatMap(([edge, holds]) => (holds() ? [{ ...edge, node: this.#nodeOf(edge.agent) }] : []))
        .slice(0, maxAsked),
    };
  }

  #nodeOf(agent: AgentId): NodeId | undefined {
    const { registry, messaging } = this.#parts;
    return registry.forSenders.lookup(agent)?.node ?? messaging.sendQueues.nodeOf(agent);
  }

  async #laneHeldUpBy(id: string): Promise<string | undefined> {
    const { store } = await this.#parts.homes.find(id);
    const answer = await store.client.query({ kind: 'journal.agent', id });
    const found = answer.ok ? parseReply(runsAgentSchema, answer.value) : undefined;
    return found?.holdsUp && found.agent !== undefined ? durableLane(found.agent) : undefined;
  }

  /** `heldUp` is the lane of a child workflow. Its agent's host does not know of the call, so no other search finds it. */
  async #confirmedCycle(edge: Edge, heldUp: string | undefined): Promise<Edge[] | undefined> {
    const cycle = await this.#cycleOf(edge, heldUp);
    if (cycle === undefined || (heldUp === undefined && cycle.toSorted(byBlame)[0] !== edge)) return undefined;
    return idsOf(cycle) === idsOf(await this.#cycleOf(edge, heldUp)) ? cycle : undefined;
  }

  async #cycleOf(first: Edge, heldUp: string | undefined): Promise<Edge[] | undefined> {
    const { registry, messaging } = this.#parts;
    const paths = new Map([[first.id, [first]]]);
    for (const path of paths.values().take(maxAsked)) {
      const { agent, method, key, node: told } = path.at(-1) as Edge;
      const node = registry.lookup(agent)?.node ?? told ?? this.#nodeOf(agent);
      const asking = node && messaging.callAt(node, serviceId, { agent, method, key }, { timeoutMs: longestPauseMs });
      // A node that does not answer is asked again in the next search.
      const answer = await asking?.catch(ignoring(isQuorateError));
      if (!v.is(blocking, answer)) continue;
      if (answer.lane === heldUp) return path;
      for (const next of answer.edges) {
        if (next.id === first.id) return path;
        if (!paths.has(next.id)) paths.set(next.id, [...path, next]);
      }
    }
    return undefined;
  }
}

function errorOf(calls: readonly Edge[]): QuorateError {
  const cycle = [calls.at(-1)?.agent, ...calls.map(({ agent, method }) => (method ? `${agent}.${method}` : agent))];
  const text = `These calls wait for each other in a cycle: ${cycle.join(' → ')}. Each agent runs one of them at a time. Send one with start or cast, and do not wait for it.`;
  return new QuorateError('CONFLICT', text, { reason: 'call-cycle', cycle });
}
