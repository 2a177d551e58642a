/**
 * The JSON-RPC and HTTP+JSON bindings of A2A, for `fetch`. The SDK has the second only for Express, so its routes are
 * translated into calls of the first.
 */

import { A2A_CONTENT_TYPE, formatSSEErrorEvent, formatSSEEvent, SendMessageRequest } from '@a2a-js/sdk';
import {
  A2A_ERROR_CODE,
  A2AError,
  ContentTypeNotSupportedError,
  fromJsonRpcErrorResponse,
  RequestMalformedError,
  restStatusFor,
  toJsonRpcError,
  toRestErrorBody,
} from '@a2a-js/sdk/errors';
import {
  type A2ARequestHandler,
  JsonRpcTransportHandler,
  ServerCallContext,
  validateVersion,
} from '@a2a-js/sdk/server';
import { errorForClient } from '../../base/access/redact.ts';
import { messageOf } from '../../base/errors.ts';
import { liveHeaders } from '../web/live-headers.ts';

export interface Call {
  readonly request: Request;
  /** The path below the agent's URL. JSON-RPC has none. */
  readonly path: string;
  readonly body: string;
  readonly handler: A2ARequestHandler;
  /** Aborting it ends the handler's waits. It is aborted when the response is complete. */
  readonly over: AbortController;
  /** Set for a client with a grant. It aborts when the token ends. */
  readonly grant: AbortSignal | undefined;
}

type Answer = { readonly result?: unknown; readonly error?: ReturnType<typeof toJsonRpcError> };

interface Binding {
  readonly name: 'JSONRPC' | 'HTTP+JSON';
  /** Returns undefined for a path that A2A does not have. */
  rpcOf(call: Call): Record<string, unknown> | undefined;
  bodyOf(answer: Answer): unknown;
  statusOf(answer: Answer): number;
}

function jsonRpc(): Binding {
  let id: unknown = null;
  return {
    name: 'JSONRPC',
    rpcOf({ request, body }) {
      if (request.method !== 'POST') return undefined;
      const rpc = JSON.parse(body);
      id = rpc?.id ?? null;
      return rpc ?? {};
    },
    bodyOf: (answer) => ({ jsonrpc: '2.0', id, ...answer }),
    statusOf: () => 200,
  };
}

const routes: readonly (readonly [RegExp, string])[] = [
  [/^POST message:send$/, 'SendMessage'],
  [/^POST message:stream$/, 'SendStreamingMessage'],
  [/^GET tasks$/, 'ListTasks'],
  [/^POST tasks\/([^/]+):cancel$/, 'CancelTask'],
  [/^(?:GET|POST) tasks\/([^/]+):subscribe$/, 'SubscribeToTask'],
  [/^GET tasks\/([^/]+)$/, 'GetTask'],
  [/^\w+ tasks\/([^/]+)\/pushNotificationConfigs(?:\/[^/]+)?$/, 'GetTaskPushNotificationConfig'],
  [/^GET extendedAgentCard$/, 'GetExtendedAgentCard'],
];

function restErrorOf(error: NonNullable<Answer['error']>): [status: number, body: unknown] {
  const thrown = fromJsonRpcErrorResponse({ jsonrpc: '2.0', id: null, error });
  const status = restStatusFor(thrown);
  return [status, toRestErrorBody(thrown, status)];
}

const rest: Binding = {
  name: 'HTTP+JSON',
  rpcOf({ request, path, body }) {
    const line = `${request.method} ${path.replace(/%3a/gi, ':')}`;
    const [pattern, method] = routes.find(([route]) => route.test(line)) ?? [];
    if (pattern === undefined) return undefined;
    const query: Record<string, string> = Object.fromEntries(new URL(request.url).searchParams);
    const params = {
      ...query,
      includeArtifacts: query.includeArtifacts === 'true',
      ...(/^\d+$/.test(query.status ?? '') && { status: Number(query.status) }),
      ...(body !== '' && JSON.parse(body)),
      id: pattern.exec(line)?.[1],
    };
    return { jsonrpc: '2.0', id: 0, method, params };
  },
  bodyOf: ({ result, error }) => (error === undefined ? result : restErrorOf(error)[1]),
  statusOf: ({ error }) => (error === undefined ? 200 : restErrorOf(error)[0]),
};

/** A response for a request that reaches no operation. */
export function refusal(status: number, message: string, headers: Record<string, string> = {}): Response {
  return Response.json(toRestErrorBody(new Error(message), status), { status, headers });
}

