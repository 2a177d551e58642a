/** The HTTP API: checks a request, and runs its operation. */

import { ignorePromise } from '../../base/catching.ts';
import { QuorateError } from '../../base/errors.ts';
import { realClock } from '../../base/runtime/clock.ts';
import { untilAborted } from '../../base/runtime/waiting.ts';
import { fairnessOf } from '../../control/access/fairness.ts';
import { admit } from '../../control/access/guard.ts';
import type { Fields, Input, Operation } from '../../control/operation.ts';
import type { Mesh, Principal } from '../../index.ts';
import { authenticate, readText } from '../web/requests.ts';
import { Limits, type Permit } from './limits.ts';
import { type HttpOptions, type Settings, settingsOf } from './options.ts';
import { type Problem, problemForClients, problemResponse, refusal } from './problems.ts';
import { singleResponse, streamedResponse } from './replies.ts';
import { checkMethod, inputOfBody, inputOfQuery, operationAt, splitPath } from './routes.ts';
import { problemFor, Runner } from './runner.ts';

/**
 * Returns a `fetch` handler that serves the mesh below `/v1/`, after `prefix`. `GET /v1/openapi.json` describes all
 * routes. Throws `INVALID_ARGUMENT` for invalid options. The handler itself never rejects.
 *
 * @example
 * const answer = httpHandler(mesh, { token, prefix: '/mesh' });
 * app.all('/mesh/*', (context) => answer(context.req.raw));
 */
export function httpHandler<Custom, Services>(
  mesh: Mesh<Custom, Services>,
  options: HttpOptions = {},
): (request: Request) => Promise<Response> {
  const settings = settingsOf(options);
  const api = new Api(mesh as unknown as Mesh, settings); // The application's own types are irrelevant here.
  return async (request) => {
    const origin = settings.origins.find((allowed) => allowed === request.headers.get('origin'));
    const response =
      origin !== undefined && request.method === 'OPTIONS'
        ? new Response(null, { status: 204, headers: preflight })
        : await api.answer(request).catch((error) => problemResponse(problemForClients(error)));
    const { headers } = response;
    if (!headers.has('cache-control')) headers.set('cache-control', 'no-store');
    headers.set('x-content-type-options', 'nosniff');
    if (origin !== undefined) {
      headers.set('access-control-allow-origin', origin);
      headers.set('access-control-expose-headers', 'retry-after, idempotency-replayed');
    }
    return response;
  };
}

const preflight = {
  'access-control-allow-methods': 'GET, POST',
  'access-control-allow-headers': 'authorization, content-type, idempotency-key, last-event-id',
  'access-control-max-age': '600',
};

/** An operation whose `timeoutMs` is the longest allowed gets to fail with its own error. */
const graceMs = 250;

class Api {
  readonly #mesh: Mesh;
  readonly #settings: Settings;
  readonly #limits: Limits;
  readonly #runner: Runner;

  constructor(mesh: Mesh, settings: Settings) {
    this.#mesh = mesh;
    this.#settings = settings;
    this.#limits = new Limits(settings);
    this.#runner = new Runner(mesh, settings);
  }

