/** Keeps one WebSocket open to any of the nodes, with a valid token (docs/protocol/clients.md). */
import { ignoring } from '../base/catching.ts';
import { type ErrorCode, type ErrorData, messageOf, QuorateError, readable } from '../base/errors.ts';
import { Backoff } from '../base/runtime/backoff.ts';
import type { Rng } from '../base/runtime/clock.ts';
import type { Thrown } from '../base/thrown.ts';
import type { ClientOptions, ClientStatus } from './client.ts';
import { read, revived } from './json.ts';

interface Problem {
  readonly status: number;
  readonly code: ErrorCode | 'INTERNAL';
  readonly detail: string;
  readonly data: ErrorData;
  readonly cause?: Thrown;
}

export interface Ready {
  readonly type: 'ready';
  readonly subject?: string;
  readonly expiresInMs?: number;
  readonly heartbeatMs: number;
  readonly keepKeysMs: number;
  readonly maxBytes: number;
}

export interface Reply {
  readonly type: 'item' | 'end' | 'error';
  readonly id?: number;
  readonly value?: unknown;
  readonly credit?: true;
  readonly error?: Problem;
}

type Timer = ReturnType<typeof setTimeout> | undefined;

/** The token function gets this long to answer, and the node as long again for its first frame. */
const attemptMs = 10_000;
/** Addresses that have never worked count as wrong after so many tries of each. */
const doubtfulRounds = 5;
/** A connection that ends sooner does not shorten the pauses. */
const steadyMs = 5_000;

export const after = (ms: number, run: () => void): Timer => setTimeout(run, Math.min(ms, 2 ** 31 - 1));
export const backoff = (maxMs: number): Backoff => new Backoff({ float: Math.random } as Rng, 100, maxMs);

export const errorOf = ({ code, detail, data, cause }: Problem): QuorateError =>
  new QuorateError(code === 'INTERNAL' ? 'HANDLER_FAILED' : code, detail, data, { cause: cause && revived(cause) });

const noToken = (why: string, cause?: unknown): QuorateError =>
  new QuorateError(
    'NOT_DELIVERED',
    `The token function has failed: ${why}. Check the route that grants tokens.`,
    { reason: 'token' },
    { cause },
  );

export const isToken = (given: unknown): given is string => typeof given === 'string' && /^\s*[!-~]+\s*$/.test(given);

/** A route that grants tokens may answer with an error's text for a while. */
const isJwt = (given: unknown): given is string => typeof given === 'string' && /^ey[\w-]+\.[\w-]+\./.test(given);

export class Connection {
  status: ClientStatus = 'connecting';
  error: QuorateError | undefined;
  /** The terms that the node stated for the latest connection. They are undefined before the first one. */
  terms: Ready | undefined;
  /** These listeners run when the status or the error has changed. They must not throw. */
  readonly listeners = new Set<() => void>();
  /** The receivers of replies, by request id. Each gets undefined when the connection is lost. */
  readonly receivers = new Map<number, (reply: Reply | undefined) => void>();
  readonly #urls: readonly string[];
  readonly #source: ClientOptions['token'];
  readonly #backoff = backoff(5_000);
  /** The token is kept across connections, since the server that grants tokens may be the one that was lost. */
  #token: string | undefined;
  #socket: WebSocket | undefined;
  /** Counts the connection attempts that have ended, so that their late events can be ignored. */
  #attempt = 0;
  #refusals = 0;
  #steadyAt = Number.POSITIVE_INFINITY;
  #silentBeats = 0;
  #timer: Timer;
  #renewal: Timer;
  /** Resolves when the token that was last sent is answered, or its connection has ended. */
  #ready: Promise<void> | undefined;
  #onReady: (() => void) | undefined;

  constructor(urls: readonly string[], token: ClientOptions['token']) {
    this.#urls = urls;
    this.#source = token;
    void this.#dial();
  }

  get seemsWrong(): boolean {
    return this.terms === undefined && this.#attempt >= doubtfulRounds * this.#urls.length;
  }

