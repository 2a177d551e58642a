/** Serves chosen agents of the mesh over A2A: finds the agent of a request, and checks who asks. */
import { isIP } from 'node:net';
import { AGENT_CARD_PATH, AgentCard } from '@a2a-js/sdk';
import { isInternal } from '../../base/access/owned-ids.ts';
import { isQuorateError, messageOf } from '../../base/errors.ts';
import { untilAborted } from '../../base/runtime/waiting.ts';
import { comparisonsOf } from '../../base/selection/criteria.ts';
import { hasKey, namesAgents } from '../../base/value.ts';
import { fairnessOf } from '../../control/access/fairness.ts';
import type { Criteria, Mesh, Principal } from '../../index.ts';
import { problemForClients, problemResponse } from '../http/problems.ts';
import { HeapShare } from '../web/heap-share.ts';
import { authenticate, readJsonText } from '../web/requests.ts';
import { answerCall, refusal } from './bindings.ts';
import { cardOf, grantedTo, type ServedAgent, targetOf } from './card.ts';
import { Jobs } from './jobs.ts';
import { Listing } from './listing.ts';
import { type A2aOptions, type Settings, settingsOf } from './options.ts';
import { AgentRequests, type Service } from './requests.ts';
import { digestOf } from './task-log.ts';

/** A `fetch` handler. It works on tasks until it is stopped, or its mesh is. */
export interface A2aHandler extends AsyncDisposable {
  (request: Request): Promise<Response>;
  /** Ends the open requests and takes no more tasks. Resolves when those that this node works on have ended. */
  stop(): Promise<void>;
}

/**
 * Serves agents over A2A 1.0, each under `/agents/{id}/`. Tasks are kept in the mesh, so every node with such a handler
 * answers for all of them. Throws `INVALID_ARGUMENT` and `INVALID_CRITERIA`. With `node:http`, mount it through an
 * adapter such as `@hono/node-server`.
 *
 * @example
 * const answer = a2aHandler(mesh, { agents: ['translator'], token });
 */
export function a2aHandler<Custom>(mesh: Mesh<Custom>, options: A2aOptions = {}): A2aHandler {
  const server = new A2aServer(mesh as Mesh<unknown>, settingsOf(options));
  const stop = (): Promise<void> => server.stop();
  return Object.assign((request: Request) => server.answer(request), { stop, [Symbol.asyncDispose]: stop });
}

const isIds = (agents: readonly string[] | Criteria | undefined): agents is readonly string[] => Array.isArray(agents);

class A2aServer {
  readonly #mesh: Mesh<unknown>;
  readonly #settings: Settings;
  readonly #service: Service;
  readonly #stopping = new AbortController();
  readonly #working: Promise<void>;
  readonly #open = new Set<AbortController>();

  constructor(mesh: Mesh<unknown>, settings: Settings) {
    if (!isIds(settings.agents)) mesh.registry.count(settings.agents);
    const jobs = new Jobs(mesh, settings.keepMs);
    this.#mesh = mesh;
    this.#settings = settings;
    this.#service = { ...settings, mesh, jobs, listing: new Listing(mesh) };
    this.#working = jobs.work(settings.concurrency, this.#stopping.signal, settings.onError);
  }

