/**
 * The HTTP server of a node. It listens on loopback by default.
 *
 * Any web page that the user has open can send requests here, even under its own domain name (DNS rebinding). So the
 * `Host` header must be a name that an attacker cannot control, and `Origin`, if present, must be this server.
 */
import { once } from 'node:events';
import type { IncomingMessage, ServerResponse } from 'node:http';
import { type AddressInfo, isIP } from 'node:net';
import { hostname } from 'node:os';
import { Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { messageOf, QuorateError } from '../../base/errors.ts';
import { hasToken } from './requests.ts';

/** Answers a request. Its `signal` aborts when the client goes away. */
export type Answer = (request: Request) => Response | Promise<Response>;

export interface Route {
  readonly answer: Answer;
  /** Whether the route can be used without the token. */
  readonly isOpen?: boolean;
  /**
   * Whether the route checks a token of its own before it reads the body, and bounds that. It gets every request, from
   * any host name and origin, with the body as a stream.
   */
  readonly guardsItself?: boolean;
}

export interface WebOptions {
  /** 0 selects a free port. */
  readonly port: number;
  /** Where to listen. Default: `127.0.0.1`, which only programs of this machine reach. */
  readonly host?: string | undefined;
  /** The routes by path: `/livez`, or `/mcp/` for all paths below it. The longest match wins. */
  readonly routes: Readonly<Record<string, Route>>;
  /** The token that requests must send as `Authorization: Bearer …`. Default: no token is required. */
  readonly token?: string | undefined;
  /** Default: 64 KiB. */
  readonly maxBodyBytes?: number;
  /** Default 256. */
  readonly maxConnections?: number | undefined;
  /** How long a client may take to send a request, or to read a response. Default: 30 s. */
  readonly clientTimeoutMs?: number;
}

export interface WebServer {
  readonly port: number;
  /** The URL for a browser on this machine, such as `http://127.0.0.1:9464`. */
  readonly address: string;
  /** Ends all connections. */
  stop(): Promise<void>;
}

/** Starts the server. Throws `PORT_IN_USE`, or `INVALID_ARGUMENT` if it cannot listen for another reason. */
export async function serveWeb(options: WebOptions): Promise<WebServer> {
  // Loaded when used: importing node:http would slow down the start of every command.
  const { limitedServer } = await import('./connections.ts');
  const { port, host = '127.0.0.1', clientTimeoutMs = 30_000 } = options;
  const server = limitedServer(clientTimeoutMs, options.maxConnections);
  server.on('request', (incoming, outgoing) => {
    if (incoming.socket.destroyed) return;
    // A client may disconnect at any time, or send a request that is not valid.
    serve(options, incoming, outgoing).catch((error) => {
      if (outgoing.headersSent) outgoing.destroy();
      else outgoing.writeHead(500).end(`This could not be answered: ${messageOf(error)}\n`);
    });
  });
  server.listen(port, host);
  await once(server, 'listening').catch((cause: NodeJS.ErrnoException) => {
    throw cannotListen(cause, host, port);
  });
  const { port: taken } = server.address() as AddressInfo;
  return {
    port: taken,
    address: `http://${reachableAs(host)}:${taken}`,
    async stop() {
      server.close();
      server.closeAllConnections();
    },
  };
}

function cannotListen(cause: NodeJS.ErrnoException, host: string, port: number): Error {
  if (cause.code === 'EADDRINUSE') {
    const message = `Port ${port} is in use by another process. Stop that process, or choose another port; 0 takes any free one.`;
    return new QuorateError('PORT_IN_USE', message, { port });
  }
  const message = `HTTP cannot be served on ${host}, port ${port}: ${cause.message}. Name an address of this machine, and a port that this user may listen on.`;
  return new QuorateError('INVALID_ARGUMENT', message, { host, port }, { cause });
}

/** Returns the host to use in a URL. A wildcard address is reachable on loopback. */
function reachableAs(host: string): string {
  if (host === '0.0.0.0' || host === '::') return '127.0.0.1';
  return isIP(host) === 6 ? `[${host}]` : host;
}

async function serve(options: WebOptions, incoming: IncomingMessage, outgoing: ServerResponse): Promise<void> {
  const response = await answer(options, incoming, outgoing);
  const headers = { 'cache-control': 'no-store', 'x-content-type-options': 'nosniff' };
  outgoing.writeHead(response.status, { ...headers, ...Object.fromEntries(response.headers) });
  if (response.body === null) outgoing.end();
  else await pipeline(Readable.fromWeb(response.body as Parameters<typeof Readable.fromWeb>[0]), outgoing);
}

async function answer(options: WebOptions, incoming: IncomingMessage, outgoing: ServerResponse): Promise<Response> {
  const { host = '127.0.0.1', routes, token, maxBodyBytes = 65_536 } = options;
  const address = new URL((incoming.url ?? '/').replace(/^\/+/, '/'), 'http://localhost');
  const route = routeTo(address.pathname, routes);
  if (route?.guardsItself === true) return handOver(route, address, incoming, outgoing);
  const { origin, authorization = '' } = incoming.headers;
  const isFromBrowser = browserHeaders.some((name) => incoming.headers[name] !== undefined);
  const asked = incoming.headers.host;
  // Only HTTP/1.0 clients, such as some health checks, omit the `Host` header.
  if (asked !== undefined && !isOwnName(asked, host, isFromBrowser))
    return refusal(403, `The host name ${printableHost(asked)} is not allowed. Use an IP address.`);
  if (origin !== undefined && originHost(origin) !== asked)
    return refusal(403, 'Requests from pages of other origins are not allowed.');
  if (token !== undefined && route?.isOpen !== true && !hasToken(authorization, token)) {
    return refusal(401, 'Send the token that was printed at the start: Authorization: Bearer …');
  }
  if (route === undefined) return refusal(404, `Not found. Available paths: ${Object.keys(routes).join(', ')}`);
  const body = await bodyOf(incoming, maxBodyBytes);
  if (body === undefined) return refusal(413, `The request body is too large: the limit is ${maxBodyBytes} bytes.`);
  return route.answer(requestOf(address, body.length > 0 ? new Uint8Array(body) : null, incoming, outgoing));
}

/** How much is read of a body that its route has refused: of a stranger, and of a client with the token. */
const maxSkipped = { stranger: 512 * 1024, client: 512 * 1024 * 1024 };

async function handOver(
  route: Route,
  address: URL,
  incoming: IncomingMessage,
  outgoing: ServerResponse,
): Promise<Response> {
  const chunks = incoming[Symbol.asyncIterator]() as AsyncIterableIterator<Buffer>;
  const hasBody = incoming.method !== 'GET' && incoming.method !== 'HEAD';
  const response = await route.answer(
    requestOf(address, hasBody ? ReadableStream.from(chunks) : null, incoming, outgoing),
  );
  // Many clients read the response only after they have sent everything.
  let left = response.status === 401 ? maxSkipped.stranger : maxSkipped.client;
  while (left > 0) {
    const { done, value } = await chunks.next();
    if (done) return response;
    left -= value.length;
  }
  outgoing.setHeader('connection', 'close');
  return response;
}

const refusal = (status: number, text: string): Response => new Response(`${text}\n`, { status });

/** Sanitizes the client's `Host` header for use in a response. */
const printableHost = (asked: string): string => asked.replace(/[^\w.:[\]-]/g, '').slice(0, 100) || 'in this request';

/** Browsers send at least one of these. Without TLS it is often only the last one, which a page cannot remove. */
const browserHeaders = ['origin', 'sec-fetch-site', 'accept-language'];

/**
 * Reports whether a `Host` header is acceptable. IP addresses, `localhost` and the listen host always are.
 *
 * Other clients than browsers may also use names outside the public DNS: single labels, this machine's name, and
 * private domains. Browsers may not, because any machine on the private network could serve a page under such a name.
 */
function isOwnName(asked: string, host: string, isFromBrowser: boolean): boolean {
  const name = asked.replace(/:\d+$/, '').toLowerCase();
  if (isIP(name.replace(/^\[(.*)\]$/, '$1')) !== 0) return true;
  if (name === 'localhost' || name === host.toLowerCase()) return true;
  if (isFromBrowser) return false;
  return (
    name === hostname().toLowerCase() ||
    /^[\w-]+$/.test(name) ||
    /^[\w.-]+\.(localhost|local|internal|home\.arpa)$/.test(name)
  );
}

function originHost(origin: string): string | undefined {
  return URL.canParse(origin) ? new URL(origin).host : undefined;
}

function routeTo(path: string, routes: WebOptions['routes']): Route | undefined {
  const fitting = Object.keys(routes).filter((key) => key === path || (key.endsWith('/') && path.startsWith(key)));
  const [longest] = fitting.sort((a, b) => b.length - a.length);
  return longest === undefined ? undefined : routes[longest];
}

/**
 * Reads the body, and returns undefined if it is too long. Keeps reading past the limit, because clients read the
 * response only after they have sent everything. Closes the connection at eight times the limit.
 */
async function bodyOf(incoming: IncomingMessage, maxBytes: number): Promise<Buffer | undefined> {
  const chunks: Buffer[] = [];
  let size = 0;
  for await (const chunk of incoming as AsyncIterable<Buffer>) {
    size += chunk.length;
    if (size <= maxBytes) chunks.push(chunk);
    if (size > 8 * maxBytes) incoming.socket.destroy();
  }
  return size <= maxBytes ? Buffer.concat(chunks) : undefined;
}

function requestOf(
  address: URL,
  body: Uint8Array<ArrayBuffer> | ReadableStream | null,
  incoming: IncomingMessage,
  outgoing: ServerResponse,
): Request {
  const { method = 'GET', headers } = incoming;
  const gone = new AbortController();
  outgoing.once('close', () => {
    if (!outgoing.writableFinished) gone.abort();
  });
  const pairs = Object.entries(headers).flatMap(([name, value]) => [value ?? []].flat().map((one) => [name, one]));
  return new Request(address, {
    method,
    headers: pairs as [string, string][],
    signal: gone.signal,
    body,
    duplex: 'half',
  });
}
