/** Carries requests and streams across connections. It decides which are resent, and when a caller stops waiting. */
import { CallOrder, nameOfCall, outOfTurn, type Place } from '../base/call-order.ts';
import { isQuorateError, QuorateError } from '../base/errors.ts';
import type { Backoff } from '../base/runtime/backoff.ts';
import type { ClientCallOptions, RequestOptions } from './client.ts';
import { after, backoff, type Connection, errorOf } from './connection.ts';
import { read, write } from './json.ts';
import type { Line, Ready, Reply } from './line.ts';
import { positions } from './resuming.ts';
import { hasUserLeft } from './tokens.ts';

const hex = (number: number, digits: number): string => number.toString(16).padStart(digits, '0');

/** These routes only read, and need no idempotency key. An unlisted read gets a key, which the node ignores. */
const reads = /\/(get|suggest|search|list|info|status|result|attach|show|steps|input|questions|export)$/;

/** These routes belong to a session on one node, which their callers open again on the next. */
const ofSessions = /^(documents|serving|breakers)\//;

export class Requests {
  readonly #connection: Connection;
  readonly #offlineMs: number;
  /** A node knows a generated key by its form (`generatedKey`). `randomUUID` is missing in pages without TLS. */
  readonly #keyPrefix = Array.from(crypto.getRandomValues(new Uint8Array(11)), (byte) => hex(byte, 2)).join('');
  /** A lane keeps the writes to one resource in order. Its last write resolves with whether the next may follow. */
  readonly #lanes = new Map<string, Promise<unknown>>();
  readonly #calls = new CallOrder();
  #count = 0;

  constructor(connection: Connection, offlineMs: number) {
    this.#connection = connection;
    this.#offlineMs = offlineMs;
  }

