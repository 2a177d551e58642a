/**
 * The way to a remote agent: a `fetch` that reaches only the origins that the operator named, adds the credentials, and
 * bounds what it reads. The card and all answers are outside input, so every request of the SDK goes through it.
 */

import { A2AError } from '@a2a-js/sdk/errors';
import { isError, isQuorateError, messageOf, QuorateError } from '../../base/errors.ts';
import { parseRetryAfter } from '../../base/moments.ts';
import { cutText } from '../../base/thrown-fields.ts';

type ValueOrGetter<T> = T | (() => T | Promise<T>);

export interface LinkOptions {
  /** Sent as `Authorization: Bearer …`. A function is asked before each request. Default: none. */
  readonly token?: ValueOrGetter<string> | undefined;
  /** Further headers, such as an API key. A function is asked before each request. Default: none. */
  readonly headers?: ValueOrGetter<Readonly<Record<string, string>>> | undefined;
  /** Other origins that the card or a redirect may name. They get the credentials too. Default: none. */
  readonly origins?: readonly string[] | undefined;
  /** The limit for one response, and for the result of one task. Default: 32 MiB. */
  readonly maxBytes?: number | undefined;
  /** Sends the requests, for example through a proxy. It must obey `redirect: 'manual'`. Default: the global `fetch`. */
  readonly fetch?: ((url: string, init: RequestInit) => Promise<Response>) | undefined;
}

const maxRedirects = 3;
const eventStream = 'text/event-stream';
/** With these codes, no connection was made. */
const unconnected = /^(ECONNREFUSED|ENOTFOUND|EAI_AGAIN|E(HOST|NET)UNREACH|UND_ERR_CONNECT_TIMEOUT)$|CERT|SIGNATURE/;
/** The reasons of A2A errors that blame the message, and not the agent. */
const wrongMessage: ReadonlySet<string> = new Set([
  'INVALID_PARAMS',
  'TASK_NOT_FOUND',
  'UNSUPPORTED_OPERATION',
  'CONTENT_TYPE_NOT_SUPPORTED',
]);

export class Link {
  /** For messages. It has no query, which may hold a key. */
  readonly name: string;
  readonly maxBytes: number;
  readonly #origins: ReadonlySet<string>;
  readonly #options: LinkOptions;

  constructor(url: URL, options: LinkOptions) {
    this.name = `The A2A agent at ${url.origin}${url.pathname}`;
    this.maxBytes = options.maxBytes ?? 32 * 2 ** 20;
    this.#origins = new Set([url, ...(options.origins ?? [])].map((allowed) => new URL(allowed).origin));
    this.#options = options;
  }

  allows(address: string): boolean {
    const url = URL.parse(address);
    return url !== null && isPlainHttp(url) && this.#origins.has(url.origin);
  }

