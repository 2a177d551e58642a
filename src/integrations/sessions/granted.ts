/**
 * The sessions of clients with a grant. Each belongs to one token, so it never holds or shows more than that allows.
 * They have no checkout, and are not saved.
 */
import { LRUCache } from 'lru-cache';
import { redacted } from '../../base/access/redact.ts';
import { isQuorateError, QuorateError, stopped } from '../../base/errors.ts';
import type { ControlClient } from '../../control/client.ts';
import type { Principal, Value } from '../../index.ts';
import { CodingSession } from './session.ts';

/** A node accepts 64 connections, each with 64 open requests. Most are left to the node's own user. */
const most = { sessions: 24, sessionsOfSubject: 4, requestsOfSession: 8 };

type Client = Pick<Principal, 'subject' | 'limits'>;

interface Link extends Client {
  readonly session: CodingSession;
  /** Is not confined to the grant. */
  readonly node: ControlClient;
  readonly over: AbortController;
  readonly idle: NodeJS.Timeout;
  readonly requests: Set<AbortController>;
}

export interface Visit {
  readonly token: string;
  readonly queue: string | undefined;
  readonly bytes: number;
  /** The caller aborts it when the request has ended. It is aborted with the error if the token ends before. */
  readonly over: AbortController;
}

export class GrantedSessions {
  readonly #connect: () => Promise<ControlClient>;
  readonly #idleMs: number;
  readonly #links = new Map<string, Link>();
  /** Sessions without a connection, which have yet to report what they lost. */
  readonly #closed = new LRUCache<string, CodingSession>({ max: 1_000 });
  #opening: Promise<unknown> = Promise.resolve();
  #isStopped = false;

  constructor(connect: () => Promise<ControlClient>, idleMs: number) {
    this.#connect = connect;
    this.#idleMs = idleMs;
  }

  /** Admits a request. Rejects like `access.verify`, or with `RATE_LIMITED` or `PAYLOAD_TOO_LARGE`. */
  async enter(visit: Visit): Promise<Pick<Link, 'session' | 'limits'>> {
    const { token, queue, bytes, over } = visit;
    const key = JSON.stringify([token, queue]);
    const link = this.#links.get(key) ?? (await this.#openInTurn(key, visit));
    over.signal.throwIfAborted();
    if (link.requests.size >= most.requestsOfSession) throw tooMany('requestsOfSession', 'requests of this session');
    link.requests.add(over);
    over.signal.addEventListener('abort', () => link.requests.delete(over));
    link.idle.refresh();
    await enterNode(link.node, { token, what: 'openRequests', bytes }, over);
    return link;
  }

  stop(): void {
    this.#isStopped = true;
    for (const { over } of this.#links.values()) over.abort(stopped());
  }

  /** So tokens that are not checked yet take only one connection. */
  #openInTurn(key: string, visit: Visit): Promise<Link> {
    const opened = this.#opening.then(() => this.#links.get(key) ?? this.#open(key, visit));
    this.#opening = Promise.allSettled([opened]);
    return opened;
  }

  async #open(key: string, { token, queue, over: request }: Visit): Promise<Link> {
    request.signal.throwIfAborted();
    const node = await this.#connect();
    const over = new AbortController();
    try {
      const client = await enterNode(node, { token, what: 'connections', bytes: 0 }, over);
      over.signal.throwIfAborted();
      if (this.#isStopped) throw stopped();
      this.#makeRoom('sessionsOfSubject', 'sessions of this subject', ({ subject }) => subject === client.subject);
      this.#makeRoom('sessions', 'sessions with grants', () => true);
      const connect = async (): Promise<ControlClient> => confined(this.#links.get(key)?.node ?? node, token);
      const session =
        this.#closed.get(key) ??
        new CodingSession({ agent: client.subject, owner: crypto.randomUUID(), queue, hasGrant: true }, connect);
      const idle = setTimeout(() => (session.isAsking ? idle.refresh() : over.abort()), this.#idleMs).unref();
      const link: Link = { ...client, session, node, over, idle, requests: new Set() };
      this.#links.set(key, link);
      over.signal.addEventListener('abort', () => {
        clearTimeout(idle);
        this.#links.delete(key);
        this.#closed.set(key, session);
        for (const open of link.requests) open.abort(over.signal.reason);
        node.close();
      });
      return link;
    } catch (error) {
      node.close();
      throw error;
    }
  }

  #makeRoom(limit: keyof typeof most, what: string, isCounted: (link: Link) => boolean): void {
    const counted = [...this.#links.values()].filter(isCounted);
    if (counted.length < most[limit]) return;
    const unused = counted.find(({ session, requests }) => session.load + requests.size === 0);
    if (unused === undefined) throw tooMany(limit, what);
    unused.over.abort();
  }
}

function tooMany(limit: keyof typeof most, what: string): QuorateError {
  const text = `${most[limit]} ${what} are open, and this server takes no more. Nothing was done: try again later.`;
  return new QuorateError('RATE_LIMITED', text, { reason: 'client-limit', limit, retryAfterMs: 1_000 });
}

/** Keeps a place at the node until `over` aborts, and aborts it when the token or the connection ends. */
async function enterNode(node: ControlClient, input: Record<string, Value>, over: AbortController): Promise<Client> {
  const replies = node.stream('access enter', input, over.signal)[Symbol.asyncIterator]();
  const { value } = await replies.next();
  replies.next().catch((error: unknown) => over.abort(error));
  over.signal.throwIfAborted();
  return value as Client;
}

/** Returns a connection on which the node checks each request against the token. */
function confined(node: ControlClient, token: string): ControlClient {
  // It names the node's socket. The node has redacted all other errors.
  const fail = (error: unknown): never => {
    throw isQuorateError(error, 'CONTROL_UNAVAILABLE') ? redacted(error) : error;
  };
  return {
    path: node.path,
    greeting: node.greeting,
    nameOf: node.nameOf,
    get isOpen() {
      return node.isOpen;
    },
    close: () => node.close(),
    [Symbol.dispose]: () => node.close(),
    request: (name, input, signal) =>
      node.request('access ask', { token, name, input: input ?? {} }, signal).catch(fail),
    async *stream(name, input, signal) {
      try {
        yield* node.stream('access ask', { token, name, input: input ?? {} }, signal);
      } catch (error) {
        fail(error);
      }
    },
  };
}
