/**
 * Finds calls that wait for each other. A *lane* does one thing at a time: the durable calls of an agent, or its mailbox
 * with `concurrency: 1`. When a call from a lane lasts, its node follows the calls from lane to lane.
 *
 * A cycle counts if two searches find the very same calls, since all of them were then open at once. Its newest call
 * from a durable method fails. A cycle of plain handlers is only logged, because one of them may not await its call.
 */
import * as v from 'valibot';
import { ignoring, reportUnless } from '../../base/catching.ts';
import { isQuorateError, QuorateError } from '../../base/errors.ts';
import { firstOf } from '../../base/runtime/waiting.ts';
import type { AgentId } from '../../base/value.ts';
import type { CallOptions } from '../../protocols/messaging/call-options.ts';
import { currentCall } from '../../protocols/messaging/current-call.ts';
import { startSuffix } from '../../protocols/messaging/durable-calls.ts';
import type { CallWatch, LocalMessaging } from '../../protocols/messaging/local.ts';
import { durableCodeOf, findMethod } from '../../protocols/messaging/methods.ts';
import type { LocalRegistry } from '../../protocols/registry/local-registry.ts';
import { drafts } from '../memory.ts';
import type { MeshWorkflows } from '../workflows/mesh-workflows.ts';
import { runIdOf } from './run-ids.ts';

interface Parts {
  readonly registry: LocalRegistry;
  readonly messaging: LocalMessaging;
  readonly workflows: MeshWorkflows;
}

const serviceId = 'quorate\tcycles';
const firstSearchMs = 200;
const longestPauseMs = 5_000;
const maxAsked = 64;

const target = v.object({ agent: v.string(), method: v.string() });
const edges = v.array(v.object({ ...target.entries, id: v.string(), at: v.number(), isDurable: v.boolean() }));
/** An open call. `isDurable` says from which lane it comes. */
type Edge = v.InferOutput<typeof edges>[number];

const idsOf = (cycle: readonly Edge[] | undefined): string | undefined => cycle?.map(({ id }) => id).join();
const byBlame = (a: Edge, b: Edge): number =>
  Number(b.isDurable) - Number(a.isDurable) || b.at - a.at || (a.id < b.id ? 1 : -1);

export class CallCycles {
  readonly #parts: Parts;
  /** By calling agent. Each with whether its caller still occupies the lane. */
  readonly #open = new Map<AgentId, Map<Edge, () => boolean>>();
  #count = 0;

  constructor(parts: Parts) {
    this.#parts = parts;
    parts.registry.serve(serviceId, (request: unknown) => this.#blocking(v.parse(target, request)));
  }

  readonly watch: CallWatch = (agent, options, send) => {
    const [call, draft] = [currentCall(), drafts.getStore()];
    const from = draft?.memory.record?.id ?? (call?.queue?.mailbox.concurrency === 1 ? call.agent : undefined);
    if (from === undefined || `${options?.method}`.endsWith(startSuffix)) return send(options);
    const { clock, self, onError } = this.#parts.workflows.worker.tools;
    const id = `${self} ${`${++this.#count}`.padStart(16)}`;
    const edge = { id, agent, method: options?.method ?? '', at: clock.wallNow(), isDurable: draft !== undefined };
    const open = this.#open.get(from) ?? new Map<Edge, () => boolean>();
    const broken = draft && new AbortController();
    const sending = send(broken ? { ...options, signal: firstOf(broken.signal, options?.signal) } : options);
    this.#open.set(from, open.set(edge, draft?.isRunning ?? (() => call?.phase === 'running')));
    const search = async (pauseMs: number): Promise<void> => {
      const cycle = await this.#confirmedCycle(edge);
      if (!open.has(edge)) return;
      if (cycle === undefined) timer = searchAfter(Math.min(longestPauseMs, 2 * pauseMs));
      else if (broken === undefined) onError(errorOf(cycle), `agent ${from}`);
      else broken.abort(errorOf(cycle));
    };
    const searchAfter = (ms: number) =>
      clock.after(ms, () => void search(ms).catch(reportUnless(onError, `agent ${from}`, 'STOPPED')));
    let timer = searchAfter(firstSearchMs);
    return sending
      .catch((error: unknown) =>
        broken?.signal.aborted ? this.#fail(edge, options, broken.signal) : Promise.reject(error),
      )
      .finally(() => {
        timer.cancel();
        open.delete(edge);
        if (open.size === 0) this.#open.delete(from);
      });
  };

  /** A stored call would otherwise run as soon as its caller has failed, and could begin the cycle again. */
  async #fail({ agent, method }: Edge, options: CallOptions | undefined, { reason }: AbortSignal): Promise<never> {
    const key = options?.idempotencyKey;
    const run = key === undefined ? undefined : this.#parts.workflows.get(runIdOf(agent, method, key));
    await run?.cancel().catch(ignoring('NOT_FOUND', 'NOT_PERMITTED'));
    throw reason;
  }

  /** Returns the open calls of the lane that a call of this method needs. */
  #blocking({ agent, method }: v.InferOutput<typeof target>): Edge[] {
    const handler = this.#parts.registry.handlers.get(agent);
    const isDurable = durableCodeOf(handler && findMethod(handler, method)) !== undefined;
    const open = [...(this.#open.get(agent) ?? [])];
    return open.flatMap(([edge, holds]) => (edge.isDurable === isDurable && holds() ? [edge] : [])).slice(0, maxAsked);
  }

  async #confirmedCycle(edge: Edge): Promise<Edge[] | undefined> {
    const cycle = await this.#cycleOf(edge);
    if (cycle?.toSorted(byBlame)[0] !== edge) return undefined;
    return idsOf(cycle) === idsOf(await this.#cycleOf(edge)) ? cycle : undefined;
  }

  async #cycleOf(first: Edge): Promise<Edge[] | undefined> {
    const { registry, messaging } = this.#parts;
    const paths = new Map([[first.id, [first]]]);
    for (const path of paths.values().take(maxAsked)) {
      const { agent, method } = path.at(-1) as Edge;
      const node = registry.lookup(agent)?.node;
      const asking = node && messaging.callAt(node, serviceId, { agent, method }, { timeoutMs: longestPauseMs });
      // A node that does not answer is asked again in the next search.
      const answer = await asking?.catch(ignoring(isQuorateError));
      for (const next of v.is(edges, answer) ? answer : []) {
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