  readonly fetch: typeof fetch = async (address, init = {}) => {
    const headers = await this.#withCredentials(init.headers);
    let url = String(address);
    for (let redirects = 0; redirects <= maxRedirects; redirects++) {
      if (!this.allows(url)) throw this.otherOrigin(url);
      const response = await (this.#options.fetch ?? fetch)(url, { ...init, headers, redirect: 'manual' });
      const location = response.headers.get('location');
      // The other redirects would turn a POST into a GET.
      const followed = init.method === 'POST' ? [307, 308] : [301, 302, 303, 307, 308];
      if (location === null || !followed.includes(response.status)) return this.#checked(response, headers);
      await response.body?.cancel();
      url = URL.parse(location, url)?.href ?? '';
    }
    throw this.error('NOT_DELIVERED', `redirects more than ${maxRedirects} times`, { reason: 'unreachable' });
  };

  error(code: QuorateError['code'], what: string, data: QuorateError['data'] = {}): QuorateError {
    return new QuorateError(code, `${this.name} ${cutText(what, 1_000).replace(/\.?$/, '.')}`, data);
  }

  otherOrigin(address: string): QuorateError {
    const origin = URL.parse(address)?.origin ?? 'an invalid address';
    const advice = "If you trust it with your messages and credentials, add it to the option 'origins'";
    return this.error('NOT_PERMITTED', `points to ${origin}. ${advice}`, { reason: 'other-origin' });
  }

  tooLarge(limit = this.maxBytes): QuorateError {
    return this.error('PAYLOAD_TOO_LARGE', `sent more than ${limit} bytes. The option 'maxBytes' limits results`, {
      limit,
    });
  }

  /** Gives one of our codes to what a request threw. It has no `cause`: the SDK's errors hold headers and bodies. */
  translate(thrown: unknown): QuorateError {
    if (isQuorateError(thrown)) return thrown;
    const cause = isError(thrown) ? thrown.cause : undefined;
    const answer = [thrown, cause].find((error) => error instanceof A2AError);
    if (answer !== undefined) {
      const { reason: a2a, message } = answer;
      return wrongMessage.has(a2a) || (answer as { statusCode?: number }).statusCode === 400
        ? this.error('REJECTED', `refuses the message: ${message}`, { reason: 'declined', a2a })
        : this.error('HANDLER_FAILED', `answered with an error: ${message}`, { a2a });
    }
    const why = messageOf(thrown instanceof TypeError ? (cause ?? thrown) : thrown);
    return unconnected.test(String((cause as { code?: unknown } | undefined)?.code))
      ? this.error('NOT_DELIVERED', `cannot be reached: ${why}`, { reason: 'unreachable' })
      : this.error('UNKNOWN_OUTCOME', `gave no usable answer: ${why}`, { reason: 'connection-lost' });
  }

  /** Reads a whole body. */
  async read(response: Response, limit = this.maxBytes): Promise<Buffer<ArrayBuffer>> {
    const chunks: Uint8Array[] = [];
    let bytes = 0;
    for await (const chunk of response.body ?? []) {
      bytes += chunk.length;
      if (bytes > limit) throw this.tooLarge(limit);
      chunks.push(chunk);
    }
    return Buffer.concat(chunks);
  }

  async #withCredentials(given: RequestInit['headers']): Promise<Headers> {
    const fresh = async <T>(value: ValueOrGetter<T>): Promise<T> => (value instanceof Function ? value() : value);
    const [token, more] = await Promise.all([fresh(this.#options.token), fresh(this.#options.headers)]).catch(
      (thrown) => {
        throw this.error('NOT_DELIVERED', `was not asked, for lack of credentials: ${messageOf(thrown)}`, {
          reason: 'credentials',
        });
      },
    );
    const headers = new Headers(given);
    const added = { ...more, ...(token !== undefined && { authorization: `Bearer ${token}` }) };
    for (const [name, value] of Object.entries(added)) {
      try {
        headers.set(name, value);
      } catch (error) {
        if (!(error instanceof TypeError)) throw error;
        // That error quotes the value.
        throw new QuorateError('INVALID_ARGUMENT', `The header '${name}' has characters that HTTP does not allow.`);
      }
    }
    return headers;
  }

  async #checked(response: Response, sent: Headers): Promise<Response> {
    const { status, headers } = response;
    const refusal = this.#refusal(status, headers);
    if (refusal !== undefined) {
      await response.body?.cancel();
      throw refusal;
    }
    // The SDK bounds each event of a stream.
    if (response.ok && sent.get('accept') === eventStream && headers.get('content-type')?.startsWith(eventStream)) {
      return response;
    }
    const body = await this.read(response);
    return new Response(body.length === 0 ? null : body, { status, headers });
  }

  /** The SDK loses these statuses with JSON-RPC. Their bodies are not shown, because some repeat the credentials. */
  #refusal(status: number, headers: Headers): QuorateError | undefined {
    if (status === 401 || status === 403) {
      return this.error('NOT_PERMITTED', `answered ${status}. Check the options 'token' and 'headers'`, {
        reason: 'credentials',
      });
    }
    if (status === 413) return this.error('REJECTED', 'refuses a message of this size', { reason: 'declined' });
    if (status !== 429) return undefined;
    const ms = parseRetryAfter(headers.get('retry-after') ?? '', Date.now()) ?? 0;
    const retryAfterMs = Math.min(Math.max(ms, 1_000), 3_600_000);
    return this.error('RATE_LIMITED', `is called too often. Try again in ${retryAfterMs} ms`, { retryAfterMs });
  }
}

export const isPlainHttp = ({ protocol, username, password }: URL): boolean =>
  (protocol === 'http:' || protocol === 'https:') && username === '' && password === '';
