/**
 * Sends messages to agents that may be asleep, and keeps their order.
 *
 * Intuition: a message names the registration that it is meant for, and a registration that has refused one message
 * refuses all later ones. So after a refusal the sender collects those too, has the agent woken, and sends them all again
 * in their first order. New messages wait behind them. A call whose host is lost goes back to its caller, who may repeat
 * it. Its `Place` holds up that caller's later calls meanwhile.
 *
 * Invariant: an agent has a queue only while a message to it waits here, or is on its way to another node.
 */

import { CallOrder, type Place } from '../../base/call-order.ts';
import { copyPayload } from '../../base/encoding/payload-copy.ts';
import { type ErrorData, isQuorateError, QuorateError } from '../../base/errors.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import { duration } from '../../base/reporting/figures.ts';
import { pause } from '../../base/runtime/clock.ts';
import type { AgentId } from '../../base/value.ts';
import { currentCall } from './invocation.ts';
import { type ManagedAgentsHost, resendMs } from './managed-agents.ts';
import { givenUp, inDoubt, isHostLost, isUndelivered, notBack, notDelivered } from './outcome.ts';
import { linkCancellation, type Outgoing } from './outgoing.ts';
import { readTicket } from './receipts.ts';

/** Where an agent is registered. */
export interface AgentAddress {
  readonly node: NodeId;
  /** The `claimedAt` of its record. Undefined if its node may not understand a message that names it. */
  readonly claim: number | undefined;
}

export interface WakeAttempt {
  /** The registration that did not take the last message. */
  readonly refused: AgentAddress | undefined;
  isWanted(): boolean;
  /** Whether only new work waits for the agent. Under overload, the search then waits for its turn. */
  readonly isForNewWork?: boolean;
  /** The reason why the agent is not available yet. */
  why: string | undefined;
  /** The agent's home, if the search has had to ask for it. */
  home?: string | undefined;
  /** Fails the messages that do not wait for an agent beyond a cut. Without it, the search just goes on. */
  onCutOff?(error: QuorateError): void;
  /** Returns the call that is next in order, if any, and only once. The wake may store a copy of it. */
  takeFirstCall?: (() => Outgoing | undefined) | undefined;
}

/** What this node knows of agents that may sleep. A message to one that is awake needs no more than this. */
export interface KnownSleepers {
  /** Whether a message to this id wakes an agent. It is asked for every message. */
  mayWake(agent: AgentId): boolean;
  /** The default timeout of an agent that is asleep. */
  timeoutOf(agent: AgentId): number | undefined;
  addressOf(agent: AgentId): AgentAddress | undefined;
  /** Drops what this node has been told of an agent, which is not there any more. */
  forget(agent: AgentId): void;
  /** Whether a message to this method waits while the agent's home cannot be reached. */
  waitsForHome(agent: AgentId, method: string): boolean;
  /** Whether a call of this method may be sent again although it may have run. */
  isRepeatable(agent: AgentId, method: string): boolean;
}

export interface Waker {
  readonly known: KnownSleepers;
  /** Returns an error if too many searches are waiting already for that of a new call to be in time. */
  refusalOf?(outgoing: Outgoing): QuorateError | undefined;
  /** Wakes the agent if necessary. Resolves with undefined once it is not wanted. Rejects with `AGENT_FAILED`. */
  find(agent: AgentId, search: WakeAttempt): Promise<AgentAddress | undefined>;
  /** Returns why a search has not ended yet. */
  obstacle(agent: AgentId, search: Pick<WakeAttempt, 'why' | 'home'>): Obstacle;
}

export interface Obstacle {
  readonly why: string;
  /** It has the agent's `home`, if that or this node is outside of the root. */
  readonly data: ErrorData;
}

/** Returns the `TIMED_OUT` of a search. */
export const notReady = (id: AgentId, { why, data }: Obstacle, afterMs: number): QuorateError =>
  new QuorateError('TIMED_OUT', `Agent '${id}' was not ready within ${duration(afterMs)}: ${why}.`, { id, ...data });

export interface QueuedMessage {
  readonly outgoing: Outgoing;
  /** A `wait` sends nothing. It resolves when the agent is awake. */
  readonly kind: 'call' | 'cast' | 'wait';
  readonly resolve: (value: never) => void;
  reject: (error: QuorateError) => void;
}