  send(frame: string): void {
    if (this.#socket?.readyState === 1) this.#socket.send(frame);
  }

  close(error: QuorateError): void {
    if (this.status !== 'closed') this.#hangUp('closed', error);
  }

  /** Resolves when further requests go out under a fresh token. The result says whether the token has changed. */
  async renew(): Promise<boolean> {
    const token = await this.#fetchToken();
    if (token === this.#token) return false;
    if (!isJwt(token)) throw typeof token === 'string' ? noToken('what it returned is not a token') : token;
    // The node answers one token at a time.
    while (this.#onReady !== undefined) await this.#ready;
    this.#token = token;
    if (this.status !== 'connected') return true;
    this.send(JSON.stringify({ type: 'renew', token }));
    await this.#expectReady();
    return true;
  }

  #expectReady(): Promise<void> {
    this.#ready = new Promise((resolve) => {
      this.#onReady = () => {
        this.#onReady = undefined;
        resolve();
      };
    });
    return this.#ready;
  }

  get #url(): string {
    return this.#urls[this.#attempt % this.#urls.length] as string;
  }

  async #fetchToken(): Promise<string | QuorateError> {
    const source = this.#source;
    try {
      const token = typeof source === 'string' ? source : await source();
      return isToken(token) ? token.trim() : noToken('it must return only the token, as a string');
    } catch (cause) {
      return noToken(messageOf(cause), cause);
    }
  }

  async #dial(): Promise<void> {
    const attempt = this.#attempt;
    this.#next(attemptMs, () => this.#retry(noToken('it has not answered')));
    const token = this.#token ?? (await this.#fetchToken());
    if (attempt !== this.#attempt) return;
    if (typeof token !== 'string') return this.#retry(token);
    this.#token = token;
    this.#next(attemptMs, () => this.#lose('got no answer'));
    const escaped = token.replace(/[^\w.-]/g, (letter) => `%${letter.charCodeAt(0).toString(16)}`);
    try {
      this.#socket = new WebSocket(this.#url, ['quorate.v1', `bearer.${escaped}`]);
    } catch (cause) {
      const text = `No WebSocket can be opened to ${this.#url}: ${messageOf(cause)}. A page on https needs wss.`;
      return this.close(new QuorateError('INVALID_ARGUMENT', text, {}, { cause }));
    }
    void this.#expectReady();
    const onEnd = (): void => {
      if (attempt === this.#attempt) this.#lose(this.status === 'connected' ? 'was lost' : 'has failed');
    };
    this.#socket.addEventListener('error', onEnd);
    this.#socket.addEventListener('close', onEnd);
    let parts = '';
    this.#socket.addEventListener('message', ({ data }) => {
      if (attempt !== this.#attempt) return;
      this.#silentBeats = 0;
      parts += /^[+=]/.test(data) ? data.slice(1) : data;
      if (data[0] === '+') return;
      const frame = readable(() => read(parts) as Ready | Reply);
      parts = '';
      this.#receive(frame);
    });
  }

  #receive(frame: Ready | Reply | undefined): void {
    if (frame?.type === undefined) this.#lose('has another protocol');
    else if (frame.type === 'ready') this.#begin(frame);
    else if (frame.id !== undefined) this.receivers.get(frame.id)?.(frame);
    else if (frame.error) this.#refused(frame.error);
  }

  #refused(problem: Problem): void {
    const { status } = problem;
    const isFixed = typeof this.#source === 'string';
    const wasJwt = isJwt(this.#token);
    if (status === 401) this.#token = undefined;
    if (status === 401 && !isFixed && !wasJwt) this.#retry(noToken('what it returned is not a token'));
    else if (status === 401 ? isFixed || ++this.#refusals > 2 : status < 429) this.close(errorOf(problem));
    else this.#retry(errorOf(problem));
  }

  #begin(terms: Ready): void {
    // Idempotency keys belong to a subject, so a request that is resent under another subject would run twice.
    if (this.terms !== undefined && this.terms.subject !== terms.subject) {
      this.close(
        new QuorateError('NOT_PERMITTED', 'The new token has another subject. Open a new connection.', {
          reason: 'subject',
        }),
      );
      return;
    }
    this.terms = terms;
    this.#onReady?.();
    this.#refusals = 0;
    if (terms.expiresInMs !== undefined && typeof this.#source !== 'string')
      this.#renewBefore(Date.now() + terms.expiresInMs);
    if (this.status === 'connected') return;
    this.#steadyAt = Date.now() + steadyMs;
    this.#listen(terms.heartbeatMs / 2);
    this.#tell('connected', undefined);
  }

  /** Counts beats and not time, so that a page that was frozen first reads what has arrived. */
  #listen(beatMs: number): void {
    this.#next(beatMs, () => (++this.#silentBeats > 4 ? this.#lose('has gone silent') : this.#listen(beatMs)));
  }

  #renewBefore(expiresAt: number): void {
    const attempt = this.#attempt;
    clearTimeout(this.#renewal);
    this.#renewal = after(Math.max(250, (expiresAt - Date.now()) * (0.5 + Math.random() / 4)), async () => {
      // If the function fails until the token expires, the next attempt to connect reports that.
      const isNew = await this.renew().catch(ignoring('NOT_DELIVERED'));
      if (!isNew && attempt === this.#attempt) this.#renewBefore(expiresAt);
    });
  }

  #lose(how: string): void {
    const next = this.terms
      ? 'Try again when the client has reconnected'
      : "Check the address, and that serveClients or 'quorate up --http' serves it";
    this.#retry(
      new QuorateError('NOT_DELIVERED', `The connection to ${this.#url} ${how}. ${next}.`, { reason: 'offline' }),
    );
  }

  #retry(error: QuorateError): void {
    if (Date.now() > this.#steadyAt) this.#backoff.reset();
    this.#steadyAt = Number.POSITIVE_INFINITY;
    this.#hangUp('connecting', error);
    this.#next(this.#backoff.next(Number(error.data['retryAfterMs']) || 0), () => void this.#dial());
  }

  #hangUp(status: ClientStatus, error: QuorateError): void {
    this.#attempt += 1;
    this.#onReady?.();
    clearTimeout(this.#timer);
    clearTimeout(this.#renewal);
    this.#socket?.close(1_000);
    this.#socket = undefined;
    for (const receiver of this.receivers.values()) receiver(undefined);
    this.receivers.clear();
    this.#tell(status, error);
  }

  #next(ms: number, run: () => void): void {
    clearTimeout(this.#timer);
    this.#timer = after(ms, run);
  }

  #tell(status: ClientStatus, error: QuorateError | undefined): void {
    this.status = status;
    this.error = error;
    for (const listener of this.listeners) listener();
  }
}
