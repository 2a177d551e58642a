/** Objects in a bucket. The SDK finds the credentials, corrects for a wrong clock, and retries after 5xx and 429. */
import { getFips, hash, randomInt } from 'node:crypto';
import { Agent } from 'node:http';
import { setTimeout as pause } from 'node:timers/promises';
import {
  type _Object,
  DeleteObjectCommand,
  GetObjectCommand,
  ListObjectsV2Command,
  PutObjectCommand,
  S3Client,
} from '@aws-sdk/client-s3';
import { ignoring, isOneOf } from '../../base/catching.ts';
import { messageOf, QuorateError } from '../../base/errors.ts';
import { bounded } from './bounded.ts';
import type { ObjectInfo, ObjectStore } from './object-store.ts';
import { isConditionFalse, isMissing, isUnsupported, silent, statusOf, whyOf } from './s3-errors.ts';
import { checkKey, isName, unavailable } from './unavailable.ts';

const largestPut = 5e9;
/** Enough for the largest object at 10 Mbit/s, and less than the grace of `PartStore`. */
const longestCallMs = 480_000;
const attempts = 4;
/** An object that stays, on which conditions are tried. Listings leave it out. */
const probeKey = '.probe';
const falseConditions = { 'If-None-Match': { IfNoneMatch: '*' }, 'If-Match': { IfMatch: `"${'0'.repeat(32)}"` } };
type Header = keyof typeof falseConditions;
type Condition = { readonly IfNoneMatch?: string; readonly IfMatch?: string };

export class S3Store implements ObjectStore {
  readonly location: string;
  readonly #bucket: string;
  readonly #prefix: string;
  readonly #client: S3Client;
  readonly #honoured = new Set<Header>();
  #deletesByVersion = true;

  /** `prefix` ends with `/`, or is empty. A connection is given up when it has been silent for `silenceMs`. */
  constructor(bucket: string, prefix: string, silenceMs = 15_000) {
    if (bucket.endsWith('--x-s3')) {
      const message = `The archive cannot be in ${bucket}: a directory bucket lists objects in no order. Use a general purpose bucket.`;
      throw new QuorateError('INVALID_ARGUMENT', message);
    }
    this.location = `s3://${bucket}/${prefix}`.slice(0, -1);
    this.#bucket = bucket;
    this.#prefix = prefix;
    this.#client = clientOf(silenceMs);
  }

  get(key: string, signal?: AbortSignal): Promise<Uint8Array | undefined> {
    return this.#call('read', key, signal, async (ended) => (await this.#get(key, undefined, ended))?.content);
  }