  stop(): Promise<void> {
    this.#stopping.abort();
    for (const request of this.#open) request.abort();
    return this.#working;
  }

  async answer(request: Request): Promise<Response> {
    const over = new AbortController();
    let isTrusted = true;
    try {
      const { url, token } = this.#settings;
      const cursor = cursorOf(request, url);
      const { id, isForCard } = cursor;
      if (id === '.well-known') return refusal(404, "End the agent's URL with a slash: /agents/{id}/");
      // Any page that the user has open could call an agent on this machine.
      if (!isForCard && token === false && request.headers.has('origin'))
        return refusal(403, 'A server without a token takes no requests from web pages.');
      if (token === false || (isForCard && this.#hasPublicCard(id))) return await this.#route(request, cursor, over);
      const authorization = request.headers.get('authorization');
      // It says how to call, and is the same whether or not the agent exists.
      if (isForCard && authorization === null) return this.#answerCard(request, cursor, { id, record: undefined });
      isTrusted = false;
      const client = await authenticate(this.#mesh, authorization, token);
      isTrusted = client === undefined;
      return await this.#route(request, cursor, over, client);
    } catch (error) {
      over.abort();
      if (!isTrusted) return refusalForClients(error);
      if (isQuorateError(error, 'PAYLOAD_TOO_LARGE')) return refusal(413, error.message);
      if (isQuorateError(error, 'RATE_LIMITED')) return refusal(503, error.message, { 'retry-after': '1' });
      const isInvalid = isQuorateError(error, 'INVALID_ARGUMENT') || isQuorateError(error, 'UNSUPPORTED_VALUE');
      if (isInvalid || error instanceof URIError) return refusal(400, messageOf(error));
      return refusal(503, messageOf(error));
    }
  }

  /** The key in `KIND/KEY` may name a user, so criteria do not publish it. */
  #hasPublicCard(id: string): boolean {
    const { token, agents } = this.#settings;
    return token !== undefined && (isIds(agents) || !id.includes('/'));
  }

  #cardOf({ base }: Cursor, agent: ServedAgent): AgentCard {
    return cardOf(agent, `${base}/agents/${encodeURIComponent(agent.id)}`, this.#settings.token !== false);
  }

  #answerCard(request: Request, cursor: Cursor, agent: ServedAgent): Response {
    if (cursor.base !== undefined) return cardResponse(request, this.#cardOf(cursor, agent));
    return refusal(421, "This server does not know its public address. Its operator must set the option 'url'.");
  }

  async #route(request: Request, cursor: Cursor, over: AbortController, client?: Principal): Promise<Response> {
    const { method, maxRequests, maxBodyBytes } = this.#settings;
    const { id, path, isForCard } = cursor;
    const { signal: grant, onBytes } = client ? this.#admit(client, over) : {};
    const atOnce = (response: Response): Response => {
      over.abort();
      return response;
    };
    const found = await this.#find(id, client);
    const known = found ?? { id, record: undefined };
    const agent = client ? grantedTo(client, known, method) : known;
    if (found === undefined || (client && isInternal(id)))
      return atOnce(
        refusal(404, 'No agent is served here. Each has its card at /agents/{id}/.well-known/agent-card.json'),
      );
    if (isForCard) return atOnce(this.#answerCard(request, cursor, agent));
    if (this.#stopping.signal.aborted || this.#open.size >= maxRequests) {
      const text = 'This server cannot take more requests now. Try again, or try another node.';
      return atOnce(refusal(503, text, { 'retry-after': '1' }));
    }
    grant?.throwIfAborted();
    request.signal.throwIfAborted();
    this.#open.add(over);
    over.signal.addEventListener('abort', () => this.#open.delete(over));
    request.signal.addEventListener('abort', () => over.abort());
    const share = new HeapShare();
    over.signal.addEventListener('abort', () => share.release());
    const reading = readJsonText(request, { maxBytes: maxBodyBytes, share, ...(onBytes && { onBytes }) });
    const body = await untilAborted(grant ? untilAborted(reading, grant) : reading, AbortSignal.timeout(60_000));
    const handler = new AgentRequests(this.#service, agent, this.#cardOf(cursor, agent), over.signal);
    return answerCall({ request, path, body, over, grant, handler });
  }

  /** Counts the request until `over` aborts. The end of the token aborts the returned signal, and then `over`. */
  #admit(client: Principal, over: AbortController): { signal: AbortSignal; onBytes(bytes: number): void } {
    const place = fairnessOf(this.#mesh).enter(client, 'openRequests');
    const ended = new AbortController();
    const unsubscribe = client.onEnd((error) => {
      ended.abort(error);
      over.abort();
    });
    over.signal.addEventListener('abort', () => {
      unsubscribe();
      place.leave();
    });
    return { signal: ended.signal, onBytes: place.take };
  }

  async #find(id: string, client: Principal | undefined): Promise<ServedAgent | undefined> {
    const { agents = id === '' ? [] : [id] } = this.#settings;
    const { registry } = this.#mesh;
    if (isIds(agents)) return agents.includes(id) ? { id, record: await registry.find(targetOf(id)) } : undefined;
    const record = registry.lookup(id) && registry.query({ id, ...agents }).find((found) => found.id === id);
    if (record === undefined) return undefined;
    const isNamed = !hasKey(record) || client !== undefined || namesAgents(comparisonsOf(agents, () => undefined));
    return isNamed ? { id, record } : undefined;
  }
}

/** Has the status and headers that the HTTP API gives to this error. */
function refusalForClients(error: unknown): Response {
  const problem = problemForClients(error);
  const { 'content-type': _, ...headers } = Object.fromEntries(problemResponse(problem).headers);
  return refusal(problem.status, problem.detail, headers);
}

interface Cursor {
  /** The public address of the handler, if it is known. */
  readonly base: string | undefined;
  readonly id: string;
  readonly path: string;
  readonly isForCard: boolean;
}

/** Splits the path of a request. A proxy may or may not have removed the path of `url`. */
function cursorOf(request: Request, url: string | undefined): Cursor {
  const { pathname } = new URL(request.url);
  const known = url === undefined ? '' : new URL(url).pathname.replace(/\/$/, '');
  const below = pathname.startsWith(`${known}/agents/`) ? pathname.slice(known.length) : pathname;
  const [, prefix = '', id = '', path = ''] = /^(.*?)\/agents\/([^/]+)\/?(.*)$/.exec(below) ?? [];
  const isForCard = path === AGENT_CARD_PATH && ['GET', 'HEAD'].includes(request.method);
  return { base: url ?? ownAddress(request, prefix), id: decodeURIComponent(id), path, isForCard };
}

/** A client chooses the `Host` header. So a name there could send other clients, and their tokens, to a stranger. */
function ownAddress(request: Request, prefix: string): string | undefined {
  const { protocol, host } = new URL(request.url);
  const asked = URL.parse(`${protocol}//${request.headers.get('host') ?? host}`);
  const isOwn =
    asked !== null && (asked.hostname === 'localhost' || isIP(asked.hostname.replace(/^\[|\]$/g, '')) !== 0);
  return isOwn ? asked.origin + prefix : undefined;
}

function cardResponse(request: Request, card: AgentCard): Response {
  const json = AgentCard.toJSON(card);
  // No shared cache may keep it: its address may be that of the request.
  const headers = {
    etag: `"${digestOf(json).slice(0, 32)}"`,
    'cache-control': 'private, max-age=60',
    vary: 'authorization',
  };
  const isKnown = request.headers.get('if-none-match')?.includes(headers.etag);
  return isKnown ? new Response(null, { status: 304, headers }) : Response.json(json, { headers });
}
