/**
 * Serves the dashboard page. Its static files are public. The `/ask` endpoint requires the token, runs an operation,
 * and streams each reply as a server-sent event. Only read operations are allowed, unless `mayChange` is set.
 */

import { randomBytes } from 'node:crypto';
import { readdirSync, readFileSync } from 'node:fs';
import { extname, join } from 'node:path';
import * as v from 'valibot';
import { attempt } from '../../base/catching.ts';
import { isQuorateError, messageOf } from '../../base/errors.ts';
import { type Facts, gatherFacts } from '../../control/facts.ts';
import { readValue, writeValue } from '../../control/json-form.ts';
import { ask, isReading } from '../../control/operations.ts';
import type { Mesh } from '../../index.ts';
import type { ListenAddress, Site } from './sites.ts';

export interface DashboardOptions {
  /** The options that the node was started with. */
  readonly started: Parameters<typeof gatherFacts>[1];
  /** Whether the page may run operations that change state. */
  readonly mayChange: boolean;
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

const request = v.strictObject({
  operation: v.pipe(v.string(), v.maxLength(100)),
  input: v.optional(v.record(v.string(), v.unknown()), {}),
});

/** Returns the dashboard site for the address `at`. The page URL contains a new access token. */
export async function dashboard(at: ListenAddress, mesh: Mesh, options: DashboardOptions): Promise<Site> {
  const token = randomBytes(18).toString('base64url');
  return { at, token, page: `/#token=${token}`, routes: await routesOf(mesh, options) };
}

async function routesOf(mesh: Mesh, options: DashboardOptions): Promise<Site['routes']> {
  const files = await pageFiles();
  const pages = Object.entries(files).map(([name, content]) => {
    const headers = {
      'content-type': `${types[name.replace(/.*\./, '')]}; charset=utf-8`,
      'content-security-policy': policy,
      'referrer-policy': 'no-referrer',
      'cross-origin-opener-policy': 'same-origin',
    };
    const path = name === 'index.html' ? '/' : `/${name}`;
    const answer = ({ url }: Request): Response =>
      new URL(url).pathname === path
        ? new Response(content, { headers })
        : new Response('Not found\n', { status: 404 });
    return [path, { isOpen: true, answer }] as const;
  });
  const streams = { open: 0 };
  const facts = gatherFacts(mesh, options.started);
  const answer = (asked: Request): Promise<Response> => answerTo(asked, mesh, { facts, ...options }, streams);
  return { ...Object.fromEntries(pages), '/ask': { answer } };
}

async function answerTo(
  asked: Request,
  mesh: Mesh,
  { facts, mayChange }: Pick<DashboardOptions, 'mayChange'> & { readonly facts: Facts },
  streams: { open: number },
): Promise<Response> {
  const text = await asked.text();
  const parsed = v.safeParse(
    request,
    attempt(() => readValue(text), SyntaxError, isQuorateError),
  );
  if (asked.method !== 'POST' || !parsed.success) return refused(400, 'Send {"operation": …, "input": {…}}.');
  const { operation, input } = parsed.output;
  if (!mayChange && !isReading(operation)) {
    return refused(
      403,
      `This page is read-only. Start the node with --dashboard-changes, or type 'quorate ${operation}'.`,
    );
  }
  if (streams.open >= maxStreams) return refused(503, 'This page is open in too many windows. Close some of them.');
  const { signal } = asked;
  async function* events(): AsyncGenerator<Uint8Array, void> {
    streams.open += 1;
    const encoder = new TextEncoder();
    const event = (data: unknown): Uint8Array => encoder.encode(`data: ${writeValue(data)}\n\n`);
    try {
      for await (const answer of ask(mesh, operation, input, { facts, signal })) yield event({ answer });
      yield event({ end: true });
    } catch (error) {
      const code = isQuorateError(error) ? error.code : 'INTERNAL';
      if (!signal.aborted) yield event({ error: { code, message: messageOf(error) } });
    } finally {
      streams.open -= 1;
    }
  }
  return new Response(ReadableStream.from(events()), {
    headers: { 'content-type': 'text/event-stream' },
  });
}

const refused = (status: number, text: string): Response => new Response(`${text}\n`, { status });

type PageFiles = Readonly<Record<string, string>>;

/** Loads the files of the page. The package includes them prebuilt. In a clone they are built on demand. */
async function pageFiles(): Promise<PageFiles> {
  const { dirname, filename } = import.meta;
  if (extname(filename) === '.ts') {
    // The path is a variable, so that the bundler does not include the build script in the package.
    const builder = join(dirname, '../../../scripts/build.ts');
    const { buildPage } = (await import(builder)) as { buildPage(): Promise<PageFiles> };
    return buildPage();
  }
  const folder = join(dirname, 'page');
  return Object.fromEntries(readdirSync(folder).map((name) => [name, readFileSync(join(folder, name), 'utf8')]));
}
