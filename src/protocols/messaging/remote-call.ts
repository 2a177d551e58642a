/** A call or cast to an agent of another node, from sending until its promise is settled. */

import type { Place } from '../../base/call-order.ts';
import type { QuorateError } from '../../base/errors.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import type { Clock, Timer } from '../../base/runtime/clock.ts';
import type { AgentId, Value } from '../../base/value.ts';
import type { Channel } from '../../p2p/network.ts';
import type { Dispatcher } from './dispatcher.ts';
import { encodeRequest, frameType, type ReplyHead } from './frames.ts';
import type { MessagingLimits } from './limits.ts';
import { castHere, LocalCall } from './local-calls.ts';
import { noAnswer, notDelivered, rejected, unknownOutcome } from './outcome.ts';
import { isLibraryId, linkCancellation, Outgoing } from './outgoing.ts';
import type { LinkedCall, PeerLink } from './peer-link.ts';

interface PendingCounter {
  count: number;
}

/** Counts the calls in flight to each remote agent. */
export class PendingCalls {
  readonly #counters = new Map<AgentId, PendingCounter>();

  count(agent: AgentId): number {
    return this.#counters.get(agent)?.count ?? 0;
  }

  of(agent: AgentId): PendingCounter {
    const known = this.#counters.get(agent);
    if (known !== undefined) return known;
    if (this.#counters.size >= 16_384) {
      for (const [idle, { count }] of this.#counters) if (count === 0) this.#counters.delete(idle);
    }
    const counter = { count: 0 };
    this.#counters.set(agent, counter);
    return counter;
  }
}

/** The services of `ClusterMessaging` that a call needs. */
export interface RemoteCallHost {
  readonly dispatcher: Dispatcher;
  readonly limits: MessagingLimits;
  readonly clock: Clock;
  /** Reports that the peer replied, and is therefore alive. */
  onHeard(peer: NodeId): void;
  /** Resolves when the peer's registry feed is replicated up to `head`. Returns undefined if it already is. */
  catchUp(peer: NodeId, head: ReplyHead, signal: AbortSignal): Promise<void> | undefined;
  /**
   * Returns the link to the new node of an agent that has left `from`, if known. `hint` is the node that the peer
   * named.
   */
  follow(agent: AgentId, from: NodeId, hint: string | undefined): PeerLink | undefined;
}

/** The calls that were last sent on the bulk channel. The next in their order must follow them there. */
const sentInBulk = new WeakSet<Place>();
/** No agent has this id, so any node refuses a call to it at once. */
const nobody = 'quorate\tnobody';

export class RemoteCall implements LinkedCall {
  linkId = -1;
  sentOn: Channel | undefined = undefined;
  readonly outgoing: Outgoing;
  readonly resolve: (value: never) => void;
  readonly reject: (error: QuorateError) => void;
  readonly isCast: boolean;
  readonly #host: RemoteCallHost;
  readonly #counter: PendingCounter;
  /** The deadline for settling the promise. For a cast, it covers delivery to the mailbox but not the handler. */
  readonly #settleBy: number;
  readonly #startedAt: number;
  #link: PeerLink;
  #moves = 0;
  #settled = false;
  #timer: Timer;
  #unlink: (() => void) | undefined;
  /** Ends a reply's wait for registry replication, and settles the promise with that reply. */
  #stopCatchingUp: (() => void) | undefined;

  constructor(
    host: RemoteCallHost,
    link: PeerLink,
    outgoing: Outgoing,
    counter: PendingCounter,
    isCast: boolean,
    resolve: (value: never) => void,
    reject: (error: QuorateError) => void,
  ) {
    this.#host = host;
    this.#link = link;
    this.outgoing = outgoing;
    this.#counter = counter;
    this.isCast = isCast;
    this.resolve = resolve;
    this.reject = reject;
    this.#startedAt = host.clock.now();
    this.#settleBy = isCast
      ? Math.min(outgoing.deadlineAt, this.#startedAt + host.limits.handOverMs)
      : outgoing.deadlineAt;
    counter.count += 1;
    this.#unlink = linkCancellation(outgoing.signal, isCast ? undefined : outgoing.scope, () =>
      this.#giveUp('cancelled'),
    );
    this.#timer = this.#giveUpAfter(this.#settleBy - this.#startedAt);
  }

