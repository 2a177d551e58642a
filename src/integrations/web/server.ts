/**
 * The HTTP server of a node. It listens on loopback by default.
 *
 * Any web page that the user has open can send requests here, even under its own domain name (DNS rebinding). So the
 * `Host` header must be a name that an attacker cannot control, and `Origin`, if present, must be this server.
 */
import { once } from 'node:events';
import type { IncomingMessage, Server, ServerResponse } from 'node:http';
import { type AddressInfo, isIP } from 'node:net';
import { hostname } from 'node:os';
import { type Duplex, Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { messageOf, QuorateError } from '../../base/errors.ts';
import { HeapShare } from './heap-share.ts';
import { IncomingBody } from './incoming-body.ts';
import { hasToken, readJsonText, refusalOfBody } from './requests.ts';

/** Answers a request. Its `signal` aborts when the client goes away. */
export type Answer = (request: Request) => Response | Promise<Response>;

export interface Route {
  readonly answer: Answer;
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
  /** Default: 64 KiB. A body is text, and as JSON it must be within the limits of a value. */
  readonly maxBodyBytes?: number;
  /** Default 256. */
  readonly maxConnections?: number | undefined;
  /** Takes over the connections that ask for a WebSocket, and bounds them itself. */
  readonly sockets?:
    | { upgrade(request: IncomingMessage, socket: Duplex, head: Buffer): void; close(): Promise<void> }
    | undefined;
  /** How long a client may take to send a request, or to read a response. Default: 30 s. */
  readonly clientTimeoutMs?: number;
  /** How long a connection may be idle between requests. Default: 75 s. */
  readonly keepAliveMs?: number | undefined;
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
  const server = limitedServer(clientTimeoutMs, options.maxConnections, options.keepAliveMs);
  server.on('request', (incoming, outgoing) => respond(options, incoming, outgoing));
  if (options.sockets !== undefined) server.on('upgrade', options.sockets.upgrade);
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
      await options.sockets?.close();
    },
  };
}

