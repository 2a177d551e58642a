/**
 * The messages of one execution. Each travels in an entry of the journal, so it leaves once, in the order of the code,
 * and never before a result that the code has seen. A mistake throws at once, because nobody may await the promise.
 */

import * as v from 'valibot';
import { checkCall, invalid, oneOf } from '../../../base/checks/arguments.ts';
import { QuorateError } from '../../../base/errors.ts';
import { type Addressed, labelOf, nameOfMessage } from '../../../base/forwarding.ts';
import { reviveThrown } from '../../../base/thrown.ts';
import type { Value } from '../../../base/value.ts';
import { handlerFailed } from '../../../protocols/messaging/outcome.ts';
import { encodeInput } from '../../../protocols/store/store.ts';
import { agentNamed } from '../../../work/workflows/agent-named.ts';
import { encodeFailure, waitedTooLong } from '../../../work/workflows/failures.ts';
import { flowPromise } from '../../../work/workflows/flow/flow.ts';
import type { Ending, FlowRun } from '../../../work/workflows/flow/flow-run.ts';
import type { OpenCall } from '../../../work/workflows/flow/open-call.ts';
import { longestMs, type Wait } from '../../../work/workflows/flow/waits.ts';
import type { Written } from '../../../work/workflows/journal/commands.ts';
import {
  bytesOfMessages,
  type Committed,
  isCallable,
  maxMethodLength,
  maxReleased,
  maxStreamName,
  type Outgoing,
  type Route,
  topic as topicName,
} from '../../../work/workflows/journal/rows/message.ts';
import { spanNameOf } from '../../../work/workflows/run/spans.ts';
import type { Way } from '../api/messages.ts';
import { maxStaged, stagingEntry } from '../validator/commands.ts';
import { callWait } from '../wait.ts';
import { callOptions, checkSending, type Sending } from './options.ts';

/** The end of an action carries this many bytes of messages, beside its result and its state. */
const maxEndBytes = 16 * 1024;
const maxStageBytes = 32 * 1024;
/**
 * After `awardMs`, an allocation waits at most this long to hear whether the award had begun.
 * @limit Workflows
 */
const maxRecallMs = 5_000;

const subscribeOptions = v.object({ from: v.optional(oneOf('now', 'start'), 'now') });

export function checkMethod(method: string): void {
  if (!isCallable(method))
    throw invalid(`'${method}' cannot be called`, {
      method: `must have 1 to ${maxMethodLength} characters, no dot, and no leading '_' or '$'`,
    });
}

export class Messenger {
  readonly #run: FlowRun;
  /** What the action's `send`, `subscribe` and `unsubscribe` have asked for. It is stored when the action returns. */
  readonly #uncommitted: Committed[] = [];
  /** The agents for which an uncommitted message has no delay. No later message may reach them before it. */
  readonly #receivers = new Set<string>();
  /** The latest `flow.call`, and the run's `lastOutcome` then. If that is the same at the end, nobody awaited it. */
  #latest: { readonly wait: Wait; readonly signal: AbortSignal | undefined; readonly after: number } | undefined;
  /** Likewise, the latest `flow.send` that a schema has refused. If nobody awaited it, the run fails with its error. */
  #refused: { readonly misfit: Error; readonly after: number } | undefined;
  /** Resolves when the messages that a pause has held back are written. */
  #resumed: Promise<void> | undefined;

