/**
 * Answers the requests of the dashboard. The files of its page are public, and hold no data. `/ask` runs an operation
 * for an admitted user, and streams each reply as a server-sent event.
 */

import * as v from 'valibot';
import { attempt } from '../../base/catching.ts';
import { isQuorateError, messageOf } from '../../base/errors.ts';
import { type Facts, gatherFacts } from '../../control/facts.ts';
import { readValue, writeValue } from '../../control/json-form.ts';
import { ask, isReading } from '../../control/operations.ts';
import type { Mesh } from '../../index.ts';
import { HeapShare } from '../web/heap-share.ts';
import { readJsonText, refusalOfBody } from '../web/requests.ts';
import { checkAccess, type DashboardAccess } from './access.ts';
import type { DashboardHandlerOptions } from './options.ts';
import type { PageFiles } from './page-files.ts';

export interface HandlerSettings extends DashboardAccess, Pick<DashboardHandlerOptions, 'operator'> {
  /** What stands before the paths of the dashboard, or `''`. */
  readonly path: string;
  readonly changes: boolean;
  /** The options that the node was started with. */
  readonly started?: Facts['options'];
}

const types: Readonly<Record<string, string>> = {
  html: 'text/html',
  js: 'text/javascript',
  css: 'text/css',
  svg: 'image/svg+xml',
  txt: 'text/plain',
};
/** Blocks resources from other origins, and prevents data from other nodes from being interpreted as markup. */
const policy = [
  "default-src 'none'",
  ...[
    "script-src 'self'",
    "style-src 'self'",
    "connect-src 'self'",
    "img-src 'self'",
    "require-trusted-types-for 'script'",
  ],
  ...["base-uri 'none'", "form-action 'none'", "frame-ancestors 'none'"],
].join('; ');
/** Enough for a few users with several windows each. */
const maxStreams = 32;
const maxBodyBytes = 65_536;
/** A stream that the application's check has admitted ends after this long. The page asks again, and is checked again. */
const recheckMs = 60_000;

const question = v.strictObject({
  operation: v.pipe(v.string(), v.maxLength(100)),
  input: v.optional(v.record(v.string(), v.unknown()), {}),
});
type Question = v.InferOutput<typeof question>;

const refused = (status: number, text: string): Response => new Response(`${text}\n`, { status });

export class DashboardHandler {
  readonly #mesh: Mesh;
  readonly #settings: HandlerSettings;
  readonly #facts: Facts & Disposable;
  readonly #closing = new AbortController();
  #files: Promise<PageFiles> | undefined;
  #streams = 0;

  constructor(mesh: Mesh, settings: HandlerSettings) {
    this.#mesh = mesh;
    this.#settings = settings;
    this.#facts = gatherFacts(mesh, settings.started ?? {});
  }

  /** Never rejects. The cause of a failure goes to the log, because a stranger may have asked. */
  readonly answer = async (request: Request): Promise<Response> => {
    const response = await this.#route(request).catch((error) => {
      if (!request.signal.aborted) process.emitWarning(`The dashboard could not answer: ${messageOf(error)}`);
      return refused(500, "The dashboard could not answer. The server's log has the cause.");
    });
    // With `no-transform`, proxies do not compress a stream, which would hold its events back.
    response.headers.set('cache-control', 'no-store, no-transform');
    response.headers.set('x-content-type-options', 'nosniff');
    return response;
  };

  /** Ends the open streams. */
  close(): void {
    this.#closing.abort();
    this.#facts[Symbol.dispose]();
  }

  async #route(request: Request): Promise<Response> {
    const { path } = this.#settings;
    const { pathname } = new URL(request.url);
    if (!`${pathname}/`.startsWith(`${path}/`)) {
      return refused(404, `The dashboard is at ${path}/. To move it, set its option 'path'.`);
    }
    const below = pathname.slice(path.length);
    if (below === '/ask') return this.#ask(request);
    this.#files ??= import('./page-files.ts').then(({ pageFiles }) => pageFiles());
    const name = below.slice(1) || 'index.html';
    const files = await this.#files;
    let content = Object.hasOwn(files, name) ? files[name] : undefined;
    if (content === undefined) return refused(404, 'Not found');
    // Links are relative, because a proxy may change the prefix. A redirect to the slash would loop in Next.js.
    if (below === '') content = content.replaceAll('="./', `="./${path.split('/').at(-1)}/`);
    const headers = {
      'content-type': `${types[name.replace(/.*\./, '')]}; charset=utf-8`,
      'content-security-policy': policy,
      'referrer-policy': 'no-referrer',
      'cross-origin-opener-policy': 'same-origin',
    };
    return new Response(content, { headers });
  }

  async #ask(request: Request): Promise<Response> {
    const admitted = await checkAccess(request, this.#settings);
    if (typeof admitted === 'object') return refused(401, admitted.refusal);
    const asked = await questionIn(request);
    if (asked instanceof Response) return asked;
    if (!this.#settings.changes && !isReading(asked.operation)) {
      const how = "Allow changes with --dashboard-changes or the option 'changes'";
      return refused(403, `This page is read-only. ${how}, or type 'quorate ${asked.operation}'.`);
    }
    const operator = (await this.#settings.operator?.(request)) ?? 'the dashboard';
    if (this.#streams >= maxStreams) return refused(503, 'This page is open in too many windows. Close some of them.');
    const signal = AbortSignal.any([request.signal, this.#closing.signal]);
    const until = admitted === 'check' ? performance.now() + recheckMs : Number.POSITIVE_INFINITY;
    return new Response(ReadableStream.from(this.#events(asked, operator, signal, until)), {
      headers: { 'content-type': 'text/event-stream', 'x-accel-buffering': 'no' },
    });
  }

  async *#events(
    { operation, input }: Question,
    operator: string,
    signal: AbortSignal,
    until: number,
  ): AsyncGenerator<Uint8Array, void> {
    this.#streams += 1;
    const encoder = new TextEncoder();
    const event = (data: unknown): Uint8Array => encoder.encode(`data: ${writeValue(data)}\n\n`);
    try {
      let isFirst = true;
      const context = { facts: this.#facts, signal, operator, isSignedIn: true };
      for await (const answer of ask(this.#mesh, operation, input, context)) {
        if (!isFirst && performance.now() > until) break;
        isFirst = false;
        yield event({ answer });
      }
      if (!signal.aborted) yield event({ end: true });
    } catch (error) {
      const code = isQuorateError(error) ? error.code : 'INTERNAL';
      if (!signal.aborted) yield event({ error: { code, message: messageOf(error) } });
    } finally {
      this.#streams -= 1;
    }
  }
}

/** Resolves with what a request asks, or with its refusal. */
async function questionIn(request: Request): Promise<Question | Response> {
  const share = new HeapShare();
  try {
    const text = await readJsonText(request, { maxBytes: maxBodyBytes, share });
    const parsed = v.safeParse(
      question,
      attempt(() => readValue(text), SyntaxError, isQuorateError),
    );
    if (request.method === 'POST' && parsed.success) return parsed.output;
    return refused(400, 'Send {"operation": …, "input": {…}}.');
  } catch (error) {
    return refusalOfBody(error);
  } finally {
    share.release();
  }
}
