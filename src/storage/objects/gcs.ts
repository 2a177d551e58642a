/**
 * Makes the S3 client speak to Google Cloud Storage. A write there takes its condition as a *generation* in a header of
 * Google's, and a request must not mix those with Amazon's. So it needs Google's form of the V4 signature too.
 */
import { createHmac, hash } from 'node:crypto';
import { S3Client, type S3ClientConfig } from '@aws-sdk/client-s3';

interface Request {
  readonly method: string;
  readonly path: string;
  readonly query?: Record<string, unknown>;
  readonly headers: Record<string, string>;
  readonly body?: Uint8Array;
}

interface HmacKey {
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
}

/** Returns a client that gives an object's generation as `VersionId`, and takes it as `IfMatch`. */
export function gcsClient(config: S3ClientConfig): S3Client {
  const sign = async <R extends Request>(request: R, options?: { signingDate?: Date | number | string }): Promise<R> =>
    signed(request, await client.config.credentials(), new Date(options?.signingDate ?? Date.now()));
  const client: S3Client = new S3Client({ ...config, signer: { sign } });
  client.middlewareStack.add(
    (next) => async (args) => {
      const result = await next(args);
      const { headers } = result.response as Pick<Request, 'headers'>;
      Object.assign(result.output, { VersionId: headers['x-goog-generation'] });
      return result;
    },
    { step: 'build' },
  );
  return client;
}

const algorithm = 'GOOG4-HMAC-SHA256';
const sorted = <T>(fields: Record<string, T>): [string, T][] =>
  Object.entries(fields).sort(([a], [b]) => (a < b ? -1 : 1));
const escaped = (value: unknown): string =>
  encodeURIComponent(String(value)).replace(/[!'()*]/g, (mark) => `%${mark.charCodeAt(0).toString(16).toUpperCase()}`);

function signed<R extends Request>(request: R, { accessKeyId, secretAccessKey }: HmacKey, at: Date): R {
  const time = at.toISOString().replace(/[-:]|\.\d+/g, '');
  const content = hash('sha256', request.body ?? '');
  const headers: Record<string, string> = { 'x-goog-date': time, 'x-goog-content-sha256': content };
  for (const [name, value] of Object.entries(request.headers)) {
    if (/^if-(none-)?match$/i.test(name)) headers['x-goog-if-generation-match'] = value === '*' ? '0' : value;
    else if (!/^(x-)?amz/i.test(name)) headers[name.toLowerCase()] = value;
  }
  // The SDK names its operation in the query, which is no parameter of Google's.
  const query = sorted(request.query ?? {}).filter(([name]) => name !== 'x-id');
  const covered = sorted(headers).filter(([name]) => /^(host$|content-(md5|type)$|x-goog-)/.test(name));
  const names = covered.map(([name]) => name).join(';');
  const canonical = [
    request.method,
    request.path,
    query.map((pair) => pair.map(escaped).join('=')).join('&'),
    covered.map((pair) => `${pair.join(':')}\n`).join(''),
    names,
    content,
  ];
  const scope = `${time.slice(0, 8)}/auto/storage/goog4_request`;
  const text = [algorithm, time, scope, hash('sha256', canonical.join('\n'))].join('\n');
  const signature = [...scope.split('/'), text]
    .reduce((key, part) => createHmac('sha256', key).update(part).digest(), Buffer.from(`GOOG4${secretAccessKey}`))
    .toString('hex');
  headers['authorization'] =
    `${algorithm} Credential=${accessKeyId}/${scope}, SignedHeaders=${names}, Signature=${signature}`;
  return { ...request, headers, query: Object.fromEntries(query) };
}