/** The SDK turns any error of a handler into an answer with its message. This keeps those that are not A2A's own. */
function noting(faults: unknown[], handler: A2ARequestHandler): A2ARequestHandler {
  const note = (error: unknown): never => {
    if (!(error instanceof A2AError)) faults.push(error);
    throw error;
  };
  return new Proxy(handler, {
    get:
      (_, name) =>
      (...given: unknown[]) => {
        const result = Reflect.get(handler, name).apply(handler, given);
        return result instanceof Promise ? result.catch(note) : result;
      },
  });
}

/** For a client with a grant, it rejects with the errors that are not A2A's own. The caller must redact them. */
export async function answerCall(call: Call): Promise<Response> {
  const { request, handler, over, grant } = call;
  const binding = call.path === '' ? jsonRpc() : rest;
  const respond = (answer: Answer): Response => {
    over.abort();
    return Response.json(binding.bodyOf(answer), { status: binding.statusOf(answer) });
  };
  try {
    const type = request.headers.get('content-type')?.split(';')[0]?.trim().toLowerCase();
    if (call.body !== '' && type !== undefined && type !== 'application/json' && type !== A2A_CONTENT_TYPE)
      throw new ContentTypeNotSupportedError('Send the body with Content-Type: application/json.');
    const rpc = binding.rpcOf(call);
    if (rpc === undefined) {
      over.abort();
      return refusal(404, "A2A has no such route. The agent's card is at .well-known/agent-card.json below its URL.");
    }
    const version = request.headers.get('a2a-version') || new URL(request.url).searchParams.get('A2A-Version');
    const context = new ServerCallContext(version ? { requestedVersion: version } : {});
    validateVersion(context.requestedVersion, await handler.getAgentCard(), binding.name);
    checkParams(rpc.params);
    const faults: unknown[] = [];
    const transport = new JsonRpcTransportHandler(grant ? noting(faults, handler) : handler);
    const answer = await transport.handle(typeof rpc === 'object' ? rpc : {}, context);
    grant?.throwIfAborted();
    if (faults.length > 0) throw faults[0];
    if (!(Symbol.asyncIterator in answer)) return respond(answer as Answer);
    // An error before the first event is an ordinary response.
    return eventStream(await answer.next(), answer, binding, call);
  } catch (error) {
    if (grant && !(error instanceof A2AError || error instanceof SyntaxError)) throw grant.reason ?? error;
    if (!(error instanceof SyntaxError)) return respond({ error: toJsonRpcError(error) });
    const malformed = toJsonRpcError(new RequestMalformedError(`The body is not JSON: ${messageOf(error)}`));
    return respond({
      error: binding === rest ? malformed : { code: A2A_ERROR_CODE.PARSE_ERROR, message: malformed.message },
    });
  }
}

/** The SDK's reader throws a `TypeError` for a part that is null, which would count as a fault of the server. */
function checkParams(params: unknown): void {
  try {
    SendMessageRequest.fromJSON(params ?? {});
  } catch (cause) {
    throw new RequestMalformedError(`The message cannot be read: ${messageOf(cause)}`);
  }
}

/** Proxies close a connection that is silent for a minute or so. */
const keepAliveMs = 15_000;

/** Reads the next event only when the client has taken the last one. */
function eventStream(
  first: IteratorResult<unknown>,
  others: AsyncGenerator<unknown, void>,
  binding: Binding,
  { over, grant }: Call,
): Response {
  const encoder = new TextEncoder();
  let next: IteratorResult<unknown> | undefined = first;
  let timer: NodeJS.Timeout | undefined;
  let isOpen = true;
  const release = (): void => {
    isOpen = false;
    clearInterval(timer);
    over.abort();
    void others.return();
  };
  const body = new ReadableStream<Uint8Array>({
    start(stream) {
      timer = setInterval(
        () => (stream.desiredSize ?? 0) > 0 && stream.enqueue(encoder.encode(':\n\n')),
        keepAliveMs,
      ).unref();
    },
    async pull(stream) {
      try {
        const { done, value } = next ?? (await others.next());
        next = undefined;
        grant?.throwIfAborted();
        if (!done && isOpen) return stream.enqueue(encoder.encode(formatSSEEvent(binding.bodyOf(value as Answer))));
      } catch (thrown) {
        const error = grant ? errorForClient(grant.reason ?? thrown) : thrown;
        if (isOpen)
          stream.enqueue(encoder.encode(formatSSEErrorEvent(binding.bodyOf({ error: toJsonRpcError(error) }))));
      }
      if (isOpen) stream.close();
      release();
    },
    cancel: release,
  });
  const headers = { 'content-type': 'text/event-stream', ...liveHeaders };
  return new Response(body, { headers });
}