  constructor(run: FlowRun) {
    this.#run = run;
    run.atEnd((end) => this.#completeEnd(end));
  }

  /** The caller holds a delayed call back itself. Otherwise a cancellation could reach the callee before the call. */
  call(addressed: Addressed): Promise<Value> {
    const run = this.#run;
    const { delayMs, timeoutMs, signal } = checkCall('flow.call', callOptions, addressed.options);
    const message = this.#outgoing('flow.call', addressed);
    this.#refuseOvertaking('flow.call', message);
    const label = labelOf('flow.call', addressed);
    const { misfit, isFinal } = addressed;
    // The caller of a final call acts on its failure, so it needs to know whether a call that timed out had begun.
    const recalls = isFinal && timeoutMs !== undefined;
    const waitMs = recalls ? Math.min(timeoutMs + maxRecallMs, longestMs) : timeoutMs;
    const sent = recalls ? { ...message, recallMs: timeoutMs } : message;
    const wait = run.wait({
      kind: callWait,
      name: nameOfMessage(addressed),
      hasCallee: true,
      timeoutMs: waitMs,
      signal,
      open: (call) => {
        const waits = { kind: 'waits', call: call.number, name: label, timeoutMs: waitMs } as const;
        const keys = call.keptKeys;
        const send = (): void =>
          this.#send(call, { ...waits, message: this.#traced('call', keys ? { ...sent, keys } : sent) });
        // Later messages must not wait for a slow schema. If that refuses, the failure cancels the callee.
        if (misfit instanceof Promise) void misfit.then((error) => error && this.#fail(call, error));
        if (misfit instanceof Error) this.#fail(call, misfit);
        else if (delayMs) call.sleep(delayMs, send);
        else send();
      },
      errorOf(failure, { tries, value }) {
        if ((value ?? tries) === undefined) return waitedTooLong(run.id, label, timeoutMs ?? 0);
        const cause = reviveThrown(failure);
        if (tries === undefined) return cause;
        const failed = handlerFailed(message.agent, message.method, cause);
        return new QuorateError(failed.code, failed.message, { ...failed.data, id: run.id }, { cause });
      },
    });
    this.#latest = { wait, signal, after: run.lastOutcome };
    return flowPromise(wait.outcome, wait);
  }

  sendNow(addressed: Addressed): Promise<void> {
    const message = this.#outgoing('flow.send', addressed, checkSending('flow.send', addressed.options));
    this.#refuseOvertaking('flow.send', message);
    const name = labelOf('flow.send', addressed);
    const { misfit } = addressed;
    if (misfit instanceof Error) this.#refused = { misfit, after: this.#run.lastOutcome };
    const sent = this.#run.record(name, (call) => {
      if (misfit instanceof Error) this.#fail(call, misfit);
      else this.#send(call, { kind: 'done', call: call.number, name, message: this.#traced('send', message) });
    });
    return flowPromise(sent);
  }

  sendAtEnd(addressed: Addressed): void {
    const message = this.#outgoing('send', addressed, checkSending('send', addressed.options));
    if (addressed.misfit instanceof Error) throw addressed.misfit;
    this.#uncommitted.push(message);
    if (message.route.delayMs === undefined) this.#receivers.add(message.agent);
  }

  subscribe(topic: string, method: string, options: object = {}): void {
    const { from } = checkCall('subscribe', subscribeOptions, options);
    checkMethod(method);
    this.#uncommitted.push({ kind: 'subscribe', topic, method, from, route: this.#routeToTopic('subscribe', topic) });
  }

  unsubscribe(topic: string): void {
    this.#uncommitted.push({ kind: 'unsubscribe', topic, route: this.#routeToTopic('unsubscribe', topic) });
  }

