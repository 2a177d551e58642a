/** Runs SeaweedFS, a real S3 server, on loopback. It does not import vitest, so benchmarks can use it. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { CreateBucketCommand, DeleteObjectCommand, PutObjectCommand, S3Client } from '@aws-sdk/client-s3';
import { ignoring } from '../../../src/base/catching.ts';
import { freePort } from '../../ports.ts';
import { accessKey, s3Env, secretKey } from './s3-env.ts';

const isInstalled = (process.env['PATH'] ?? '').split(delimiter).some((path) => existsSync(join(path, 'weed')));
/** For `skipIf`. It is never true under `.ci/run`. */
export const lacksSeaweed: boolean = !isInstalled && !process.env['QUORATE_NEEDS_SEAWEED'];

export interface Seaweed {
  /** `s3://…` of an empty bucket. Add a prefix for each test. */
  readonly url: string;
  readonly bucket: string;
  readonly endpoint: string;
  /** The variables for a process that uses the server. */
  readonly env: Record<string, string>;
  readonly client: S3Client;
  /** Where the server keeps its files. */
  readonly directory: string;
  /** Ends the server, and deletes its files. */
  stop(): Promise<void>;
}

const bucket = 'archive';
const startMs = 240_000;

export async function startSeaweed(): Promise<Seaweed> {
  if (!isInstalled) throw new Error('`weed` is not on the PATH. Install seaweedfs from conda-forge, as .ci/run does.');
  for (let tries = 1; ; tries++) {
    try {
      return await start();
    } catch (error) {
      // It cannot choose its own ports, and another process may take one first.
      if (tries === 5 || !String(error).includes('address already in use')) throw error;
    }
  }
}

async function start(): Promise<Seaweed> {
  const names = ['s3', 'master', 'volume', 'filer'].flatMap((name) => [`${name}.port`, `${name}.port.grpc`]);
  const ports = await Promise.all(names.map(freePort));
  const directory = await mkdtemp(join(tmpdir(), 'quorate-weed-'));
  const identity = { name: 'test', credentials: [{ accessKey, secretKey }], actions: ['Admin'] };
  await writeFile(join(directory, 's3.json'), JSON.stringify({ identities: [identity] }));
  const flags = [
    ...names.map((name, i) => `${name}=${ports[i]}`),
    ...['ip', 'ip.bind', 's3.ip.bind'].map((name) => `${name}=127.0.0.1`),
    ...['s3', 'filer'].map((name) => `${name}.localSocket=${join(directory, `${name}.sock`)}`),
    ...[`dir=${directory}`, 's3', 's3.config=s3.json', 's3.port.iceberg=0', 'master.telemetry=false'],
    // Volumes take room only as they fill. Without peers, the master waits for no election.
    ...['master.volumeSizeLimitMB=4096', 'volume.max=64', 'volume.minFreeSpace=100MiB', 'master.peers=none'],
  ];
  const env = { PATH: process.env['PATH'], HOME: directory, TMPDIR: directory };
  const child = spawn('weed', ['-logtostderr', 'server', ...flags.map((flag) => `-${flag}`)], {
    cwd: directory,
    env,
    stdio: ['ignore', 'ignore', 'pipe'],
  });
  let log = '';
  child.stderr.on('data', (text) => {
    log = (log + text).slice(-200_000);
  });
  const closed = once(child, 'close');
  const kill = (): boolean => child.kill('SIGKILL');
  process.once('exit', kill);
  const endpoint = `http://127.0.0.1:${ports[0]}`;
  const credentials = { accessKeyId: accessKey, secretAccessKey: secretKey };
  const settings = { region: 'us-east-1', forcePathStyle: true, maxAttempts: 1, defaultsMode: 'legacy' } as const;
  const client = new S3Client({ endpoint, credentials, ...settings });
  const stop = async (): Promise<void> => {
    process.off('exit', kill);
    client.destroy();
    kill();
    await closed;
    // It has no option for the place of these sockets.
    for (const [i, name] of names.entries())
      await rm(`/tmp/seaweedfs-${name.split('.')[0]}-grpc-${ports[i]}.sock`, { force: true });
    await rm(directory, { recursive: true, force: true });
  };
  for (const end = performance.now() + startMs; ; await pause(100)) {
    try {
      await writeOnce(client);
      // Once it has a volume, the master holds writes back until it is 15 seconds old.
      await writeOnce(client);
      return { url: `s3://${bucket}`, bucket, endpoint, env: s3Env(endpoint), client, directory, stop };
    } catch (cause) {
      if (child.exitCode === null && child.signalCode === null && performance.now() < end) continue;
      await stop();
      throw new Error(`SeaweedFS did not start:\n${log}`, { cause });
    }
  }
}

/** The port opens before the server has volumes, so only a write shows that it is ready. */
async function writeOnce(client: S3Client): Promise<void> {
  const options = { abortSignal: AbortSignal.timeout(30_000) };
  const exists = (error: unknown): boolean => String(error).startsWith('BucketAlready');
  await client.send(new CreateBucketCommand({ Bucket: bucket }), options).catch(ignoring(exists));
  await client.send(new PutObjectCommand({ Bucket: bucket, Key: 'ready', Body: new Uint8Array(300_000) }), options);
  await client.send(new DeleteObjectCommand({ Bucket: bucket, Key: 'ready' }), options);
}