export function cannotListen(cause: NodeJS.ErrnoException, host: string, port: number): Error {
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

/** Returns where a browser on this machine reaches a server, or `''` if it does not listen on a port. */
export function originOf(server: Server): string {
  const at = server.address();
  if (at === null || typeof at === 'string') return '';
  return `${'setSecureContext' in server ? 'https' : 'http'}://${reachableAs(at.address)}:${at.port}`;
}

type Routing = Pick<WebOptions, 'host' | 'routes' | 'token' | 'maxBodyBytes'>;

/** Answers one request of a `node:http` server by these routes. */
export function respond(options: Routing, incoming: IncomingMessage, outgoing: ServerResponse): void {
  if (incoming.socket.destroyed) return;
  // A client may disconnect at any time, or send a request that is not valid.
  serve(options, incoming, outgoing).catch((error) => {
    if (outgoing.headersSent) outgoing.destroy();
    else outgoing.writeHead(500).end(`This could not be answered: ${messageOf(error)}\n`);
  });
}

async function serve(options: Routing, incoming: IncomingMessage, outgoing: ServerResponse): Promise<void> {
  const body = new IncomingBody(incoming, outgoing);
  const response = await answer(options, body, incoming, outgoing);
  const headers = {
    'cache-control': 'no-store',
    'x-content-type-options': 'nosniff',
    ...Object.fromEntries(response.headers),
  };
  if (!response.ok && !incoming.complete) {
    // With its length, the refusal is whole before the response ends. Ending it could close the connection.
    const refused = Buffer.from(await response.arrayBuffer());
    outgoing.writeHead(response.status, { ...headers, 'content-length': refused.length }).write(refused);
    await body.skip();
    outgoing.end();
    return;
  }
  await body.skip();
  outgoing.writeHead(response.status, headers);
  if (response.body === null) outgoing.end();
  else await pipeline(Readable.fromWeb(response.body as Parameters<typeof Readable.fromWeb>[0]), outgoing);
}

/** How much is read of a body that is not wanted: of a stranger, and of a client with the token of the API. */
const maxSkipped = { stranger: 512 * 1024, client: 512 * 1024 * 1024 };

async function answer(
  options: Routing,
  body: IncomingBody,
  incoming: IncomingMessage,
  outgoing: ServerResponse,
): Promise<Response> {
  const { host = '127.0.0.1', routes, token, maxBodyBytes = 65_536 } = options;
  const target = (incoming.url ?? '/').replace(/^https?:\/\/[^/\\?#]*/i, '');
  const address = new URL(`http://localhost/${target.replace(/^[/\\]+/, '')}`);
  const plain = address.pathname.replace(/^\/+/, '/');
  // A proxy may have judged `/a/../b` as a path below `/a/`. So it must see the plain path, in a request of its own.
  if (/^\/\/|[\\#]|\/(\.|%2e){1,2}(\/|$)/i.test(target.replace(/\?.*/, '')))
    return new Response(null, { status: 308, headers: { location: plain + address.search } });
  const route = routeTo(address.pathname, routes);
  if (route?.guardsItself === true) {
    const response = await route.answer(requestOf(address, body.stream, incoming, outgoing));
    body.maxSkipped = response.status === 401 ? maxSkipped.stranger : maxSkipped.client;
    return response;
  }
  const { origin, authorization = '' } = incoming.headers;
  const asked = incoming.headers.host;
  // Only HTTP/1.0 clients, such as some health checks, omit the `Host` header.
  if (asked !== undefined && !isOwnName(asked, host, isBrowser(incoming)))
    return refusal(403, `The host name ${printableHost(asked)} is not allowed. Use an IP address.`);
  if (origin !== undefined && URL.parse(origin)?.host !== asked)
    return refusal(403, 'Requests from pages of other origins are not allowed.');
  if (token !== undefined && !hasToken(authorization, token)) {
    return refusal(401, 'Send the token that was printed at the start: Authorization: Bearer …');
  }
  if (route === undefined) return refusal(404, `Not found. Available paths: ${Object.keys(routes).join(', ')}`);
  body.maxSkipped = 8 * maxBodyBytes;
  const share = new HeapShare();
  outgoing.once('close', () => share.release());
  const request = requestOf(address, body.stream, incoming, outgoing);
  if (request.body === null) return route.answer(request);
  let text: string;
  try {
    text = await readJsonText(request, { maxBytes: maxBodyBytes, share });
  } catch (error) {
    return refusalOfBody(error);
  }
  return route.answer(new Request(request, { body: Buffer.from(text) }));
}

const refusal = (status: number, text: string): Response => new Response(`${text}\n`, { status });

/** Sanitizes the client's `Host` header for use in a response. */
const printableHost = (asked: string): string => asked.replace(/[^\w.:[\]-]/g, '').slice(0, 100) || 'in this request';

/**
 * Without TLS, a browser often sends only `Accept-Language`, which a page cannot remove. Node's `fetch` sends it too.
 */
function isBrowser(request: IncomingMessage): boolean {
  const has = (name: string): boolean => request.headers[name] !== undefined;
  return has('origin') || has('sec-fetch-site') || (has('accept-language') && !isFetchOfNode(request));
}

/**
 * A page cannot add `Sec-Fetch-Mode`, and a browser sends it only with `Sec-Fetch-Site`. Without TLS, Node.js may omit
 * it too. A page may copy the other values of Node.js, but cannot make a browser write `host` in lower case.
 */
function isFetchOfNode({ headers, rawHeaders }: IncomingMessage): boolean {
  if (headers['sec-fetch-mode'] !== undefined) return true;
  return rawHeaders[0] === 'host' && headers['user-agent'] === 'node' && headers['accept-language'] === '*';
}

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

function routeTo(path: string, routes: WebOptions['routes']): Route | undefined {
  const fitting = Object.keys(routes).filter((key) => key === path || (key.endsWith('/') && path.startsWith(key)));
  const [longest] = fitting.sort((a, b) => b.length - a.length);
  return longest === undefined ? undefined : routes[longest];
}

function requestOf(
  address: URL,
  body: ReadableStream | null,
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
    // A `Request` cannot have this method. Its route must still refuse it, and say which ones it takes.
    method: method === 'TRACE' ? 'UNSUPPORTED' : method,
    headers: pairs as [string, string][],
    signal: gone.signal,
    body,
    duplex: 'half',
  });
}
