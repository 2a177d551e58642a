/** The runs and the views of a peer's agents. A wait or a watch outlasts a cut, and a single request fails at once. */
import { isDeepStrictEqual } from 'node:util';
import type * as v from 'valibot';
import { checkCall, checked } from '../../../../base/checks/arguments.ts';
import { encodeLarge } from '../../../../base/encoding/codec.ts';
import { copyPayload } from '../../../../base/encoding/payload-copy.ts';
import { QuorateError, stopped } from '../../../../base/errors.ts';
import { duration } from '../../../../base/reporting/figures.ts';
import { closable } from '../../../../base/runtime/closable.ts';
import { Deadline, firstOf } from '../../../../base/runtime/waiting.ts';
import type { AgentId, Value } from '../../../../base/value.ts';
import type { ForSubject, OrderingOptions } from '../../../../protocols/store/options.ts';
import { orderingArguments, signalArguments } from '../../../../protocols/store/store.ts';
import { approvalSchema, sendArguments, statusArguments } from '../../../../work/workflows/handles/run-handle.ts';
import { untilStored } from '../../../../work/workflows/run/tenure.ts';
import type { RunDelay, WorkflowRun, WorkflowStatus } from '../../../../work/workflows/workflows.ts';
import { peerInWords } from './errors.ts';
import type { Peers } from './peers.ts';
import { resultReply, statusReply, viewReply } from './requests.ts';

/** Drops consecutive duplicates, because a watch repeats its last reply after a reconnection. */
async function* changesIn<T>(all: AsyncIterable<T>): AsyncGenerator<T, void> {
  let last: unknown;
  for await (const one of all) {
    if (isDeepStrictEqual(one, last)) continue;
    last = copyPayload(one);
    yield one;
  }
}

export async function* viewsAt(
  peers: Peers,
  peer: string,
  agent: AgentId,
  signal: AbortSignal,
): AsyncGenerator<Uint8Array, void> {
  const replies = peers.follow(peer, { name: 'agents watch', input: { agent } }, viewReply, signal);
  for await (const { state } of replies) yield encodeLarge('A view', state);
}

function statusOf(peer: string, id: string, sent: v.InferOutput<typeof statusReply>): WorkflowStatus {
  const message = `'quorate workflows show' at ${peerInWords(peer)} has the details.`;
  const delay = sent.delay && ({ ...sent.delay, message } as RunDelay);
  // Like a client, a peer learns nothing of the runs around this one.
  const hidden = { reason: undefined, parent: undefined, rerunOf: undefined, rerunAs: undefined };
  return { ...sent, ...hidden, id, delay } as WorkflowStatus;
}

async function resultAt(peers: Peers, first: string, id: string, options: OrderingOptions): Promise<Value> {
  const { signal, timeoutMs = Number.POSITIVE_INFINITY } = options;
  using deadline = new Deadline(peers.clock, timeoutMs, () => {
    const peer = peers.peerNow(id, first);
    const advice = peers.isAway(peer) ? `There is no connection to ${peerInWords(peer)}.` : 'Check its status.';
    const text = `The result of run '${id}' has not come within ${duration(timeoutMs)}. ${advice}`;
    return new QuorateError('TIMED_OUT', text, { id, link: peer, afterMs: timeoutMs });
  });
  const over = firstOf(deadline.signal, signal);
  for await (const { result } of peers.follow(first, { name: 'workflows result', input: { id } }, resultReply, over))
    return result;
  throw over.aborted ? over.reason : stopped();
}

/** Returns the methods of a run's handle that cross a link. */
export function runAt(peers: Peers, peer: string, id: string): Partial<WorkflowRun> {
  const tell = async (word: string, given: object, options: OrderingOptions & ForSubject): Promise<void> => {
    const input = { ...(copyPayload(given) as object), id };
    await untilStored();
    const asked = { name: `workflows ${word}`, input, user: peers.userOf(options.subject) };
    await peers.run(peer, asked, statusReply, options);
  };
  async function* statuses(signal: AbortSignal): AsyncGenerator<WorkflowStatus, void> {
    const replies = peers.follow(peer, { name: 'workflows watch', input: { id } }, statusReply, signal);
    for await (const sent of changesIn(replies)) {
      yield statusOf(peers.peerNow(id, peer), id, sent);
      if (sent.endedAt !== undefined) return;
    }
  }
  return {
    result: async (options) => resultAt(peers, peer, id, checkCall('result', orderingArguments, options)),
    async status(given) {
      const options = checkCall('status', statusArguments, given);
      const sent = await peers.run(peer, { name: 'workflows status', input: { id } }, statusReply, options);
      return statusOf(peer, id, sent);
    },
    watch: (options) => closable(checkCall('watch', signalArguments, options).signal, statuses),
    cancel: async (options) => tell('cancel', {}, checkCall('cancel', orderingArguments, options)),
    signal: async (event, value, options) =>
      tell('signal', { event, value }, checkCall('signal', sendArguments, options)),
    async approve(question, decision, given) {
      const options = checkCall('approve', orderingArguments, given);
      const name = typeof question === 'object' && question !== null ? question.id : question;
      const approval = typeof decision === 'boolean' ? { approved: decision } : decision;
      const { approved, by, note } = checked(approvalSchema, approval);
      await tell('approve', { name, reject: !approved, note }, { ...options, subject: by || undefined });
    },
  };
}
