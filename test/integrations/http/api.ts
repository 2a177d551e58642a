/** A client of the HTTP API that checks every exchange against the OpenAPI document. */
import { Ajv2020 } from 'ajv/dist/2020.js';
import { expect } from 'vitest';
import { type HttpOptions, httpHandler } from '../../../src/http.ts';
import type { Mesh } from '../../../src/index.ts';

export const token = 'the-token-of-these-tests';

// biome-ignore lint/suspicious/noExplicitAny: tests reach into replies, which the document has checked
export type Json = any;

export interface Answered {
  readonly status: number;
  readonly headers: Headers;
  /** For a stream, its lines without the heartbeats. */
  readonly body: Json;
}

/** The document allows further fields in replies, as later releases add some. Today's replies must have none. */
const strictly = (_: string, part: Json) =>
  part?.type === 'object' && part.properties !== undefined ? { additionalProperties: false, ...part } : part;

const ajv = new Ajv2020({ strict: false, validateSchema: false });
let described: Promise<Json> | undefined;

async function describe(mesh: Mesh) {
  const headers = { authorization: `Bearer ${token}` };
  const response = await httpHandler(mesh, { token, admin: true })(
    new Request('http://api/v1/openapi.json', { headers }),
  );
  const document = JSON.parse(await response.text(), strictly);
  ajv.addSchema(document, 'api');
  return document;
}

function check(value: unknown, ...pointer: string[]) {
  const validate = ajv.getSchema(`api#/${pointer.map((part) => part.replaceAll('/', '~1')).join('/')}/schema`);
  expect(validate, `the document has ${pointer.join(' ')}`).toBeDefined();
  expect(validate?.(value) ? [] : validate?.errors, pointer.join(' ')).toEqual([]);
}

/** The routes that have answered with success in this test file. */
export const succeeded = new Set<string>();

export async function apiOf(mesh: Mesh, options: Partial<HttpOptions> = {}) {
  described ??= describe(mesh);
  const document = await described;
  const answer = httpHandler(mesh, { token, ...options });
  const send = (path: string, init: RequestInit = {}) =>
    answer(
      new Request(`http://api/v1/${path}`, { ...init, headers: { authorization: `Bearer ${token}`, ...init.headers } }),
    );

  /** Sends a POST. Of a stream it reads at most `most` lines. */
  async function ask(path: string, input: object = {}, headers: Record<string, string> = {}, most = Infinity) {
    const response = await send(path, { method: 'POST', body: JSON.stringify(input), headers });
    const { status } = response;
    const type = response.headers.get('content-type') ?? '';
    const post = ['paths', `/v1/${path}`, 'post'];
    let body: Json;
    if (type === 'application/x-ndjson') body = await linesOf(response, most);
    else if (status !== 204) body = await response.json();
    if (response.ok) {
      succeeded.add(path);
      check(input, ...post, 'requestBody', 'content', 'application/json');
      expect(document.paths[`/v1/${path}`].post.responses).toHaveProperty(String(status));
      const replies = status === 204 ? [] : type === 'application/json' ? [body] : body;
      for (const reply of replies) check(reply, ...post, 'responses', '200', 'content', type);
    } else check(body, 'components', 'responses', 'Problem', 'content', type);
    return { status, headers: response.headers, body } as Answered;
  }

  /** Returns the body of a request that must succeed. */
  async function ok(...asked: Parameters<typeof ask>): Promise<Json> {
    const { status, body } = await ask(...asked);
    expect(status, `${asked[0]}: ${body?.detail}`).toBeLessThan(300);
    return body;
  }
  return { answer, send, ask, ok };
}

async function linesOf(response: Response, most: number) {
  const lines: Json[] = [];
  let rest = '';
  for await (const text of response.body?.pipeThrough(new TextDecoderStream()) ?? []) {
    const parts = (rest + text).split('\n');
    rest = parts.pop() ?? '';
    lines.push(...parts.map((line) => JSON.parse(line)).filter(({ type }) => type !== 'heartbeat'));
    if (lines.length >= most) break;
  }
  return lines;
}
