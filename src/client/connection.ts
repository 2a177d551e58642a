/** Keeps one WebSocket open to any of the nodes, with a valid token (docs/protocol/clients.md). */
import { ignoring } from '../base/catching.ts';
import { messageOf, QuorateError, readable } from '../base/errors.ts';
import { Backoff } from '../base/runtime/backoff.ts';
import type { Rng } from '../base/runtime/clock.ts';
import type { ClientOptions, ClientPhase, ClientStatus } from './client.ts';
import { revived } from './json.ts';
import { Line, type Problem, type Ready } from './line.ts';
import { Lookout, type Scout } from './lookout.ts';
import { claimedBy, isJwt, noToken, otherSubject, Tokens } from './tokens.ts';

type Timer = ReturnType<typeof setTimeout> | undefined;

/** The token function gets this long to answer, and the node as long again for its first frame. */
const attemptMs = 10_000;
/** The pulse that a node is taken to have until it has answered. */
const firstPulseMs = 2_000;
/** Addresses that have never worked count as wrong after so many tries of each. */
const doubtfulRounds = 5;
/** A connection that ends sooner does not shorten the pauses. */
const steadyMs = 5_000;
/** Requests make a client that is shut out try again, but not sooner than this after its last attempt. */
const restMs = 500;
/** By default, nginx refuses a header of 8 KiB. */
const longToken = 8_000;

export const after = (ms: number, run: () => void): Timer => setTimeout(run, Math.min(ms, 2 ** 31 - 1));
export const backoff = (maxMs: number): Backoff => new Backoff({ float: Math.random } as Rng, 100, maxMs);

export const errorOf = ({ code, detail, data, cause }: Problem): QuorateError =>
  new QuorateError(code === 'INTERNAL' ? 'HANDLER_FAILED' : code, detail, data, { cause: cause && revived(cause) });

function socketTo(url: string, token: string): WebSocket {
  const escaped = token.replace(/[^\w.-]/g, (letter) => `%${letter.charCodeAt(0).toString(16)}`);
  return new WebSocket(url, ['quorate.v1', `bearer.${escaped}`]);
}

export class Connection {
  phase: ClientPhase = 'connecting';
  error: QuorateError | undefined;
  /** The terms that the node stated for the latest connection. They are undefined before the first one. */
  terms: Ready | undefined;
  /** These listeners run when the phase or the error has changed. They must not throw. */
  readonly listeners = new Set<() => void>();
  /** These run when the node has accepted a token. */
  readonly onAccepted = new Set<() => void>();
  /** These run when the client is shut out, and after each further attempt that has failed. */
  readonly onShutOut = new Set<(error: QuorateError) => void>();
  readonly keepsTrying: boolean;
  /** It takes requests while the phase is `connected`. */
  line: Line | undefined;
  /** The lines to nodes that the client has left, on which requests still wait. */
  readonly #formerLines = new Set<Line>();
  readonly #failsFast: boolean;
  readonly #urls: readonly string[];
  readonly #tokens: Tokens;
  readonly #backoff = backoff(5_000);
  /** The token is kept across connections, since the server that grants tokens may be the one that was lost. */
  #token: string | undefined;
  /** Whose the first token claimed to be. */
  #claimed: unknown;
  /** Until the node has accepted a token that is no JWT, such a string counts as the error text of a route. */
  #isOpaque = false;
  #lookout: Lookout | undefined;
  /** Counts the connection attempts that have ended, so that their late events can be ignored. */
  #attempt = 0;
  #failures = 0;
  #refusals = 0;
  #steadyAt = Number.POSITIVE_INFINITY;
  #timer: Timer;
  #renewal: Timer;
  #expiresAt = 0;
  /** Since when a client that is shut out has had no attempt under way. */
  #restsSince: number | undefined;
  /** The tokens that the node has not answered, oldest first. */
  readonly #unanswered: { readonly sentAt: number; resolve(): void }[] = [];
  /** Resolves when the token that was last sent is answered, or its connection has ended. */
  #answered: Promise<void> | undefined;

  constructor(
    urls: readonly string[],
    token: ClientOptions['token'],
    { keepTrying, failFast }: Record<'keepTrying' | 'failFast', boolean>,
  ) {
    this.#urls = urls;
    this.#tokens = new Tokens(token);
    this.keepsTrying = keepTrying;
    this.#failsFast = failFast;
    void this.#dial();
  }

  get status(): ClientStatus {
    if (this.phase === 'refused') return this.keepsTrying ? 'connecting' : 'closed';
    return this.phase === 'signed-out' ? 'connecting' : this.phase;
  }

  get isShutOut(): boolean {
    return this.phase === 'refused' || this.phase === 'signed-out';
  }

  get seemsWrong(): boolean {
    return this.terms === undefined && this.#failures >= doubtfulRounds * this.#urls.length;
  }

