/** What a real server does not do on demand. */
import { hash } from 'node:crypto';
import { once } from 'node:events';
import { createServer, type IncomingMessage, type RequestListener } from 'node:http';
import type { AddressInfo } from 'node:net';
import { inspect } from 'node:util';
import { expect, onTestFinished, test, vi } from 'vitest';
import { S3Store } from '../../../src/storage/objects/s3-store.ts';
import { keysIn, plain } from './contract.ts';
import { accessKey, s3Env } from './s3-env.ts';

const object = { key: 'a', bytes: 2, modifiedAt: 0, version: '"v"' };
const headers = { etag: '"v"', 'last-modified': new Date(0).toUTCString() };
const ok: RequestListener = ({ method }, response) =>
  response.writeHead(200, headers).end(method === 'GET' ? 'Qa' : '');
const answer =
  (status: number, body: string, more = {}): RequestListener =>
  (_, response) =>
    response.writeHead(status, more).end(body);
const error = (status: number, code: string, more = {}): RequestListener =>
  answer(status, `<Error><Code>${code}</Code><Message>${accessKey}</Message></Error>`, more);
const unmet = error(412, 'PreconditionFailed');
const half =
  (isCut: boolean): RequestListener =>
  (_, response) =>
    response.writeHead(200, { ...headers, 'content-length': 2 }).write('Q', () => isCut && response.destroy());
const failure = (reason: string) => ({ code: 'ARCHIVE_UNAVAILABLE', data: { reason } });

/** The last answer is repeated. The trial of If-Match runs beside the other requests, and is always refused. */
async function serve(answers: readonly RequestListener[], silenceMs = 200_000) {
  const requests: IncomingMessage[] = [];
  const server = createServer((request, response) => {
    const respond = request.url?.includes('.probe-match')
      ? error(501, 'NotImplemented')
      : (answers[requests.push(request) - 1] ?? answers.at(-1));
    request.resume().on('end', () => respond?.(request, response));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  // With an IP address, the SDK would put the bucket in the path by itself.
  const env = s3Env(`http://localhost:${(server.address() as AddressInfo).port}`);
  for (const [name, value] of Object.entries(env)) vi.stubEnv(name, value);
  const store = new S3Store('bucket', 'p/', silenceMs);
  onTestFinished(() => {
    store.close();
    server.close().closeAllConnections();
    vi.unstubAllEnvs();
  });
  return { store, requests, paths: () => requests.map(({ url }) => url?.split('?')[0]) };
}

test('create goes on after 409 and 503, with its condition and a checksum', async () => {
  const { store, requests } = await serve([
    unmet,
    error(409, 'ConditionalRequestConflict'),
    error(503, 'SlowDown'),
    ok,
  ]);
  expect(await store.create('a', plain('a'))).toBe(true);
  expect(requests[3]?.headers).toMatchObject({ 'if-none-match': '*', 'content-md5': hash('md5', 'Qa', 'base64') });
});

test('a lasting conflict does not mean that the object exists', async () => {
  const { store } = await serve([unmet, error(409, 'ConditionalRequestConflict')]);
  await expect(store.create('a', plain('a'))).rejects.toMatchObject(failure('busy'));
});

test.each([
  ['ignores', ok],
  ['refuses', error(501, 'NotImplemented')],
])('a server that %s conditions gets no conditional write', async (_, respond) => {
  const { store, paths } = await serve([respond]);
  await expect(store.create('a', plain('a'))).rejects.toThrow('refuses If-None-Match');
  await expect(store.replace(object, plain('a'))).rejects.toThrow('refuses If-Match');
  expect(new Set(paths())).toEqual(new Set(['/bucket/p/.probe']));
});

test('delete compares the version itself, and does without a condition that is refused', async () => {
  const { store, requests } = await serve([ok, ok, error(501, 'NotImplemented'), ok]);
  for (const version of ['"other"', '"v"', '"v"']) await store.delete({ ...object, version });
  const deletes = requests.filter(({ method }) => method === 'DELETE');
  expect(deletes.map((request) => request.headers['if-match'])).toEqual(['"v"', undefined, undefined]);
});

test('a wrong clock is corrected', async () => {
  const date = new Date(Date.UTC(2001, 5)).toUTCString();
  const { store, requests } = await serve([error(403, 'RequestTimeTooSkewed', { date }), ok]);
  expect(await store.stat('a')).toEqual(object);
  expect(requests[1]?.headers['x-amz-date']).toMatch(/^2001/);
});

test.each([
  ['no-bucket', error(404, 'NoSuchBucket')],
  ['denied', error(403, 'AccessDenied')],
  ['denied', error(400, 'ExpiredToken')],
  ['full', error(403, 'QuotaExceeded')],
  ['refused', answer(404, '')],
  ['refused', answer(404, 'no route')],
  ['unsupported', answer(200, '<html><p>Welcome</p></html>')],
])('"%s" (%#) is neither success nor absence, and its error has no secret', async (reason, respond) => {
  const { store } = await serve([respond]);
  const calls = [store.get('a'), store.stat('a'), store.put('a', plain('')), store.delete(object), keysIn(store, '')];
  for (const result of await Promise.allSettled(calls)) {
    expect(result).toMatchObject({ reason: failure(reason) });
    expect(inspect(result, { depth: 9 })).not.toContain(accessKey);
  }
});

test('a body that breaks off is read again', async () => {
  const { store } = await serve([half(true), ok]);
  expect(await store.get('a')).toEqual(plain('a'));
});

test.each([
  ['before', () => {}],
  ['within', half(false)],
])('silence %s the answer ends the call', async (_, respond) => {
  const { store } = await serve([respond], 40);
  await Promise.all(
    [store.get('a'), keysIn(store, '')].map((call) => expect(call).rejects.toMatchObject(failure('unreachable'))),
  );
});

test('a signal ends a call and its connection', async () => {
  const arrived = Promise.withResolvers<IncomingMessage>();
  const { store } = await serve([arrived.resolve]);
  const controller = new AbortController();
  const reading = store.get('a', controller.signal);
  const closed = once((await arrived.promise).socket, 'close');
  controller.abort();
  await expect(reading).rejects.toBe(controller.signal.reason);
  await closed;
});

test('a listing goes on after an empty page, and fails if it cannot go on', async () => {
  const page = (isCut: boolean, rest: string): RequestListener =>
    answer(200, `<ListBucketResult><IsTruncated>${isCut}</IsTruncated>${rest}</ListBucketResult>`);
  const entries = ['p/', 'p/.probe', 'p/a'].map(
    (key) => `<Contents><Key>${key}</Key><ETag>v</ETag><LastModified>2020-01-01T00:00:00Z</LastModified></Contents>`,
  );
  const next = '<NextContinuationToken>t</NextContinuationToken>';
  const { store } = await serve([page(true, next), page(false, entries.join('')), page(true, '')]);
  expect(await keysIn(store, '')).toEqual(['a']);
  await expect(keysIn(store, '')).rejects.toMatchObject(failure('unsupported'));
});

test('nothing is sent for an object above the limit', async () => {
  const { store, requests } = await serve([ok]);
  await expect(store.put('a', { length: 6e9 } as Uint8Array)).rejects.toThrow('at most 5 GB');
  expect(requests).toEqual([]);
});
