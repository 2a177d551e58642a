/** A bucket on loopback, with the traits that the documentation of other providers describes. */
import { hash } from 'node:crypto';
import { once } from 'node:events';
import { createServer, type IncomingMessage } from 'node:http';
import type { AddressInfo } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { onTestFinished, vi } from 'vitest';
import { S3Store } from '../../../src/storage/objects/s3-store.ts';
import { s3Env } from './s3-env.ts';

export interface Traits {
  /** `gcs` knows only generations as conditions. `tigris` is a region that sees no write unless it asks the leader. */
  readonly provider?: 'gcs' | 'tigris';
  /** For this long after a write, further writes of that key get 429. */
  readonly writeIntervalMs?: number;
  /** What the server does with If-Match, in place of checking it. */
  ifMatch?: 'ignored' | readonly [status: number, code: string] | undefined;
}

type Stored = { body: Buffer; etag: string; generation: number; at: Date };
type Answer = [status: number, body?: string | Buffer, headers?: Record<string, string | number>];
const error = (status: number, code: string): Answer => [status, `<Error><Code>${code}</Code></Error>`];

function listing(objects: Map<string, Stored>, prefix: string): Answer {
  const entries = [...objects]
    .filter(([key]) => key.startsWith(prefix))
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(
      ([key, { body, etag, at }]) =>
        `<Contents><Key>${key}</Key><ETag>${etag}</ETag><Size>${body.length}</Size><LastModified>${at.toISOString()}</LastModified></Contents>`,
    );
  return [200, `<ListBucketResult><IsTruncated>false</IsTruncated>${entries.join('')}</ListBucketResult>`];
}

function refusal(traits: Traits, { headers }: IncomingMessage, old: Stored | undefined): Answer | undefined {
  const { provider, writeIntervalMs, ifMatch } = traits;
  const unless = (holds: boolean): Answer | undefined => (holds ? undefined : error(412, 'PreconditionFailed'));
  const generation = headers['x-goog-if-generation-match'];
  if (old && writeIntervalMs && Date.now() - old.at.getTime() < writeIntervalMs) return error(429, 'TooManyRequests');
  if (provider === 'gcs') return unless(!generation || generation === `${old?.generation ?? 0}`);
  if (headers['if-none-match']) return unless(!old);
  if (!headers['if-match'] || ifMatch === 'ignored') return undefined;
  return ifMatch ? error(...ifMatch) : unless(headers['if-match'] === old?.etag);
}

export async function mockBucket(traits: Traits, env: Record<string, string> = {}) {
  const objects = new Map<string, Stored>();
  const requests: IncomingMessage[] = [];
  let generation = 1e15;
  const answer = (request: IncomingMessage, body: Buffer): Answer => {
    const { method, headers, url = '' } = request;
    const has = (start: string): boolean => Object.keys(headers).some((name) => name.startsWith(start));
    if (has('x-amz-') && has('x-goog-')) return error(400, 'ExcessHeaderValues');
    const isStale = traits.provider === 'tigris' && headers['x-tigris-consistent'] !== 'true';
    const seen: typeof objects = isStale ? new Map() : objects;
    const { pathname, searchParams } = new URL(url, endpoint);
    if (searchParams.has('list-type')) return listing(seen, searchParams.get('prefix') ?? '');
    const key = decodeURIComponent(pathname.slice('/bucket/'.length));
    const old = seen.get(key);
    if (method === 'GET') {
      if (!old) return error(404, 'NoSuchKey');
      const own = traits.provider === 'gcs' && { 'x-goog-generation': old.generation };
      return [200, old.body, { etag: old.etag, 'last-modified': old.at.toUTCString(), ...own }];
    }
    const refused = refusal(traits, request, old);
    if (refused) return refused;
    if (method === 'DELETE') return objects.delete(key) ? [204] : error(404, 'NoSuchKey');
    const etag = `"${hash('md5', body)}"`;
    objects.set(key, { body, etag, generation: ++generation, at: new Date() });
    return [200, '', { etag }];
  };
  const server = createServer(async (request, response) => {
    requests.push(request);
    const [status, body, headers] = answer(request, await buffer(request));
    response.writeHead(status, headers).end(body);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const endpoint = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const all = { ...s3Env(endpoint), QUORATE_S3_PROVIDER: traits.provider ?? '', ...env };
  for (const [name, value] of Object.entries(all)) vi.stubEnv(name, value);
  const stores = [new S3Store('bucket', 'My (1)/'), new S3Store('bucket', 'My (1)/')] as const;
  onTestFinished(() => {
    for (const store of stores) store.close();
    server.close().closeAllConnections();
    vi.unstubAllEnvs();
  });
  return { store: stores[0], stores, requests, endpoint };
}