  /**
   * Encodes and sends the request. If encoding fails, the call rejects with `UNSUPPORTED_VALUE` or `PAYLOAD_TOO_LARGE`.
   */
  send(): void {
    const { outgoing } = this;
    const link = this.#link;
    if (link.draining || link.full) {
      this.#fail(rejected(outgoing.agent, link.draining ? 'draining' : 'overloaded', { node: link.peer }));
      return;
    }
    const id = link.admit(this);
    const remaining = outgoing.deadlineAt - (this.#moves === 0 ? this.#startedAt : this.#host.clock.now());
    let frame: Uint8Array;
    try {
      frame = encodeRequest(
        this.isCast ? frameType.cast : frameType.request,
        id,
        outgoing.agent,
        outgoing,
        remaining,
        outgoing.message,
        this.#host.limits.maxMessageBytes,
        outgoing.chain,
      );
    } catch (error) {
      this.#fail(error as QuorateError);
      return;
    }
    const { place } = outgoing;
    const isLarge = frame.length > this.#host.limits.bulkThresholdBytes;
    const followsBulk = place?.previous !== undefined && sentInBulk.has(place.previous);
    if (isLarge && place?.isFirst === false && !followsBulk) this.#sendAfterSmallCalls(frame, place);
    else this.#sendFrame(frame, isLarge || followsBulk);
  }

  #sendFrame(frame: Uint8Array, isBulk: boolean): void {
    const { agent, place } = this.outgoing;
    const link = this.#link;
    if (place !== undefined && isBulk) sentInBulk.add(place);
    else if (place !== undefined) sentInBulk.delete(place);
    if (!link.send(frame, this, isBulk)) this.#fail(rejected(agent, 'overloaded', { node: link.peer }));
  }

  /** The bulk channel could overtake the other one. The refusal of a probe shows that all before it has arrived. */
  #sendAfterSmallCalls(frame: Uint8Array, place: Place): void {
    const { callerNode, agent, beganAt, deadlineAt } = this.outgoing;
    const onAnswer = (error?: QuorateError): void => {
      if (this.#settled) return;
      if (error?.data['reason'] === 'no-such-agent' && place.isDue) {
        place.onSent();
        this.#sendFrame(frame, true);
      } else this.#fail(notDelivered(agent, 'connection-lost', this.#link.peer, error));
    };
    place.onReturned();
    const probe = new Outgoing(callerNode, nobody, undefined, beganAt, deadlineAt, undefined, undefined);
    new RemoteCall(this.#host, this.#link, probe, { count: 0 }, false, onAnswer, onAnswer).send();
  }

  #giveUpAfter(ms: number): Timer {
    return this.#host.clock.after(ms, () => this.#giveUp('deadline'));
  }

  onSent(channel: Channel): void {
    this.sentOn = channel;
  }

  onUndelivered(reason: 'unreachable' | 'connection-lost', cause: unknown): void {
    this.#fail(notDelivered(this.outgoing.agent, reason, this.#link.peer, cause));
  }

  onConnectionLost(reason: 'connection-lost' | 'unreachable', cause: unknown): void {
    this.#fail(unknownOutcome(this.outgoing.agent, reason, this.#link.peer, cause));
  }

  onReply(value: Value, head: ReplyHead | undefined): void {
    this.#answered();
    this.#afterCatchUp(head, () => this.#succeed(value));
  }

  onError(error: QuorateError, head: ReplyHead | undefined): void {
    this.#answered();
    if (error.code === 'REJECTED' && error.data['reason'] === 'no-such-agent' && this.#move(undefined)) return;
    this.#afterCatchUp(head, () => this.#fail(error));
  }

  onMoved(node: string): void {
    this.#answered();
    if (!this.#move(node)) this.#fail(rejected(this.outgoing.agent, 'no-such-agent', { node: this.#link.peer }));
  }

  #answered(): void {
    this.#host.onHeard(this.#link.peer);
    if (this.isCast) this.#keepCancellable();
    this.#link.release(this);
  }

  /**
   * Delays settling until the handler's registry writes have replicated to this node (read your writes). A reply
   * without a position must still wait for the position of an earlier reply.
   */
  #afterCatchUp(head: ReplyHead | undefined, settle: () => void): void {
    const link = this.#link;
    const target = head ?? link.catchingUp;
    if (target === undefined) {
      settle();
      return;
    }
    const waiting = new AbortController();
    const caughtUp = this.#host.catchUp(link.peer, target, waiting.signal);
    if (caughtUp === undefined) {
      link.catchingUp = undefined;
      settle();
      return;
    }
    link.catchingUp = target;
    this.#stopCatchingUp = () => {
      waiting.abort();
      settle();
    };
    const { clock, limits } = this.#host;
    this.#timer.cancel();
    this.#timer = this.#giveUpAfter(Math.min(this.#settleBy - clock.now(), limits.catchUpMs));
    const done = (): void => {
      if (link.catchingUp === target) link.catchingUp = undefined;
      settle();
    };
    // biome-ignore lint/plugin/no-swallowed-errors: only the abort or a stop ends the wait, and the reply stays valid.
    caughtUp.then(done, done);
  }

