/** The question "do you have the state?", which a validator asks before the validators change. One channel for each. */

import * as v from 'valibot';
import { encodePayload } from '../../../../base/encoding/codec.ts';
import { isQuorateError } from '../../../../base/errors.ts';
import type { NodeId } from '../../../../base/identity/node-id.ts';
import { pause } from '../../../../base/runtime/clock.ts';
import type { Runtime } from '../../../../base/runtime/runtime.ts';
import { untilAborted } from '../../../../base/runtime/waiting.ts';
import { reach } from '../../../../p2p/channels/outbound-channel.ts';
import type { Channel, Network } from '../../../../p2p/network.ts';
import { canValidate, newestFormat } from '../../machine/formats.ts';
import { frameAs, whole } from '../../machine/shapes.ts';

const readinessProtocol = '/quorate/readiness/1';
const maxFrameBytes = 8_192;
const maxFailureLength = 1_024;
/** A node that is not ready answers after this many looks, unless it becomes ready before. */
const looks = 25;
const lookMs = 10;

/** Without `seq`, it asks only whether the node knows the format of the group's state, and whether it stays. */
const question = v.object({ group: v.string(), format: v.optional(whole()), seq: v.optional(whole()) });
const answer = v.object({
  /** True if the node has executed `seq`, and has the rows and the large values of that time. */
  isReady: v.boolean(),
  /** The size of its stores. */
  bytes: whole(),
  /** How much of them it has read to find damage. */
  checkedBytes: v.optional(whole()),
  /** The last sequence that it has executed. */
  executed: v.optional(whole()),
  /** The newest format that it knows. Default 6. */
  format: v.optional(whole()),
  /** True if it has begun to stop. Only in the answer to a question without `seq`. */
  isStopping: v.optional(v.boolean()),
  /** Why it cannot copy. */
  failure: v.optional(v.pipe(v.string(), v.maxLength(maxFailureLength))),
});
export type Question = v.InferOutput<typeof question>;
export type Readiness = v.InferOutput<typeof answer>;

/** `old`: it is connected, and lacks this protocol or the format. `silent`: it is connected, and has not answered in time. */
export type Answer = Readiness | 'old' | 'silent' | 'absent';

export interface ReadinessParts extends Pick<Runtime, 'clock' | 'onError'> {
  readonly network: Pick<Network, 'self' | 'handle' | 'open' | 'isConnected'>;
  readonly ensureConnected: (peer: NodeId, signal: AbortSignal) => Promise<void>;
  /** Returns this node's readiness, and starts to copy if `from` may ask for that. */
  readonly look: (from: NodeId, group: string, seq: number) => Readiness;
  readonly isStopping: () => boolean;
}

export class ReadinessExchange {
  readonly #parts: ReadinessParts;
  readonly #stopping = new AbortController();

  /** Must be called before the network starts. */
  constructor(parts: ReadinessParts) {
    this.#parts = parts;
    parts.network.handle(readinessProtocol, { maxFrameBytes, maxInboundPerPeer: 8 }, (channel) =>
      this.#accept(channel),
    );
  }

  /** Waits for the answer until `signal` aborts. Never rejects. */
  async ask(peer: NodeId, asked: Question, signal: AbortSignal): Promise<Answer> {
    const { network, ensureConnected } = this.#parts;
    let channel: Channel | undefined;
    try {
      if (peer === network.self) return await untilAborted(this.#answer(peer, asked), signal);
      channel = await reach({ peer, protocol: readinessProtocol, network, ensureConnected }, signal);
      const arrived = Promise.withResolvers<Readiness | undefined>();
      channel.listen({
        onFrame: (frame) => arrived.resolve(frameAs(answer, frame, maxFrameBytes)),
        onClose: () => arrived.resolve(undefined),
      });
      channel.send(encodePayload(asked, maxFrameBytes));
      const given = await untilAborted(arrived.promise, signal);
      if (given === undefined) return 'absent';
      return canValidate(given.format, asked.format) ? given : 'old';
    } catch (error) {
      if (!signal.aborted && !this.#stopping.signal.aborted && !isQuorateError(error))
        this.#parts.onError(error, 'asking a node what it has copied');
      if (!network.isConnected(peer)) return 'absent';
      return channel === undefined && !signal.aborted ? 'old' : 'silent';
    } finally {
      channel?.abort(new Error('The question is over.'));
    }
  }

  stop(): void {
    this.#stopping.abort();
  }

  #accept(channel: Channel): void {
    let isAsked = false;
    channel.listen({
      onFrame: (frame) => {
        const asked = isAsked ? undefined : frameAs(question, frame, maxFrameBytes);
        isAsked = true;
        if (asked === undefined) channel.abort(new Error('A bad question.'));
        else void this.#reply(channel, asked);
      },
      onClose: () => undefined,
    });
  }

  async #reply(channel: Channel, asked: Question): Promise<void> {
    try {
      channel.send(
        encodePayload({ ...(await this.#answer(channel.peer, asked)), format: newestFormat }, maxFrameBytes),
      );
    } catch (error) {
      if (!this.#stopping.signal.aborted) this.#parts.onError(error, 'telling a validator what this node has copied');
      channel.abort(new Error('There is no answer.'));
    }
  }

  async #answer(from: NodeId, { group, seq }: Question): Promise<Readiness> {
    const { clock, look } = this.#parts;
    if (seq === undefined) return { isReady: true, bytes: 0, isStopping: this.#parts.isStopping() };
    for (let count = 1; ; count++) {
      const { isReady, bytes, checkedBytes = 0, executed = 0, failure } = look(from, group, seq);
      if (failure !== undefined)
        return { isReady: false, bytes, failure: failure.slice(0, maxFailureLength).toWellFormed() };
      if (isReady || count === looks) return { isReady, bytes, checkedBytes, executed };
      await pause(clock, lookMs, this.#stopping.signal);
    }
  }
}