  async answer(request: Request): Promise<Response> {
    if (request.headers.has('sec-websocket-key')) throw noUpgrade();
    const client = await authenticate(this.#mesh, request.headers.get('authorization'), this.#settings.token);
    const admin = this.#settings.admin && client === undefined;
    const url = new URL(request.url);
    const { prefix: known, trailingSlash = known === undefined } = this.#settings;
    const { prefix, path: given } = splitPath(url.pathname, known);
    const path = given.replace(/(?<=[^/])\/$/, '');
    if (path !== given && !trailingSlash) return withoutSlash(url);
    const permit = this.#limits.enter(client && fairnessOf(this.#mesh).enter(client, 'openRequests'));
    let operation: Operation | undefined;
    const describe = (error: unknown): Problem => problemFor(client, operation, error);
    const over = new AbortController();
    const unsubscribe = client?.onEnd((error) => over.abort(error));
    const leave = (): void => {
      unsubscribe?.();
      permit.leave();
    };
    try {
      if (path === 'openapi.json') {
        checkMethod(request.method, ['GET']);
        const { openApiDocument } = await import('./openapi.ts');
        leave();
        return Response.json(openApiDocument(prefix, admin));
      }
      operation = operationAt(path, request.method, admin);
      const input = await untilAborted(this.#inputOf(request, url, operation, permit), over.signal);
      // Before a key is stored, or its answer is repeated.
      if (client !== undefined) admit(operation, input, client);
      return await this.#respond(request, { operation, input, client, over, leave, describe });
    } catch (error) {
      leave();
      return problemResponse(describe(error));
    }
  }

  async #inputOf(request: Request, url: URL, operation: Operation, permit: Permit): Promise<Input<Fields>> {
    const { maxBodyBytes, maxWaitMs } = this.#settings;
    if (request.method === 'POST' && url.search !== '') {
      throw refusal(400, 'INVALID_ARGUMENT', 'A POST takes its fields as a JSON body, and no query.');
    }
    const { share, take: onBytes } = permit;
    const input =
      request.method === 'GET'
        ? inputOfQuery(operation, url.searchParams)
        : inputOfBody(operation, await readText(request, { maxBytes: maxBodyBytes, share, onBytes }), share);
    if (!operation.isStreamed && Number(input['timeoutMs']) > maxWaitMs) {
      const why = `must be at most ${maxWaitMs}`;
      throw refusal(400, 'INVALID_ARGUMENT', `timeoutMs ${why}. To wait longer, ask again.`, {
        fields: { timeoutMs: why },
      });
    }
    const offset = request.headers.get('last-event-id');
    return operation.resume && offset ? { ...input, [operation.resume.field]: offset } : input;
  }

  async #respond(request: Request, { operation, input, client, over, leave, describe }: Asked): Promise<Response> {
    const { maxWaitMs, heartbeatMs } = this.#settings;
    const key = operation.isReading ? undefined : keyOf(request);
    let isReplay = false;
    const onReplay = (): void => {
      isReplay = true;
    };
    const replies = this.#runner.replies({ operation, input, client, key, signal: over.signal, onReplay });
    const end = (): void => {
      request.signal.removeEventListener('abort', end);
      over.abort(clientLeft());
      ignorePromise(replies.return()); // The request has ended, so there is nobody to tell of a failure.
      leave();
    };
    // With a key, the work goes on when the client leaves, so that its repeat finds the answer.
    if (key === undefined || operation.isStreamed) {
      if (request.signal.aborted) throw clientLeft();
      request.signal.addEventListener('abort', end);
    }
    let response: Response;
    try {
      if (operation.isStreamed) {
        const accept = request.headers.get('accept') ?? '';
        response = await streamedResponse(replies, { accept, heartbeatMs, describe, end });
      } else {
        const deadline = realClock.after(maxWaitMs + graceMs, () => over.abort(tooLate(operation, maxWaitMs)));
        response = await singleResponse(replies).finally(() => deadline.cancel());
        end();
      }
    } catch (error) {
      end();
      response = problemResponse(describe(error));
    }
    if (isReplay) response.headers.set('idempotency-replayed', 'true');
    return response;
  }
}

/**
 * A route has one spelling, so that a proxy's rule for it cannot be passed by another. The address is relative, because
 * the proxy may have removed a prefix.
 */
function withoutSlash({ pathname, search }: URL): Response {
  return new Response(null, { status: 308, headers: { location: `../${pathname.split('/').at(-2)}${search}` } });
}

const clientLeft = (): Error => new QuorateError('UNKNOWN_OUTCOME', 'The client has left.', { reason: 'cancelled' });

function noUpgrade(): Error {
  const detail =
    'This WebSocket has arrived as a plain request. A proxy must pass on the headers Upgrade and Connection, and the server needs serveClients.';
  return refusal(400, 'INVALID_ARGUMENT', detail, { reason: 'upgrade' });
}

interface Asked {
  readonly operation: Operation;
  readonly input: Input<Fields>;
  readonly client: Principal | undefined;
  readonly over: AbortController;
  leave(): void;
  describe(error: unknown): Problem;
}

function keyOf({ headers }: Request): string | undefined {
  // The standard has the key in quotes, and most clients send it without.
  const key = headers.get('idempotency-key')?.replace(/^"(.*)"$/, '$1');
  if (key === undefined || (key !== '' && key.length <= 256)) return key;
  throw refusal(400, 'INVALID_ARGUMENT', 'An Idempotency-Key has 1 to 256 characters. Use a random UUID.');
}

function tooLate({ isReading }: Operation, afterMs: number): QuorateError {
  const [code, next] = isReading
    ? (['TIMED_OUT', 'Ask again.'] as const)
    : (['UNKNOWN_OUTCOME', 'The operation may have had its effect.'] as const);
  const message = `There was no reply within ${afterMs} ms, the longest wait of this API. ${next}`;
  return new QuorateError(code, message, { reason: 'deadline', afterMs });
}