  /** Sends a request once the earlier requests of its lane have ended. An append fails if they have failed. */
  inOrder<T>(lane: string, route: string, args: object, options?: ClientCallOptions): Promise<T> {
    const before = this.#lanes.get(lane);
    const answer = this.ask<T>(route, args, options, before);
    const last: Promise<boolean> = Promise.allSettled([answer, before]).then(([{ status }]) => {
      if (this.#lanes.get(lane) === last) this.#lanes.delete(lane);
      return status === 'fulfilled' || route !== 'streams/append';
    });
    this.#lanes.set(lane, last);
    // The caller gets a separate promise, so that a failure that nobody awaits is still reported.
    return answer.then();
  }

  async ask<T>(route: string, args: object, options: ClientCallOptions = {}, turn?: Promise<unknown>): Promise<T> {
    const id = ++this.#count;
    const isCall = route === 'agents/call';
    const key = reads.test(route) ? undefined : (options.idempotencyKey ?? `auto.${this.#keyPrefix}${hex(id, 10)}`);
    // A call has its key in its fields, where only an action heeds it. So other calls store nothing.
    let fields = write(isCall ? { key, ...args } : args);
    const exchange = new Exchange(
      this.#connection,
      { id, route, isWrite: key !== undefined, isPatient: route.endsWith('/result'), offlineMs: this.#offlineMs },
      options,
    );
    const { agent, method } = args as { readonly agent?: unknown; readonly method?: string };
    // Only an agent `KIND/KEY` has actions.
    if (isCall && typeof agent === 'string' && agent.includes('/'))
      exchange.place = this.#calls.join(agent, nameOfCall(method, key));
    try {
      if (turn !== undefined) await exchange.follow(turn);
      if (turn !== undefined && !(await turn)) {
        const text = 'An earlier item has failed, so this one was not sent. Append again from that one on.';
        throw new QuorateError('NOT_DELIVERED', text, { reason: 'cancelled' });
      }
      for (;;) {
        while (!exchange.send(fields, isCall ? undefined : key)) await exchange.due();
        const reply = await exchange.next();
        if (reply?.type === 'end') return reply.value as T;
        if (reply?.type === 'item')
          throw new QuorateError('INVALID_ARGUMENT', `'${route}' has several replies. Use subscribe.`);
        await exchange.recover(reply);
        if (isCall && reply === undefined) fields = write({ ...(read(fields) as object), again: true });
      }
    } catch (error) {
      exchange.place?.leave();
      return (await exchange.lateAnswer(error)) as T;
    } finally {
      exchange.end();
    }
  }

  async *loop<T>(route: string, args: object, signal: AbortSignal): AsyncGenerator<T, void> {
    const position = positions.get(route)?.({ ...args });
    const id = ++this.#count;
    const exchange = new Exchange(
      this.#connection,
      { id, route, isWrite: !position, isPatient: !!position, isStreamed: true, offlineMs: this.#offlineMs },
      { signal },
    );
    try {
      for (let fields = write(args); ; fields = write({ ...args, ...position.resume() })) {
        while (!exchange.send(fields)) await exchange.connected();
        let reply = await exchange.next();
        for (; reply?.type === 'item'; reply = await exchange.next()) {
          if (position?.pass(reply.value as never) ?? true) yield reply.value as T;
        }
        if (reply?.type === 'end') {
          if ('value' in reply) yield reply.value as T;
          return;
        }
        if (position === undefined)
          throw reply?.error ? errorOf(reply.error) : unknown(route, 'The connection was lost.');
        await exchange.recover(reply);
      }
    } finally {
      exchange.end();
    }
  }
}

const unknown = (route: string, why: string, reason = 'offline'): QuorateError =>
  new QuorateError('UNKNOWN_OUTCOME', `'${route}' may have had its effect: find out before you repeat it. ${why}`, {
    reason,
  });

interface Asked {
  readonly id: number;
  readonly route: string;
  readonly isWrite: boolean;
  readonly isStreamed?: true;
  /** Whether the request outlasts any outage, once the client has been connected. */
  readonly isPatient: boolean;
  readonly offlineMs: number;
}

/** One request, however often it is sent. Each of its waits ends with its signal, its deadline and the client. */
class Exchange {
  /** A call's place among those of its agent. */
  place: Place | undefined;
  readonly #connection: Connection;
  readonly #asked: Asked;
  readonly #signal: AbortSignal | undefined;
  readonly #deadline: ReturnType<typeof after>;
  /** The unread replies, whose number is bounded by credit. Undefined stands for the loss of the connection. */
  readonly #replies: (Reply | undefined)[] = [];
  #line: Line | undefined;
  /** The line that the client has left while this write was open, until that has answered or is lost. */
  #formerLine: Line | undefined;
  #lateReply: Reply | undefined;
  #failure: { readonly error: unknown } | undefined;
  #resolve: (() => void) | undefined;
  #firstSentAt: number | undefined;
  #lostAt: number | undefined;
  #limitedAt: number | undefined;
  #backoff: Backoff | undefined;

  constructor(connection: Connection, asked: Asked, { signal, timeoutMs }: RequestOptions) {
    signal?.throwIfAborted();
    if (timeoutMs !== undefined && !(timeoutMs > 0))
      throw new QuorateError('INVALID_ARGUMENT', 'timeoutMs must be above 0.');
    this.#connection = connection;
    this.#asked = asked;
    this.#signal = signal;
    signal?.addEventListener('abort', this.#onAbort);
    connection.onShutOut.add(this.#onShutOut);
    if (connection.isShutOut && !connection.wake()) this.#onShutOut(connection.error as QuorateError);
    if (timeoutMs === undefined) return;
    this.#deadline = after(timeoutMs, () => {
      const text = `There was no reply within ${timeoutMs} ms. ${connection.error?.message ?? 'A higher timeoutMs waits longer.'}`;
      this.#fail(this.#outcome(new QuorateError('TIMED_OUT', text, { reason: 'deadline', afterMs: timeoutMs })));
    });
  }

  /** Sends the request, or returns false if there is no connection or it is not due. */
  send(args: string, key?: string): boolean {
    this.#check();
    const connection = this.#connection;
    const { place } = this;
    if (connection.status !== 'connected' || place?.isDue === false) return false;
    const { id, route, isWrite } = this.#asked;
    const { maxBytes, keepKeysMs } = connection.terms as Ready;
    const before = place?.previous?.name;
    const fields = before ? `${args.slice(0, -1)},"after":${write(before)}}` : args;
    const frame = `{"type":"request","id":${id},"op":${write(route)},${key === undefined ? '' : `"key":${write(key)},`}"args":${fields}}`;
    // The node would close the connection, and so disturb the other requests.
    if (frame.length * 3 > maxBytes && new TextEncoder().encode(frame).length > maxBytes) {
      const text = `This request is too large: its grant allows ${maxBytes} bytes. Send less, or ask for a higher 'maxBytes'.`;
      throw this.#outcome(new QuorateError('PAYLOAD_TOO_LARGE', text, { limit: maxBytes }));
    }
    // Timers stand still while a device sleeps.
    if (this.#firstSentAt === undefined) this.#firstSentAt = Date.now();
    else if (isWrite && Date.now() - this.#firstSentAt > keepKeysMs * 0.9)
      throw unknown(route, 'It is too old to be sent again.');
    const line = connection.line as Line;
    const mayStay = isWrite && !ofSessions.test(route) && (this.#formerLine ?? this.#lateReply) === undefined;
    this.#line = line;
    place?.onSent();
    line.open(id, frame, {
      onReply: (reply) => this.#receive(line, reply),
      onLeft: mayStay ? this.#onLeft : undefined,
    });
    return true;
  }

  #receive(line: Line, reply: Reply | undefined): void {
    if (line === this.#formerLine) {
      this.#formerLine = undefined;
      this.#lateReply = reply;
    } else {
      if (reply?.type !== 'end') this.place?.onReturned();
      this.#replies.push(reply);
    }
    this.#wake();
  }

  /** If the repeat of a write cannot tell its outcome, the node that was left may. Otherwise this throws `error`. */
  async lateAnswer(error: unknown): Promise<unknown> {
    if (!isQuorateError(error, 'UNKNOWN_OUTCOME')) throw error;
    while (this.#formerLine !== undefined && !this.#failure) await this.#change();
    const reply = this.#lateReply;
    if (reply?.type === 'end') return reply.value;
    // Other errors may say that nothing was done, which need not hold for the repeat.
    if (reply?.error?.code === 'HANDLER_FAILED') throw errorOf(reply.error);
    throw this.#failure?.error ?? error;
  }

  async next(): Promise<Reply | undefined> {
    while (this.#replies.length === 0 && !this.#failure) await this.#change();
    this.#check();
    const reply = this.#replies.shift();
    if (reply?.credit) this.#line?.say('credit', this.#asked.id);
    if (reply?.type === 'item') this.#lostAt = undefined;
    return reply;
  }

  /** Resolves when the request may be sent again after this reply, or throws its error. */
  async recover(reply: Reply | undefined): Promise<void> {
    if (reply?.error === undefined) {
      this.#lostAt = Date.now();
      return;
    }
    const error = errorOf(reply.error);
    const { reason } = error.data;
    const isLimited = error.code === 'RATE_LIMITED';
    const { isPatient, offlineMs } = this.#asked;
    const wasLost = this.#lostAt !== undefined;
    // Open watches do not end by themselves. But after a reconnect, those of the lost connection may still count.
    const passes = reason === 'client-limit' && (!isPatient || error.data['limit'] !== 'openRequests');
    if (isLimited && (wasLost || passes)) {
      if (!wasLost) this.#firstSentAt = undefined;
      this.#limitedAt ??= Date.now();
      if (!isPatient && Date.now() - this.#limitedAt > offlineMs) throw this.#outcome(error);
    } else if (reason === outOfTurn && error.code === 'NOT_DELIVERED') {
      if (!wasLost) this.#firstSentAt = undefined;
      if (this.place?.isFirst) return;
    } else if (reason !== (isLimited ? 'unread' : 'in-flight')) throw error;
    this.#backoff ??= backoff(2_000);
    const timer = after(this.#backoff.next(), this.#wake);
    // The end of the calls before this one may be what it has to wait for.
    const { place } = this;
    if (place?.isFirst === false) place.onChange = () => place.isFirst && this.#wake();
    await this.#change();
    if (place !== undefined) place.onChange = undefined;
    clearTimeout(timer);
  }

  /** Waits for a connection, or else for a change of the call before this one. */
  async due(): Promise<void> {
    const { place } = this;
    if (place === undefined || this.#connection.status !== 'connected') return this.connected();
    place.onChange = this.#wake;
    if (!place.isDue) await this.#statusChange();
    place.onChange = undefined;
  }

  async follow(turn: Promise<unknown>): Promise<void> {
    let isTurn = false;
    void turn.then(() => {
      isTurn = true;
      this.#wake();
    });
    // An outage counts against all requests of a lane at once, not against one after another.
    while (!isTurn) await (this.#connection.status === 'connected' ? this.#statusChange() : this.connected());
  }

  async connected(): Promise<void> {
    const connection = this.#connection;
    const { isPatient, offlineMs } = this.#asked;
    const giveUp = (): void => {
      const text = `There was no connection within ${offlineMs} ms. Check the address and the token function.`;
      this.#fail(this.#outcome(connection.error ?? new QuorateError('NOT_DELIVERED', text, { reason: 'offline' })));
    };
    const timer = isPatient && connection.terms ? undefined : after(offlineMs, giveUp);
    try {
      while (connection.status !== 'connected') {
        await this.#statusChange();
        if (connection.seemsWrong) giveUp();
      }
    } finally {
      clearTimeout(timer);
    }
  }

  end(): void {
    this.place?.leave();
    clearTimeout(this.#deadline);
    this.#signal?.removeEventListener('abort', this.#onAbort);
    this.#connection.onShutOut.delete(this.#onShutOut);
    for (const line of [this.#line, this.#formerLine]) line?.say('cancel', this.#asked.id);
  }

  /** An error must not say that nothing was done, once a write is on its way. */
  #outcome(error: QuorateError): QuorateError {
    const { isWrite, route } = this.#asked;
    return isWrite && this.#firstSentAt !== undefined
      ? unknown(route, error.message, error.data['reason'] as string)
      : error;
  }

  #check(): void {
    if (this.#failure) throw this.#failure.error;
    if (this.#connection.phase === 'closed') throw this.#outcome(this.#connection.error as QuorateError);
  }

  #fail(error: unknown): void {
    this.#failure ??= { error };
    this.end();
    this.#wake();
  }

  async #statusChange(): Promise<void> {
    this.#check();
    this.#connection.listeners.add(this.#wake);
    await this.#change();
    this.#connection.listeners.delete(this.#wake);
  }

  #change(): Promise<void> {
    return new Promise((resolve) => {
      this.#resolve = resolve;
    });
  }

  readonly #wake = (): void => this.#resolve?.();
  /** A stream just goes on. Any other write is also sent to the next node, as after a loss. */
  readonly #onLeft = (): void => {
    if (this.#asked.isStreamed) return;
    this.#formerLine = this.#line;
    this.place?.onReturned();
    this.#replies.push(undefined);
    this.#wake();
  };
  readonly #onShutOut = (error: QuorateError): void => {
    const { keepsTrying, terms } = this.#connection;
    const waits = this.#asked.isPatient && keepsTrying && terms !== undefined && !hasUserLeft(error);
    if (!waits) this.#fail(this.#outcome(error));
  };
  readonly #onAbort = (): void => this.#fail(this.#signal?.reason);
}
