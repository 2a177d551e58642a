/**
 * The part of the wait-for graph that only a node knows, and that it tells the others: what the runs in its memory wait
 * for, and which plain calls are open.
 *
 * A plain call comes from a *lane*, which does one thing at a time: the durable calls of an agent, its mailbox with
 * `concurrency: 1`, or else one running handler, which is known by the key of its message.
 */

import * as v from 'valibot';
import { ignoring } from '../../../base/catching.ts';
import { SetMap } from '../../../base/collections/maps.ts';
import { isQuorateError } from '../../../base/errors.ts';
import { isNodeId, type NodeId } from '../../../base/identity/node-id.ts';
import type { AgentId } from '../../../base/value.ts';
import type { CallOptions } from '../../../protocols/messaging/call-options.ts';
import type { LocalMessaging } from '../../../protocols/messaging/local.ts';
import { hasAction } from '../../../protocols/messaging/methods.ts';
import type { LocalRegistry } from '../../../protocols/registry/local-registry.ts';
import type { WaitingRun } from '../flow-services.ts';

export interface LiveParts {
  readonly registry: LocalRegistry;
  readonly messaging: LocalMessaging;
}

const lanesService = 'quorate\tcycles';
const runsService = 'quorate\twaits';
/** The most open calls that are told of one lane or step. */
export const maxCallsTold = 64;

const callee = v.object({ agent: v.string(), method: v.string(), key: v.optional(v.string()) });
const plainCall = v.object({
  ...callee.entries,
  id: v.string(),
  at: v.number(),
  isDurable: v.boolean(),
  node: v.optional(v.custom<NodeId>(isNodeId)),
});
/** `isDurable` says from which kind of lane the call comes. Only its sender may know the `node` of its agent. */
export type PlainCall = v.InferOutput<typeof plainCall>;

const laneAnswer = v.object({ lane: v.string(), edges: v.array(plainCall) });
type LaneAnswer = v.InferOutput<typeof laneAnswer>;

const runAnswer = v.object({
  length: v.number(),
  openCalls: v.number(),
  children: v.array(v.string()),
  isListening: v.boolean(),
  /** The running steps that have open plain calls. */
  steps: v.array(v.object({ number: v.number(), calls: v.array(plainCall) })),
});
type RunAnswer = v.InferOutput<typeof runAnswer>;

export interface Caller {
  readonly lane: string;
  /** Whether the caller still occupies the lane. */
  readonly holds: () => boolean;
  /** Set if the caller is a step. */
  readonly step?: { readonly run: WaitingRun; readonly number: number } | undefined;
}

interface OpenCall extends Caller {
  readonly call: PlainCall;
}

export const durableLane = (agent: AgentId): string => `durable calls of ${agent}`;
export const mailboxLane = (agent: AgentId): string => `agent ${agent}`;
export const handlerLane = (agent: AgentId, key: string | undefined): string => `handler ${key} of ${agent}`;

export class LiveWaits {
  readonly #parts: LiveParts;
  /** The open plain calls, by their lanes and by their runs. */
  readonly #calls = new SetMap<string | WaitingRun, OpenCall>();
  /** The runs that have waited for another. The others count as free. */
  readonly #runs = new Map<string, WaitingRun>();

  constructor(parts: LiveParts) {
    this.#parts = parts;
    parts.registry.serve(lanesService, (request: unknown) => this.#ofLane(v.parse(callee, request)));
    parts.registry.serve(runsService, (id: unknown) => this.#ofRun(v.parse(v.string(), id)));
  }

  /** Answers for a run until this node stops executing it. */
  addRun(run: WaitingRun): void {
    if (run.over.aborted || this.#runs.get(run.id) === run) return;
    this.#runs.set(run.id, run);
    run.over.listen(() => {
      if (this.#runs.get(run.id) === run) this.#runs.delete(run.id);
    });
  }

  /** Returns the function that removes the call again. */
  addCall(call: PlainCall, { lane, holds, step }: Caller): () => void {
    const open = { call, lane, holds, step };
    const keys = step === undefined ? [lane] : [lane, step.run];
    for (const key of keys) this.#calls.add(key, open);
    return () => {
      for (const key of keys) this.#calls.remove(key, open);
    };
  }

  /** Asks for the lane that a call needs, and for the open calls of that lane. */
  async laneOf({ agent, method, key, node: told }: PlainCall, options: CallOptions): Promise<LaneAnswer | undefined> {
    const node = this.#parts.registry.lookup(agent)?.node ?? told ?? this.#nodeOf(agent);
    const answer = node && (await this.#ask(node, lanesService, { agent, method, key }, options));
    return v.is(laneAnswer, answer) ? answer : undefined;
  }

  /** Asks the owner of a run what that waits for. */
  async runAt(owner: NodeId, id: string, options: CallOptions): Promise<RunAnswer | undefined> {
    const answer = await this.#ask(owner, runsService, id, options);
    return v.is(runAnswer, answer) ? answer : undefined;
  }

  /** A node that does not answer is asked again in the next search. */
  #ask(node: NodeId, service: string, request: unknown, options: CallOptions): Promise<unknown> {
    return this.#parts.messaging.callAt(node, service, request, options).catch(ignoring(isQuorateError));
  }

  #ofLane({ agent, method, key }: v.InferOutput<typeof callee>): LaneAnswer {
    const handler = this.#parts.registry.handlers.get(agent);
    const plain = this.#calls.has(mailboxLane(agent)) ? mailboxLane(agent) : handlerLane(agent, key);
    const lane = hasAction(handler, method) ? durableLane(agent) : plain;
    return { lane, edges: this.#told([...(this.#calls.get(lane) ?? [])]) };
  }

  #ofRun(id: string): RunAnswer | undefined {
    const run = this.#runs.get(id);
    const rest = run?.rest;
    if (run === undefined || rest === undefined) return undefined;
    const { length, open, children, isListening } = rest;
    const bySteps = Map.groupBy(this.#calls.get(run) ?? [], ({ step }) => step?.number as number);
    // A step that has ended may have left a call open.
    const steps = [...bySteps].flatMap(([number, all]) => (open.has(number) ? { number, calls: this.#told(all) } : []));
    return { length, openCalls: open.size, children: [...children], isListening, steps };
  }

  #told(all: readonly OpenCall[]): PlainCall[] {
    const holding = all.filter(({ holds }) => holds()).slice(0, maxCallsTold);
    return holding.map(({ call }) => ({ ...call, node: this.#nodeOf(call.agent) }));
  }

  #nodeOf(agent: AgentId): NodeId | undefined {
    const { registry, messaging } = this.#parts;
    return registry.forSenders.lookup(agent)?.node ?? messaging.sendQueues.nodeOf(agent);
  }
}
