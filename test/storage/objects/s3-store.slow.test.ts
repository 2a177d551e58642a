import { execFile } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { promisify } from 'node:util';
import { CreateBucketCommand, PutBucketVersioningCommand } from '@aws-sdk/client-s3';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import type { ObjectStore } from '../../../src/storage/objects/object-store.ts';
import { openArchiveStores } from '../../../src/storage/objects/open.ts';
import { keysIn, plain, storeContract } from './contract.ts';
import { lacksSeaweed, type Seaweed, startSeaweed } from './seaweed.ts';

async function open(url: string): Promise<ObjectStore> {
  const { root } = await openArchiveStores(url, undefined);
  onTestFinished(() => root.close());
  return root;
}

describe.skipIf(lacksSeaweed)('SeaweedFS', () => {
  let server: Seaweed;
  beforeAll(async () => {
    server = await startSeaweed();
    await server.client.send(new CreateBucketCommand({ Bucket: 'versioned' }));
    await server.client.send(
      new PutBucketVersioningCommand({ Bucket: 'versioned', VersioningConfiguration: { Status: 'Enabled' } }),
    );
  });
  afterAll(() => server?.stop());
  beforeEach(() => {
    for (const [name, value] of Object.entries(server.env)) vi.stubEnv(name, value);
  });
  afterEach(() => void vi.unstubAllEnvs());

  describe.each(['archive', 'versioned'])('the bucket "%s"', (bucket) => {
    storeContract(async () => {
      const url = `s3://${bucket}/My mesh+1/${randomUUID()}`;
      return [await open(url), await open(`${url}/`)];
    });
  });

  test('a listing goes on after its first page', async () => {
    const store = await open(`${server.url}/pages`);
    const keys = Array.from({ length: 1_030 }, (_, i) => `log/${i % 3}/${i}`).sort();
    const left = keys.values();
    const write = async (): Promise<void> => {
      for (const key of left) await store.put(key, plain(''));
    };
    await Promise.all(Array.from({ length: 32 }, write));
    expect(await keysIn(store, 'log/')).toEqual(keys);
  });

  test.each([
    ['no-bucket', 's3://absent', {}],
    ['denied', 's3://archive', { AWS_SECRET_ACCESS_KEY: 'another' }],
  ])('"%s" does not look like an empty store', async (reason, url, env) => {
    for (const [name, value] of Object.entries<string>(env)) vi.stubEnv(name, value);
    const store = await open(url);
    for (const call of [() => store.get('a'), () => store.stat('a'), () => keysIn(store, '')])
      await expect(call()).rejects.toMatchObject({ code: 'ARCHIVE_UNAVAILABLE', data: { reason } });
  });

  test('idle connections do not keep a process alive', async () => {
    const program = `
      import { openArchiveStores } from '${new URL('../../../src/storage/objects/open.ts', import.meta.url)}';
      const { root } = await openArchiveStores('${server.url}/idle', undefined);
      await root.create('a', Uint8Array.of(1, 2));
      await root.stat('a');
      setImmediate(() => console.log(process.getActiveResourcesInfo().filter((kind) => /TCP|Timeout/.test(kind))));`;
    const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '--eval', program]);
    expect(stdout).toBe('[]\n');
  });
});