  /** It reads one byte, because the answer to HEAD is the same for a missing key and a missing bucket. */
  stat(key: string, signal?: AbortSignal): Promise<ObjectInfo | undefined> {
    return this.#call('read', key, signal, async (ended) => {
      const found = await this.#get(key, 'bytes=0-0', ended).catch((error: unknown) => {
        if (statusOf(error) !== 416) throw error;
        return this.#get(key, undefined, ended); // It is empty.
      });
      return found && this.#info(key, found);
    });
  }

  async put(key: string, bytes: Uint8Array, signal?: AbortSignal): Promise<void> {
    await this.#call('write', key, signal, (ended) => this.#put(key, bytes, {}, ended));
  }

  create(key: string, bytes: Uint8Array, signal?: AbortSignal): Promise<boolean> {
    return this.#call('write', key, signal, async (ended) => {
      await this.#require('If-None-Match', key, ended);
      return this.#put(key, bytes, { IfNoneMatch: '*' }, ended);
    });
  }

  replace({ key, version }: ObjectInfo, bytes: Uint8Array, signal?: AbortSignal): Promise<boolean> {
    return this.#call('write', key, signal, async (ended) => {
      await this.#require('If-Match', key, ended);
      return this.#put(key, bytes, { IfMatch: version }, ended);
    });
  }

  async delete({ key, version }: ObjectInfo, signal?: AbortSignal): Promise<void> {
    // Many servers ignore If-Match here, or refuse it.
    if ((await this.stat(key, signal))?.version !== version) return;
    await this.#call('delete', key, signal, async (abortSignal) => {
      const send = (condition: Condition): Promise<unknown> =>
        this.#client
          .send(new DeleteObjectCommand({ ...this.#address(key), ...condition }), { abortSignal })
          .catch(ignoring(isConditionFalse, isMissing));
      if (this.#deletesByVersion && (await send({ IfMatch: version }).then(() => true, ignoring(isUnsupported))))
        return;
      await send({});
      this.#deletesByVersion = false;
    });
  }

  async *list(folder: string, signal?: AbortSignal): AsyncIterable<ObjectInfo> {
    for (let token: string | undefined; ; ) {
      const request = { Bucket: this.#bucket, Prefix: this.#prefix + folder, ContinuationToken: token };
      const page = await this.#call('list', folder, signal, (abortSignal) =>
        this.#client.send(new ListObjectsV2Command(request), { abortSignal }),
      );
      for (const object of page.Contents ?? []) {
        const key = object.Key?.slice(this.#prefix.length);
        if (key?.split('/').every(isName)) yield this.#info(key, object);
      }
      // A short or empty page need not be the last.
      if (page.IsTruncated === false) return;
      if (!page.NextContinuationToken || page.NextContinuationToken === token) throw this.#notS3('list', folder);
      token = page.NextContinuationToken;
    }
  }

  close(): void {
    this.#client.destroy();
  }

  #address(key: string): { Bucket: string; Key: string } {
    return { Bucket: this.#bucket, Key: this.#prefix + key };
  }

  #info(key: string, { ETag, LastModified, Size = 0 }: _Object): ObjectInfo {
    if (ETag === undefined || LastModified === undefined) throw this.#notS3('read', key);
    // Some servers leave the quotes out in listings.
    return { key, bytes: Size, modifiedAt: LastModified.getTime(), version: `"${ETag.replace(/^W\/|"/g, '')}"` };
  }

  #notS3(verb: string, key: string): Error {
    const text = 'the answer is not that of an S3 server. Check AWS_ENDPOINT_URL';
    return unavailable(verb, this.location, key, { reason: 'unsupported', text });
  }

  async #get(
    key: string,
    range: string | undefined,
    abortSignal: AbortSignal,
  ): Promise<(_Object & { content: Uint8Array }) | undefined> {
    const command = new GetObjectCommand({ ...this.#address(key), Range: range });
    const answer = await this.#client.send(command, { abortSignal }).catch(ignoring(isMissing));
    if (answer === undefined) return undefined;
    const pieces: Uint8Array[] = [];
    for await (const piece of answer.Body as AsyncIterable<Uint8Array>) pieces.push(piece);
    const { buffer, byteOffset, length } = Buffer.concat(pieces);
    const { ETag, LastModified, ContentRange } = answer;
    if (ETag === undefined) throw this.#notS3('read', key);
    const content = new Uint8Array(buffer, byteOffset, length);
    return { ETag, LastModified, Size: Number(ContentRange?.split('/')[1] ?? length), content };
  }

  /** Returns false if the condition does not hold. */
  async #put(key: string, bytes: Uint8Array, condition: Condition, abortSignal: AbortSignal): Promise<boolean> {
    if (bytes.length > largestPut) {
      const text = 'S3 takes at most 5 GB in one request. Use a folder as the archive';
      throw unavailable('write', this.location, key, { reason: 'refused', text });
    }
    // All servers check MD5. Where it is forbidden, the SHA-256 in the signature remains.
    const checksum = getFips() ? {} : { ContentMD5: hash('md5', bytes, 'base64') };
    const command = new PutObjectCommand({ ...this.#address(key), Body: bytes, ...checksum, ...condition });
    const isFalse = (error: unknown): boolean =>
      condition.IfMatch
        ? isOneOf(error, isConditionFalse, isMissing)
        : !!condition.IfNoneMatch && isConditionFalse(error);
    const answer = await this.#client.send(command, { abortSignal }).catch(ignoring(isFalse));
    if (answer !== undefined && answer.ETag === undefined) throw this.#notS3('write', key);
    return answer !== undefined;
  }

  /** Throws unless the server refuses a write whose condition is false. The first try may only create the probe. */
  async #require(header: Header, key: string, signal: AbortSignal): Promise<void> {
    for (let tries = 0; tries < 2 && !this.#honoured.has(header); tries++) {
      const writing = this.#put(probeKey, Uint8Array.of(10), falseConditions[header], signal);
      if ((await writing.catch(ignoring(isUnsupported))) === false) this.#honoured.add(header);
    }
    if (this.#honoured.has(header)) return;
    const text = `the server ignores or refuses ${header}, so validators could overwrite each other. Upgrade it, or use one that supports conditional writes`;
    throw unavailable('write', this.location, key, { reason: 'unsupported', text });
  }

  async #call<T>(
    verb: string,
    key: string,
    signal: AbortSignal | undefined,
    work: (ended: AbortSignal) => Promise<T>,
  ): Promise<T> {
    checkKey(verb, this.location, key);
    const late = (): Error => unavailable(verb, this.location, key, silent);
    return bounded(longestCallMs, signal, late, async (ended) => {
      for (let attempt = 1; ; attempt++) {
        try {
          return await work(ended);
        } catch (error) {
          if (isOneOf(error, 'ARCHIVE_UNAVAILABLE')) throw error;
          if (attempt === attempts || !isLeftToUs(error)) throw unavailable(verb, this.location, key, whyOf(error));
        }
        await pause(randomInt(25 << attempt), undefined, { signal: ended });
      }
    });
  }
}

/** The SDK retries neither a conflict of conditional requests, nor a body that breaks off after it has returned. */
const isLeftToUs = (error: unknown): boolean =>
  statusOf(error) === 409 ||
  (error instanceof Error && !('$metadata' in error) && whyOf(error).reason === 'unreachable');

function clientOf(silenceMs: number): S3Client {
  const { env } = process;
  const named = env['AWS_REGION'] || env['AWS_DEFAULT_REGION'];
  const isUnset = (error: unknown): boolean => messageOf(error).includes('Region is missing');
  let region: Promise<string | undefined> | undefined;
  // Idle sockets of an agent do not keep the process alive.
  const pool = { keepAlive: true, maxSockets: 128 };
  return new S3Client({
    async region() {
      if (named) return named;
      region ??= new S3Client().config.region().catch(ignoring(isUnset));
      return (await region) ?? 'us-east-1';
    },
    followRegionRedirects: true,
    // Other servers seldom have a host name for each bucket.
    forcePathStyle: Boolean(env['AWS_ENDPOINT_URL_S3'] || env['AWS_ENDPOINT_URL']),
    // Some refuse the newer checksums. The archive checks what it reads by its own hashes.
    requestChecksumCalculation: 'WHEN_REQUIRED',
    responseChecksumValidation: 'WHEN_REQUIRED',
    requestHandler: {
      connectionTimeout: silenceMs,
      socketTimeout: silenceMs,
      httpAgent: new Agent(pool),
      httpsAgent: pool,
    },
  });
}