  close(error: QuorateError): void {
    this.line?.flush();
    for (const line of this.#formerLines) line.close();
    this.#hangUp();
    // Listeners hear of the status `closed` only once, since they may answer it with a new client.
    if (this.status !== 'closed') this.#tell('closed', error);
    else {
      this.phase = 'closed';
      for (const listener of this.onShutOut) listener(error);
    }
  }

  /** Makes a client that is shut out try again soon. Returns false if it cannot get another token. */
  wake(): boolean {
    if (this.#restsSince === undefined) return true;
    if (this.#tokens.isFixed) return false;
    this.#next(Math.max(0, restMs - Math.abs(Date.now() - this.#restsSince)), () => void this.#dial());
    this.#restsSince = undefined;
    return true;
  }

  /** Resolves when the node has judged the newest token, or cannot be reached. */
  async renew(given?: string): Promise<void> {
    const token = await this.#tokens.next(given);
    if (this.phase === 'closed') return;
    if (typeof token !== 'string' && token.code === 'NOT_PERMITTED') return this.#shutOut(token);
    if (typeof token !== 'string') throw token;
    if (token === this.#token) return this.#answered;
    if (given === undefined && isJwt(this.#token) && !isJwt(token)) throw noToken('what it returned is not a token');
    if (this.phase === 'connected') {
      this.line?.sendNow(JSON.stringify({ type: 'renew', token }));
      this.#present(token);
      this.#planRenewal();
    } else {
      this.#hangUp();
      this.#open(token);
    }
    await this.#answered;
  }

  #present(token: string, sentAt = Date.now()): void {
    this.#token = token;
    this.#answered = new Promise((resolve) => this.#unanswered.push({ sentAt, resolve }));
  }

  get #url(): string {
    return this.#urlAhead(0);
  }

  #urlAhead(ahead: number): string {
    return this.#urls[(this.#failures + ahead) % this.#urls.length] as string;
  }

  async #dial(): Promise<void> {
    const attempt = this.#attempt;
    this.#restsSince = undefined;
    this.#next(attemptMs, () => this.#retry(noToken('it has not answered')));
    const token = this.#token ?? (await this.#tokens.next());
    if (attempt !== this.#attempt) return;
    if (typeof token === 'string') this.#open(token);
    else if (token.code === 'NOT_PERMITTED') this.#shutOut(token);
    else this.#retry(token);
  }

  #open(token: string): void {
    // Requests may wait since before any node has named their subject.
    const claimed = claimedBy(token);
    this.#claimed ??= claimed;
    if (this.terms === undefined && claimed !== undefined && claimed !== this.#claimed) {
      this.#shutOut(otherSubject());
      return;
    }
    if (this.phase === 'signed-out') this.#tell('connecting', undefined);
    this.#next(attemptMs, () => this.#lose('got no answer'));
    try {
      this.#use(socketTo(this.#url, token));
    } catch (cause) {
      const text = `No WebSocket can be opened to ${this.#url}: ${messageOf(cause)}. A page on https needs wss.`;
      this.#shutOut(new QuorateError('INVALID_ARGUMENT', text, {}, { cause }));
      return;
    }
    this.#present(token);
    this.#watch(firstPulseMs);
  }

  #watch(pulseMs: number, gateway?: string): void {
    const tokens = new WeakMap<WebSocket, string>();
    this.#lookout = new Lookout({
      addresses: this.#urls.length,
      gateway,
      pulseMs,
      dial: (ahead) => {
        const token = this.#token as string;
        const socket = readable(() => socketTo(this.#urlAhead(ahead), token));
        if (socket !== undefined) tokens.set(socket, token);
        return socket;
      },
      onFound: (scout) => this.#moveTo(scout, tokens.get(scout.socket) as string),
    });
  }

  #moveTo({ socket, ready, ahead, openedAt }: Scout, token: string): void {
    const newest = this.#token as string;
    const failures = this.#failures;
    const { line } = this;
    if (line !== undefined && !this.#failsFast) {
      this.line = undefined;
      this.#formerLines.add(line);
      line.leave(() => this.#formerLines.delete(line));
    }
    this.#lose('has gone silent');
    this.#failures = failures + ahead;
    // Requests learn of the loss before the new connection begins.
    this.#use(socket);
    this.#next(0, () => {
      if (token !== newest || socket.readyState !== 1) {
        this.#hangUp();
        this.#open(newest);
        return;
      }
      this.#present(token, openedAt);
      this.#begin(ready as Ready);
    });
  }

  #use(socket: WebSocket): void {
    this.line = new Line(socket, {
      onHeard: () => this.#lookout?.onHeard(),
      onFrame: (frame) => {
        if (frame.type === 'ready') this.#begin(frame);
        else if (frame.type === 'heartbeat') this.#lookout?.onHeard(frame.cutOff === true);
        else if (frame.error) this.#refused(frame.error);
      },
      onLost: (how) => this.#lose(how ?? (this.status === 'connected' ? 'was lost' : 'has failed')),
    });
  }

  #refused(problem: Problem): void {
    const { status } = problem;
    const { isFixed } = this.#tokens;
    const wasToken = isFixed || this.#isOpaque || isJwt(this.#token);
    if (status === 401) this.#token = undefined;
    if (status === 401 && !wasToken) this.#retry(noToken('what it returned is not a token of this mesh'));
    else if (status === 401 ? isFixed || ++this.#refusals > 2 : status < 429) this.#shutOut(errorOf(problem));
    else this.#retry(errorOf(problem));
  }

  #begin(terms: Ready): void {
    if (!terms.after) {
      this.#shutOut(
        new QuorateError('WRONG_VERSION', `The node at ${this.#url} is too old. Upgrade it to 0.6.0 or later.`),
      );
      return;
    }
    // This client always acts for its first subject, and idempotency keys belong to that.
    if (this.terms !== undefined && this.terms.subject !== terms.subject) {
      this.#shutOut(otherSubject());
      return;
    }
    const presented = this.#unanswered.shift();
    presented?.resolve();
    this.terms = terms;
    this.#refusals = 0;
    this.#isOpaque = !isJwt(this.#token);
    // The answer may have waited behind replies.
    this.#expiresAt = (presented?.sentAt ?? Date.now()) + (terms.expiresInMs ?? 0);
    this.#planRenewal();
    if (terms.expiresInMs !== undefined)
      for (const line of this.#formerLines) line.sendNow(JSON.stringify({ type: 'renew', token: this.#token }));
    for (const listener of this.onAccepted) listener();
    if (this.phase === 'connected') return;
    clearTimeout(this.#timer);
    this.#steadyAt = Date.now() + steadyMs;
    this.#restsSince = undefined;
    this.#lookout?.stop();
    this.line?.sendNow('{"type":"pulse"}');
    this.#watch(terms.pulseMs, terms.gateway);
    this.line?.expectHeartbeats(terms.heartbeatMs);
    this.#tell('connected', undefined);
  }

  #planRenewal(): void {
    const lifeMs = this.terms?.expiresInMs;
    const attempt = this.#attempt;
    clearTimeout(this.#renewal);
    if (lifeMs === undefined || this.#tokens.isFixed) return;
    // Until its answer arrives, the end of the newest token is unknown.
    const leftMs = this.#unanswered.length > 0 ? lifeMs / 8 : this.#expiresAt - Date.now();
    this.#renewal = after(Math.max(250, leftMs * (0.5 + Math.random() / 4)), async () => {
      this.#renewal = after(Math.min(attemptMs, Math.max(1_000, leftMs / 4)), () => this.#planRenewal());
      // If the function fails until the token expires, the next attempt to connect reports that.
      await this.renew().catch(ignoring('NOT_DELIVERED'));
      if (attempt === this.#attempt) this.#planRenewal();
    });
  }

  #lose(how: string): void {
    // A page is told nothing about a failed upgrade, so this names each cause.
    const length = this.#token?.length ?? 0;
    const long = length > longToken ? `, and take a header with this token's ${length} characters` : '';
    const proxy = `A proxy must pass on the WebSocket upgrade (the headers Upgrade and Connection)${long}`;
    const next = this.terms
      ? 'Try again when the client has reconnected'
      : `Check the address, and that serveClients or 'quorate up --http' serves it. ${proxy}`;
    this.#retry(
      new QuorateError('NOT_DELIVERED', `The connection to ${this.#url} ${how}. ${next}.`, { reason: 'offline' }),
    );
  }

  #retry(error: QuorateError): void {
    this.#failures += 1;
    if (this.isShutOut) this.#shutOut(this.error as QuorateError);
    else {
      this.#hangUp();
      this.#tell('connecting', error);
      this.#next(this.#backoff.next(Number(error.data['retryAfterMs']) || 0), () => void this.#dial());
    }
  }

  #shutOut(error: QuorateError): void {
    const phase = error.data['reason'] === 'signed-out' ? 'signed-out' : 'refused';
    // Another node may accept what this one has refused.
    if (phase === 'refused' && error !== this.error) this.#failures += 1;
    this.#hangUp();
    this.#token = undefined;
    this.#restsSince = Date.now();
    for (const listener of this.onShutOut) listener(error);
    if (error.message !== this.error?.message || phase !== this.phase) this.#tell(phase, error);
    // With the status `closed`, the application may have dropped this client. So it holds no timer.
    if (this.status !== 'closed' && !this.#tokens.isFixed) this.#next(this.#backoff.next(), () => void this.#dial());
  }

  #hangUp(): void {
    if (Date.now() > this.#steadyAt) this.#backoff.reset();
    this.#steadyAt = Number.POSITIVE_INFINITY;
    this.#attempt += 1;
    this.#restsSince = undefined;
    this.#lookout?.stop();
    for (const presented of this.#unanswered.splice(0)) presented.resolve();
    clearTimeout(this.#timer);
    clearTimeout(this.#renewal);
    this.line?.close();
    this.line = undefined;
  }

  #next(ms: number, run: () => void): void {
    clearTimeout(this.#timer);
    this.#timer = after(ms, run);
  }

  #tell(phase: ClientPhase, error: QuorateError | undefined): void {
    this.phase = phase;
    this.error = error;
    for (const listener of this.listeners) listener();
  }
}
