/**
 * One HTTP server for all coding agent sessions on this machine. Other local users can reach loopback too, so every
 * request must carry the secret, or a token with a grant.
 *
 * `/mcp/ada` serves the tools for the agent `ada`, `/hook/ada` answers its hooks, and `/node` identifies the node.
 * They need the secret. A grant reaches only `/mcp`, where its subject is the agent.
 */
import { createMcpHandler, type McpServer } from '@modelcontextprotocol/server';
import * as v from 'valibot';
import type { ControlServer } from '../../admin.ts';
import type { ControlClient } from '../../control/client.ts';
import { answerHook } from '../repo/hook.ts';
import { Checkout } from '../sessions/checkout.ts';
import { GrantedSessions } from '../sessions/granted.ts';
import type { CodingSession } from '../sessions/session.ts';
import { Sessions, type SessionsOptions } from '../sessions/sessions.ts';
import { hasToken } from '../web/requests.ts';
import { type Answer, type Route, serveWeb, type WebServer } from '../web/server.ts';
import { answerGranted, type ToolRequest } from './granted.ts';
import { plainJsonIn } from './lenient.ts';
import { named, OpenCalls } from './open-calls.ts';
import { mcpServer } from './server.ts';

/** Hooks carry the whole file that an agent is about to write. */
const maxBodyBytes = 16 * 1024 * 1024;

export interface HttpOptions extends SessionsOptions {
  /** 0 selects a free port. */
  readonly port: number;
  readonly secret: string;
  /** The control socket, if a node in this process serves one. */
  readonly control?: Pick<ControlServer, 'path'> | undefined;
  /** The node that checks grants, and the usual queue of their sessions. Without it, only the secret is accepted. */
  readonly grants?: { connect(): Promise<ControlClient>; readonly queue?: string | undefined };
  /** Creates the MCP server for a session. Default: `mcpServer`. */
  readonly serverFor?: (session: CodingSession) => McpServer;
}

export async function serveHttp(served: HttpOptions): Promise<WebServer> {
  const { port, secret, control, grants, serverFor = mcpServer, ...options } = served;
  const sessions = new Sessions(options);
  await sessions.resume();
  const handler = createMcpHandler(({ authInfo }) => serverFor(authInfo?.extra?.['session'] as CodingSession), {
    maxRequestBodySize: maxBodyBytes,
  });
  const calls = new OpenCalls();
  const run = async (request: Request, { text, body, session, grant }: ToolRequest): Promise<Response> => {
    const signal = calls.signalOf(request, body, grant && session.owner);
    const { url, method, headers } = request;
    const whole = new Request(url, {
      method,
      headers,
      signal: grant ? AbortSignal.any([signal, grant.signal]) : signal,
      ...(text !== '' && { body: text }),
    });
    const authInfo = { token: '', clientId: session.agent, scopes: [], extra: { session } };
    return named(await handler.fetch(whole, { authInfo, parsedBody: body }), body);
  };
  const granted = grants && {
    sessions: new GrantedSessions(grants.connect, options.idleMs),
    queue: grants.queue,
    maxBodyBytes,
    run,
  };
  const answerTool = async (request: Request): Promise<Response> => {
    const { agent, root } = callerOf(request);
    if (agent === undefined) return nameless();
    const text = await request.text();
    const body = plainJsonIn(text);
    const session = sessions.of(agent, callerIn(agent, body, sessions))?.session;
    if (session === undefined) return new Response('Too many sessions.', { status: 503 });
    if (root !== undefined) session.checkout ??= new Checkout(root);
    return run(request, { text, body, session });
  };
  const answerToHook = async (request: Request): Promise<Response> => {
    const { agent, root, pid } = callerOf(request);
    if (agent === undefined) return nameless();
    const body = plainJsonIn(await request.text());
    const answer = root && (await answerHook({ agent, root, ...(pid && { pid }) }, body, sessions));
    return answer ? Response.json(answer) : new Response('This is not a valid hook request.', { status: 400 });
  };
  const route = (answer: Answer): Route => ({
    answer: (request) => Promise.resolve(answer(request)).finally(() => sessions.save()),
  });
  const server = await serveWeb({
    port,
    token: secret,
    maxBodyBytes,
    routes: {
      '/mcp/': route(answerTool),
      ...(granted && {
        '/mcp': {
          guardsItself: true,
          answer: (request) =>
            hasToken(request.headers.get('authorization'), secret) ? nameless() : answerGranted(request, granted),
        },
      }),
      '/hook/': route(answerToHook),
      ...(control && { '/node': route(() => Response.json({ pid: process.pid, control: control.path })) }),
    },
  }).catch((error) => {
    sessions.stop();
    throw error;
  });
  return {
    ...server,
    async stop() {
      await handler.close();
      await server.stop();
      granted?.sessions.stop();
      sessions.stop();
    },
  };
}

/** Extracts the agent, the repository and the process id from a URL such as `/mcp/ada?in=/work&pid=4711`. */
function callerOf({ url }: Request): {
  readonly agent?: string | undefined;
  readonly root?: string;
  readonly pid?: number;
} {
  const { pathname, searchParams } = new URL(url);
  const [, agent] = /^\/\w+\/([\w.-]{1,64})$/.exec(pathname) ?? [];
  const root = searchParams.get('in');
  const pid = Number(searchParams.get('pid'));
  return { agent, ...(root !== null && { root }), ...(pid && { pid }) };
}

const nameless = (): Response => new Response('Name the session: /mcp/<agent>', { status: 404 });

const id = v.optional(v.pipe(v.string(), v.maxLength(128)));
const toolCall = v.object({
  method: v.literal('tools/call'),
  params: v.object({
    _meta: v.optional(v.object({ sessionId: id, 'claudecode/toolUseId': id }), {}),
  }),
});

/**
 * Returns the id of the session that is calling a tool. Codex sends the session id. Claude Code sends a call id that a
 * hook has announced. For other programs, returns the session that most recently announced a call.
 */
function callerIn(agent: string, body: unknown, sessions: Sessions): string | undefined {
  const call = v.safeParse(toolCall, body);
  if (!call.success) return undefined;
  const { sessionId, 'claudecode/toolUseId': use = '' } = call.output.params._meta;
  return sessionId ?? sessions.caller(use) ?? sessions.caller(agent);
}