  #routeToTopic(way: string, topic: string): Route {
    this.#assertMaySend(way);
    if (!v.is(topicName, topic) || !topic.isWellFormed())
      throw invalid(`${way} needs the name of a topic`, { topic: `must be text of 1 to ${maxStreamName} characters` });
    const { home, services } = this.#run.store;
    const link = services?.homes.linkOf(topic);
    if (link !== undefined && way === 'subscribe') {
      const text = `The topic '${topic}' is across a link, which subscriptions do not cross. Let an agent on its side subscribe, and send the items on.`;
      throw new QuorateError('NOT_PERMITTED', text, { reason: 'across-link', link });
    }
    return { from: home, to: services?.homes.known(topic)?.name };
  }

  #assertMaySend(way: string): void {
    const { id, hasReturned } = this.#run;
    this.#run.assertOutsideOfSteps(way);
    if (hasReturned) {
      const text = `Run '${id}' used ${way} after it had returned, so nothing was sent. Await the code that sends.`;
      throw new QuorateError('NOT_PERMITTED', text, { id, reason: 'ended' });
    }
  }

  #outgoing(way: Way, addressed: Addressed, { delayMs = 0, reading }: Sending = {}): Outgoing {
    const { kind, key, method, message, unlessGone, isFinal, isByKey } = addressed;
    const run = this.#run;
    this.#assertMaySend(way);
    const { id: agent } = agentNamed(way, kind, key);
    if (kind.includes('/')) throw invalid(`${way} needs a key and a kind`, { kind: 'must have no slash' });
    checkMethod(method);
    const input = encodeInput('A message', message);
    const homes = run.store.services?.homes;
    if (isByKey) homes?.expectAtSites(kind);
    // If this node does not know the kind, it cannot know its home, so the route leaves that open.
    const isDeclared = homes?.linkOf(agent) !== undefined || homes?.isDeclared(kind);
    const to = isDeclared && homes?.doubtOf(agent) === undefined ? homes?.known(agent)?.name : undefined;
    const route = { from: run.store.home, to, ...(delayMs > 0 && { delayMs }) };
    return {
      agent,
      method,
      input,
      route,
      ...(unlessGone && { unlessGone }),
      ...(isFinal && { isFinal }),
      ...(reading && { reading }),
    };
  }

  /** Throws if a message would pass an uncommitted one. A delayed call would too: the action waits for its result. */
  #refuseOvertaking(way: Way, { agent, method, route }: Outgoing): void {
    if (route.delayMs !== undefined || !this.#receivers.has(agent)) return;
    const text = `${way} of '${method}' would reach '${agent}' before an earlier send(), which leaves only when the action returns. Write 'await flow.send(…)' for the earlier message, or send it after this one.`;
    throw new QuorateError('NOT_PERMITTED', text, { id: this.#run.id, agent, reason: 'overtakes' });
  }

  /** Stores a schema's refusal as the call's outcome, because a deploy may change the schema before a replay. */
  #fail(call: OpenCall, error: Error): void {
    this.#send(call, failureOf(call, error));
  }

  #send(call: OpenCall, entry: Written): void {
    this.#resumed = call.send(() => [entry]);
  }

  /** Returns the message with the span of its sending. Call it when the message is written, so that a replay adds none. */
  #traced(verb: 'call' | 'send', message: Outgoing): Outgoing {
    const trace = this.#run.markSending(`${verb} ${spanNameOf(message)}`, { 'quorate.agent': message.agent });
    return trace === undefined ? message : { ...message, trace };
  }

  /** Adds the uncommitted messages to the run's last entry. If they do not fit, they go ahead and it has their number. */
  async #completeEnd(end: Written): Promise<Ending> {
    this.#refuseUnawaited();
    await this.#resumed;
    const sends = this.#uncommitted.map((one) => ('agent' in one ? this.#traced('send', one) : one));
    if (sends.length === 0 || (end.kind !== 'ended' && end.kind !== 'continued')) return { end };
    if (sends.length <= maxReleased && bytesOfMessages(sends) <= maxEndBytes) return { end: { ...end, sends } };
    return { ahead: [...stagingOf(sends)], end: { ...end, sends: sends.length } };
  }

  /** Fails a run that returns without awaiting its last message. Its end would cancel that call without a word. */
  #refuseUnawaited(): void {
    const { id, lastOutcome } = this.#run;
    if (this.#refused?.after === lastOutcome) throw this.#refused.misfit;
    if (this.#latest?.after !== lastOutcome) return;
    const { wait, signal } = this.#latest;
    if (wait.withdrawal !== undefined || signal?.aborted) return;
    const text = `Run '${id}' returned without waiting for its ${wait.label}, which is now cancelled. Await it; for a list, use flow.map instead of forEach. If the result does not matter, use send or flow.send.`;
    throw new QuorateError('INVALID_ARGUMENT', text, { id, reason: 'not-awaited' });
  }
}

const failureOf = ({ number: call, name }: OpenCall, error: Error): Written => ({
  kind: 'failed',
  call,
  name,
  value: encodeFailure(error),
});

/** Yields the entries that stage these messages. Each fits into a command. */
function* stagingOf(all: readonly Committed[]): Generator<Written, void> {
  let from = 0;
  let bytes = 0;
  for (const [index, one] of all.entries()) {
    const size = bytesOfMessages([one]);
    if (index > from && (bytes + size > maxStageBytes || index - from === maxStaged)) {
      yield stagingEntry(from, all.slice(from, index));
      from = index;
      bytes = 0;
    }
    bytes += size;
  }
  yield stagingEntry(from, all.slice(from));
}