  /**
   * Resends the call to the agent's new node, which is safe because the peer did not run it. Returns false if it
   * cannot.
   */
  #move(hint: string | undefined): boolean {
    if (this.#settled || this.#moves >= this.#host.limits.maxMoves) return false;
    const { agent, claim } = this.outgoing;
    if (claim !== undefined) return false; // The agent's send queue sends the call again, in order.
    if (isLibraryId(agent)) return false; // Each node has its own service, which cannot answer for another.
    if (this.#host.dispatcher.has(agent)) {
      this.#runHere();
      return true;
    }
    const next = this.#host.follow(agent, this.#link.peer, hint);
    if (next === undefined) return false;
    this.#moves += 1;
    this.sentOn = undefined;
    this.#link = next;
    this.send();
    return true;
  }

  /** Passes the message and its promise to this process, to which the agent has moved. */
  #runHere(): void {
    const { dispatcher } = this.#host;
    this.#end();
    try {
      if (this.isCast) this.resolve(castHere(dispatcher, this.outgoing) as never);
      else dispatcher.submit(new LocalCall(dispatcher, this.outgoing, this.resolve, this.reject), false);
    } catch (error) {
      this.reject(error as QuorateError);
    }
  }

  #giveUp(reason: 'deadline' | 'cancelled'): void {
    if (this.#settled) return;
    if (this.#stopCatchingUp !== undefined) {
      // The reply has arrived, so only the wait for replication is cut short.
      this.#stopCatchingUp();
      return;
    }
    const { agent } = this.outgoing;
    const { peer } = this.#link;
    const isLate = reason === 'deadline' && !this.isCast;
    const afterMs = this.#settleBy - this.outgoing.beganAt;
    if (this.sentOn === undefined) {
      this.#link.call.withdraw(this);
      this.#link.bulk.withdraw(this);
      this.#fail(isLate ? noAnswer(agent, false, afterMs, peer) : notDelivered(agent, reason, peer));
      return;
    }
    this.#link.cancel(this.linkId, this.sentOn);
    this.#fail(isLate ? noAnswer(agent, true, afterMs, peer) : unknownOutcome(agent, reason, peer));
  }

  #succeed(value: Value): void {
    if (this.#settled) return;
    this.#end();
    this.resolve((this.isCast ? undefined : value) as never);
  }

  #fail(error: QuorateError): void {
    if (this.#settled) return;
    this.#end();
    this.reject(error);
  }

  #end(): void {
    this.#settled = true;
    this.#counter.count -= 1;
    this.#link.release(this);
    this.#timer.cancel();
    this.#unlink?.();
    this.#unlink = undefined;
  }

  /** Lets a cast's signal cancel it after the acknowledgement, until its handler's deadline. */
  #keepCancellable(): void {
    const { signal, deadlineAt } = this.outgoing;
    const channel = this.sentOn;
    if (signal === undefined || channel === undefined || !this.#link.holdCast(this.linkId)) return;
    const { clock } = this.#host;
    const link = this.#link;
    const id = this.linkId;
    const onAbort = (): void => {
      timer.cancel();
      link.cancel(id, channel);
      link.releaseCast(id);
    };
    const timer = clock.after(deadlineAt - clock.now(), () => {
      signal.removeEventListener('abort', onAbort);
      link.releaseCast(id);
    });
    signal.addEventListener('abort', onAbort, { once: true });
  }
}