export interface SendQueuesHost extends Omit<ManagedAgentsHost, 'isRegistered'> {
  readonly self: NodeId;
  /** Sends a call or cast to a node. It may throw instead of rejecting. */
  readonly deliver: (node: NodeId, queued: QueuedMessage) => void;
}

class SendQueue {
  /** Each with the function that ends its timer. */
  readonly waiting = new Map<QueuedMessage, () => void>();
  /** Each with the number of its dispatch. */
  readonly inFlight = new Map<QueuedMessage, number>();
  /** The address to which the last message went. */
  address: AgentAddress | undefined;
  isFinding = false;
  isForNewWork = true;
  dispatches = 0;
  /** The number of the first dispatch that `address` has refused. */
  firstRefused = Number.POSITIVE_INFINITY;
  why: string | undefined;
  /** Called when a message has left the queue. */
  readonly watchers = new Set<() => void>();
}

/** A query may be what ends its hosts, so it fails when it has lost this many. */
const maxHostsLost = 3;

const behindEarlierCall = { why: 'an earlier call to it waits for a limit, or to be sent again' };

const isNewWork = ({ hasBegun, callerAgent }: Outgoing): boolean => !hasBegun && callerAgent === undefined;

export class SendQueues {
  waker: Waker | undefined;
  readonly order = new CallOrder();
  readonly #host: SendQueuesHost;
  readonly #queues = new Map<AgentId, SendQueue>();
  #lastSeq = 0;

  constructor(host: SendQueuesHost) {
    this.#host = host;
  }

  /** Whether messages to the agent go through `send`. */
  takes(agent: AgentId): boolean {
    return this.waker?.known.mayWake(agent) === true || (this.#queues.size > 0 && this.#queues.has(agent));
  }

  isRepeatable(agent: AgentId, method: string): boolean {
    return this.waker?.known.isRepeatable(agent, method) === true;
  }

  send(queued: QueuedMessage): void {
    const { outgoing } = queued;
    const { agent } = outgoing;
    const caller = currentCall();
    if (caller?.agent === agent && this.waker?.known.waitsForHome(agent, outgoing.method)) caller.needsOwnAgent = true;
    const mayBeRefused = outgoing.seq === 0 && queued.kind !== 'cast' && isNewWork(outgoing);
    outgoing.seq ||= ++this.#lastSeq;
    outgoing.place?.onReturned();
    const queue = this.#queues.get(agent);
    // An agent of this process that has ended hands a message back at once, so its old address must not be used again.
    const needsLookup = queue === undefined || queue.address?.node === this.#host.self;
    const address = queue?.isFinding ? undefined : needsLookup ? this.waker?.known.addressOf(agent) : queue.address;
    const needsSearch = address === undefined && queue === undefined;
    const refusal = needsSearch && mayBeRefused ? this.waker?.refusalOf?.(outgoing) : undefined;
    if (refusal !== undefined) queued.reject(refusal);
    else if (address === undefined) this.#wait(queued, undefined);
    else this.#dispatch(queued, address);
  }

  /** Resolves when the agent is awake. */
  awake(outgoing: Outgoing): Promise<void> {
    return new Promise((resolve, reject) => this.send({ outgoing, kind: 'wait', resolve, reject }));
  }

  /** Opens a stream when its agent is awake, and again if the agent has fallen asleep before it arrives. */
  async whileAwake<Opened>(outgoing: Outgoing, open: () => Promise<Opened>): Promise<Opened> {
    const { clock, timeoutFor } = this.#host;
    const lastAt = Math.min(outgoing.deadlineAt, outgoing.beganAt + timeoutFor(outgoing.agent));
    for (;;) {
      await this.awake(outgoing);
      try {
        return await open();
      } catch (error) {
        if (!isQuorateError(error) || !isUndelivered(error) || clock.now() + resendMs >= lastAt) throw error;
      }
      this.waker?.known.forget(outgoing.agent);
      await pause(clock, resendMs); // The registry is behind.
    }
  }

  /** Returns the node to which messages for the agent are on their way. */
  nodeOf(agent: AgentId): NodeId | undefined {
    return this.#queues.get(agent)?.address?.node;
  }

  /** Returns why messages wait for the agent, if any do. */
  obstacleOf(agent: AgentId): Obstacle | undefined {
    const queue = this.#queues.get(agent);
    return queue?.isFinding ? this.waker?.obstacle(agent, queue) : undefined;
  }

  /** Resolves when no cast to the agent waits here for its acknowledgement. */
  async handedOver(agent: AgentId): Promise<void> {
    const queue = this.#queues.get(agent);
    if (queue === undefined) return;
    await until(queue, () => ![...queue.waiting.keys(), ...queue.inFlight.keys()].some(({ kind }) => kind === 'cast'));
  }

  stop(): void {
    for (const [agent, queue] of this.#queues) this.#failAll(queue, notDelivered(agent, 'stopped'));
  }

  #queueOf(agent: AgentId): SendQueue {
    return this.#queues.getOrInsertComputed(agent, () => new SendQueue());
  }

  #onChange(agent: AgentId, queue: SendQueue): void {
    for (const watcher of queue.watchers) watcher();
    const isOver = !queue.isFinding && queue.inFlight.size + queue.waiting.size === 0;
    if (isOver && this.#queues.get(agent) === queue) this.#queues.delete(agent);
  }

  #dispatch(queued: QueuedMessage, address: AgentAddress): void {
    const { outgoing, kind } = queued;
    const { agent, place } = outgoing;
    if (kind === 'wait') {
      queued.resolve(undefined as never);
      return;
    }
    if (place?.isDue === false) {
      this.#holdBack(queued, place);
      return;
    }
    place?.onSent();
    outgoing.claim = address.claim;
    // A mailbox of this process takes or refuses a message at once.
    const queue = address.node === this.#host.self ? undefined : this.#queueOf(agent);
    const number = queue === undefined ? 0 : ++queue.dispatches;
    if (queue !== undefined) {
      queue.address = address;
      queue.inFlight.set(queued, number);
    }
    const resolve = (value: never): void => {
      if (queue?.inFlight.delete(queued)) this.#onChange(agent, queue);
      queued.resolve(value);
    };
    const reject = (error: QuorateError): void => {
      queue?.inFlight.delete(queued);
      place?.onReturned();
      if (isQuorateError(error) && isUndelivered(error)) {
        if (queue?.address === address && error.code === 'REJECTED')
          queue.firstRefused = Math.min(queue.firstRefused, number);
        this.#wait(queued, address);
      } else if (kind === 'call' && isHostLost(error)) this.#onHostLost(queued, address, error);
      else queued.reject(error);
      if (queue !== undefined) this.#onChange(agent, queue);
    };
    try {
      this.#host.deliver(address.node, { outgoing, kind, resolve, reject });
    } catch (error) {
      reject(error as QuorateError);
    }
  }

