/**
 * Enters plain calls into the wait-for graph (`workflows/deadlocks`), and ends the cycles that consist only of those.
 * When a call lasts, its node follows the calls from lane to lane. A child workflow calls from the durable lane of its agent.
 *
 * The newest call from a durable lane fails. A cycle of plain handlers is only logged, because one of them may not await
 * its call.
 */

import { generatedTentativeKey, runIdOf, startSuffix } from '../../../base/access/owned-ids.ts';
import { ignoring, reportUnless } from '../../../base/catching.ts';
import type { QuorateError } from '../../../base/errors.ts';
import { backoffDelay } from '../../../base/runtime/backoff.ts';
import { firstOf } from '../../../base/runtime/waiting.ts';
import { isBindingKey } from '../../../protocols/messaging/durable-calls.ts';
import { currentCall } from '../../../protocols/messaging/invocation.ts';
import type { CallWatch } from '../../../protocols/messaging/local.ts';
import { isExpected, newId, parseReply } from '../../../protocols/store/store.ts';
import type { Homes } from '../../../work/homes/homes.ts';
import type { Deadlocks } from '../../../work/workflows/deadlocks/deadlocks.ts';
import { deadlockedWith, ofPlainCall } from '../../../work/workflows/deadlocks/graph.ts';
import {
  type Caller,
  durableLane,
  handlerLane,
  mailboxLane,
  maxCallsTold,
  type PlainCall,
} from '../../../work/workflows/deadlocks/live-waits.ts';
import { cycleThrough } from '../../../work/workflows/deadlocks/search.ts';
import { callCycle } from '../../../work/workflows/failures.ts';
import { runsAgentSchema } from '../../../work/workflows/journal/replies.ts';
import { inRun } from '../../../work/workflows/run/tenure.ts';
import type { Workflows } from '../../../work/workflows/workflows.ts';
import { drafts } from '../memory/memory.ts';

interface Parts {
  readonly deadlocks: Deadlocks;
  readonly homes: Homes;
  readonly workflows: Pick<Workflows, 'get'>;
}

const firstSearchMs = 200;
const longestPauseMs = 5_000;

interface WatchedCaller extends Caller {
  readonly isDurable: boolean;
  /** The run of a workflow, if the caller is one of its steps. */
  readonly run?: string;
  /** The handler keeps nobody waiting but its own caller, so a cycle is searched from elsewhere. */
  readonly isLink?: boolean;
  /** A durable call may wait for this caller, so its calls get keys by which a search can follow them. */
  readonly addsTentativeKeys?: boolean;
}

function currentCaller(): WatchedCaller | undefined {
  const call = currentCall();
  const draft = drafts.getStore();
  const place = inRun.getStore();
  const run = place?.tenure.id;
  const step = place?.step && { run: place.tenure, number: place.step.call };
  if (draft?.memory.record)
    return {
      lane: durableLane(draft.memory.record.id),
      isDurable: true,
      holds: draft.isRunning,
      addsTentativeKeys: true,
      step,
    };
  if (call === undefined)
    return run === undefined
      ? undefined
      : { lane: `workflow run '${run}'`, isDurable: true, holds: () => true, run, step };
  const isLink = call.queue?.mailbox.concurrency !== 1;
  if (isLink && call.idempotencyKey === undefined) return undefined;
  const lane = isLink ? handlerLane(call.agent, call.idempotencyKey) : mailboxLane(call.agent);
  const addsTentativeKeys = call.idempotencyKey !== undefined && !isBindingKey(call.idempotencyKey);
  return { lane, isDurable: false, holds: () => call.phase === 'running', isLink, addsTentativeKeys };
}

const byBlame = (a: PlainCall, b: PlainCall): number =>
  Number(b.isDurable) - Number(a.isDurable) || b.at - a.at || (a.id < b.id ? 1 : -1);

export class CallCycles {
  readonly #parts: Parts;
  #count = 0;

  constructor(parts: Parts) {
    this.#parts = parts;
  }

  readonly watch: CallWatch = (agent, options, send) => {
    const caller = currentCaller();
    if (caller === undefined || `${options?.method}`.endsWith(startSuffix)) return send(options);
    const { lane, isDurable, run, isLink, step } = caller;
    const { deadlocks, homes } = this.#parts;
    const { store } = homes.root;
    const { clock, self, onError } = store;
    const id = `${self} ${`${++this.#count}`.padStart(16)}`;
    const {
      method = '',
      idempotencyKey: key = caller.addsTentativeKeys ? generatedTentativeKey(newId(store)) : undefined,
    } = options ?? {};
    const edge = { id, agent, method, key, at: clock.wallNow(), isDurable };
    const broken = isDurable ? new AbortController() : undefined;
    const keyed = key === undefined ? options : { ...options, idempotencyKey: key };
    const sending = send(broken ? { ...keyed, signal: firstOf(broken.signal, options?.signal) } : keyed);
    const forget = deadlocks.live.addCall(edge, caller);
    let isOpen = true;
    let cycle: PlainCall[] | undefined;
    const search = async (retries: number): Promise<void> => {
      // The call may also have closed a cycle that passes a lock or a `flow.call`.
      if (retries === 0 && step !== undefined) deadlocks.suspect(step.run, sending);
      const heldUp = run === undefined ? undefined : await this.#laneHeldUpBy(run);
      if (run !== undefined && heldUp === undefined) return;
      cycle = await this.#cycleBlamedOn(edge, heldUp);
      if (!isOpen) return;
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
        isOpen = false;
        forget();
      });
  };

  /** Breaks a cycle. A stored call must not run after its caller has failed, because it could begin the cycle again. */
  async #fail(cycle: readonly PlainCall[], { reason }: AbortSignal): Promise<never> {
    // Plain handlers may lie between.
    const { agent, method, key } = cycle.find((_, at) => cycle[at + 1]?.isDurable !== false) as PlainCall;
    const run = key === undefined ? undefined : this.#parts.workflows.get(runIdOf(agent, method, key));
    await run?.cancel().catch(ignoring('NOT_FOUND', 'NOT_PERMITTED'));
    throw reason;
  }

  async #laneHeldUpBy(id: string): Promise<string | undefined> {
    const { store } = await this.#parts.homes.find(id);
    const answer = await store.client.query({ kind: 'journal.agent', id });
    const found = answer.ok ? parseReply(runsAgentSchema, answer.value) : undefined;
    return found?.holdsUp && found.agent !== undefined ? durableLane(found.agent) : undefined;
  }

  /** `heldUp` is the lane of a child workflow. Its agent's host does not know of the call, so no other search finds it. */
  async #cycleBlamedOn(call: PlainCall, heldUp: string | undefined): Promise<PlainCall[] | undefined> {
    const start = ofPlainCall(call);
    const deadlocked = await deadlockedWith(start, maxCallsTold, async ({ waiter }) => {
      const answer = await this.#parts.deadlocks.live.laneOf(waiter.call, { timeoutMs: longestPauseMs });
      return answer && { needs: 'all', on: answer.lane === heldUp ? [start] : answer.edges.map(ofPlainCall) };
    });
    const cycle = deadlocked && cycleThrough(deadlocked, start)?.map((waiter) => waiter.call);
    return heldUp !== undefined || cycle?.toSorted(byBlame)[0] === call ? cycle : undefined;
  }
}

function errorOf(calls: readonly PlainCall[]): QuorateError {
  const cycle = [
    `${calls.at(-1)?.agent}`,
    ...calls.map(({ agent, method }) => (method ? `${agent}.${method}` : agent)),
  ];
  return callCycle(cycle, 'Send one with start or cast, and do not wait for it.');
}
