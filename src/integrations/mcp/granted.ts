/** Answers clients with a token of `mesh.access`. The node checks the token before the body is read. */

import { ignorePromise } from '../../base/catching.ts';
import { QuorateError } from '../../base/errors.ts';
import { untilAborted } from '../../base/runtime/waiting.ts';
import { problemForClients, problemResponse } from '../http/problems.ts';
import type { GrantedSessions } from '../sessions/granted.ts';
import type { CodingSession } from '../sessions/session.ts';
import { HeapShare } from '../web/heap-share.ts';
import { readJsonText } from '../web/requests.ts';
import { plainJsonIn } from './lenient.ts';

export interface ToolRequest {
  readonly text: string;
  readonly body: unknown;
  readonly session: CodingSession;
  /** Set for a client with a grant. The signal aborts when its token ends. */
  readonly grant?: { readonly signal: AbortSignal };
}

export interface GrantedTools {
  readonly sessions: GrantedSessions;
  readonly queue: string | undefined;
  readonly maxBodyBytes: number;
  run(request: Request, read: ToolRequest): Promise<Response>;
}

export async function answerGranted(request: Request, tools: GrantedTools): Promise<Response> {
  const over = new AbortController();
  const end = (): void => over.abort();
  request.signal.addEventListener('abort', end);
  try {
    const response = await untilAborted(respond(request, tools, over), over.signal);
    if (response.body === null) {
      end();
      return response;
    }
    const { readable, writable } = new TransformStream();
    // The reader of the response gets any failure.
    ignorePromise(response.body.pipeTo(writable, { signal: over.signal }).finally(end));
    return new Response(readable, response);
  } catch (error) {
    end();
    return problemResponse(problemForClients(error));
  }
}

async function respond(request: Request, tools: GrantedTools, over: AbortController): Promise<Response> {
  const { url, headers } = request;
  const { signal } = over;
  const token = /^bearer +(\S+)$/i.exec(headers.get('authorization') ?? '')?.[1];
  if (token === undefined)
    throw new QuorateError('NOT_PERMITTED', 'Send your token: Authorization: Bearer …', { reason: 'token' });
  const share = new HeapShare();
  signal.addEventListener('abort', () => share.release());
  const queue = new URL(url).searchParams.get('queue') ?? tools.queue;
  const bytes = Number(headers.get('content-length'));
  const { session, limits } = await tools.sessions.enter({ token, queue, bytes, over });
  const text = await readJsonText(request, { maxBytes: Math.min(limits.maxBytes, tools.maxBodyBytes), share });
  signal.throwIfAborted();
  const body = plainJsonIn(text);
  // A batch would count as one request.
  if (Array.isArray(body)) throw new QuorateError('INVALID_ARGUMENT', 'A grant allows no batch. Send each call alone.');
  return tools.run(request, { text, body, session, grant: { signal } });
}