  /** Sends a call again if its kind allows that. */
  #onHostLost(queued: QueuedMessage, address: AgentAddress, unknown: QuorateError): void {
    const { outgoing } = queued;
    if (unknown.data['reason'] !== 'moved') outgoing.hostsLost += 1;
    // An outbox repeats its messages itself.
    const isOfOutbox = readTicket(outgoing.idempotencyKey) !== undefined;
    if (isOfOutbox || outgoing.hostsLost >= maxHostsLost || !this.isRepeatable(outgoing.agent, outgoing.method)) {
      queued.reject(unknown);
      return;
    }
    // A later attempt that was not delivered says nothing about this one.
    const reject = (error: QuorateError): void => queued.reject(error.code === 'HANDLER_FAILED' ? error : unknown);
    outgoing.seq = ++this.#lastSeq;
    this.#wait({ ...queued, reject }, address);
  }

  /** Lets a message wait until the call before it is on its way again, or has ended. */
  #holdBack(queued: QueuedMessage, place: Place): void {
    const queue = this.#enqueue(queued, undefined);
    if (queue === undefined) return;
    place.onChange = () => {
      // A search sends all waiting messages when it ends.
      if (!place.isDue || queue.isFinding || !queue.waiting.has(queued)) return;
      this.#dequeue(queue, queued);
      this.send(queued);
      this.#onChange(queued.outgoing.agent, queue);
    };
  }

  #wait(queued: QueuedMessage, refused: AgentAddress | undefined): void {
    const queue = this.#enqueue(queued, refused);
    if (queue === undefined) return;
    queue.isForNewWork &&= isNewWork(queued.outgoing);
    if (!queue.isFinding) void this.#find(queued.outgoing.agent, queue, refused);
  }

  /** Returns the queue in which the message now waits, or undefined if it has failed. */
  #enqueue(queued: QueuedMessage, refused: AgentAddress | undefined): SendQueue | undefined {
    const { outgoing, kind } = queued;
    const { agent, signal, scope, beganAt, deadlineAt } = outgoing;
    const { clock, timeoutFor, checkOpen, self } = this.#host;
    try {
      checkOpen(outgoing);
      // A call to an agent of this process has not been copied yet.
      if (kind === 'call' && (refused?.node ?? self) === self) outgoing.message = copyPayload(outgoing.message);
    } catch (error) {
      queued.reject(error as QuorateError);
      return undefined;
    }
    const queue = this.#queueOf(agent);
    const fail = (error: QuorateError): void => {
      this.#dequeue(queue, queued);
      this.#onChange(agent, queue);
      queued.reject(error);
    };
    const lastAt = Number.isFinite(deadlineAt) ? deadlineAt : beganAt + timeoutFor(agent);
    const timer = clock.after(lastAt - clock.now(), () => {
      const obstacle = (this.waker as Waker).obstacle(agent, queue.isFinding ? queue : behindEarlierCall);
      fail(notBack(agent, notReady(agent, obstacle, lastAt - beganAt)));
    });
    const unlink = linkCancellation(signal, kind === 'cast' ? undefined : scope, () =>
      fail(notDelivered(agent, 'cancelled')),
    );
    queue.waiting.set(queued, () => {
      timer.cancel();
      unlink?.();
    });
    return queue;
  }

  #dequeue(queue: SendQueue, queued: QueuedMessage): void {
    queue.waiting.get(queued)?.();
    queue.waiting.delete(queued);
  }

  #failAll(queue: SendQueue, error: QuorateError, isSpared = (_: Outgoing): boolean => false): void {
    for (const queued of [...queue.waiting.keys()].filter(({ outgoing }) => !isSpared(outgoing))) {
      this.#dequeue(queue, queued);
      queued.reject(error);
    }
  }

  async #find(agent: AgentId, queue: SendQueue, refused: AgentAddress | undefined): Promise<void> {
    queue.isFinding = true;
    const waker = this.waker as Waker;
    const search: WakeAttempt = Object.assign(queue, {
      refused,
      isWanted: () => queue.waiting.size > 0,
      takeFirstCall: () => {
        search.takeFirstCall = undefined;
        return firstCallIn(queue);
      },
      onCutOff: (error: QuorateError) =>
        this.#failAll(queue, error, ({ method }) => waker.known.waitsForHome(agent, method)),
    });
    if (refused !== undefined) waker.known.forget(agent);
    let address: AgentAddress | undefined;
    try {
      while (address === undefined && search.isWanted()) address = await waker.find(agent, search);
    } catch (error) {
      this.#failAll(queue, isQuorateError(error, 'AGENT_FAILED') ? givenUp(agent, error) : (error as QuorateError));
    }
    const isCollected = (): boolean => !queue.inFlight.values().some((number) => number > queue.firstRefused);
    if (!isCollected()) await until(queue, isCollected);
    const inOrder = waitingIn(queue);
    for (const queued of inOrder) this.#dequeue(queue, queued);
    queue.address = address;
    queue.isFinding = false;
    queue.firstRefused = Number.POSITIVE_INFINITY;
    queue.why = undefined;
    for (const queued of inOrder) {
      if (!queue.isFinding && queue.address?.node === this.#host.self) this.#dispatch(queued, queue.address);
      else this.send(queued);
    }
    this.#onChange(agent, queue);
  }
}

const waitingIn = ({ waiting }: SendQueue): QueuedMessage[] =>
  [...waiting.keys()].sort((a, b) => a.outgoing.seq - b.outgoing.seq);

/** Returns the call that no message precedes. While a copy of it may be stored, no error says that it has not run. */
function firstCallIn(queue: SendQueue): Outgoing | undefined {
  const [first] = waitingIn(queue);
  if (first?.kind !== 'call' || first.outgoing.mayBeStored || queue.inFlight.size > 0) return undefined;
  const { outgoing, reject } = first;
  if (outgoing.place?.isFirst === false) return undefined;
  first.reject = (error) => reject(outgoing.mayBeStored ? inDoubt(outgoing.agent, error) : error);
  return outgoing;
}

function until(queue: SendQueue, test: () => boolean): Promise<void> {
  return new Promise((resolve) => {
    const check = (): void => {
      if (!test()) return;
      queue.watchers.delete(check);
      resolve();
    };
    queue.watchers.add(check);
    check();
  });
}
