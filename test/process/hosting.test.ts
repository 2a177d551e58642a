/**
 * Plays the order of events of each hosting platform in docs/operations/containers.md, with a process for each container
 * and a folder for the bucket. No platform itself is involved.
 */
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { hostingPlatformOf } from '../../src/base/hosting.ts';
import { HeadObject } from '../../src/protocols/store/archive/head.ts';
import { openArchiveStores } from '../../src/storage/objects/open.ts';
import { directory } from '../mesh/mesh-nodes.ts';
import { freePort } from '../ports.ts';
import { half } from '../simulation/seeds.ts';
import { QuorateProcess } from './quorate-process.ts';

interface Platform {
  readonly name: string;
  readonly env: NodeJS.ProcessEnv;
  /** With a volume, the old container stops first. Otherwise it stops once the new one has passed its probe. */
  readonly hasVolume: boolean;
  readonly signal: NodeJS.Signals;
  readonly stopSeconds: number;
}

const usual = { signal: 'SIGTERM', stopSeconds: 30 } as const;
const platforms: Platform[] = [
  { name: 'Fly.io', env: { FLY_APP_NAME: 'shop' }, hasVolume: true, ...usual, signal: 'SIGINT' },
  { name: 'Railway', env: { RAILWAY_SERVICE_ID: '1' }, hasVolume: true, ...usual },
  { name: 'Render', env: { RENDER: 'true' }, hasVolume: false, ...usual },
  { name: 'Cloud Run', env: { K_SERVICE: 'shop' }, hasVolume: false, ...usual, stopSeconds: 10 },
  { name: 'ECS', env: { ECS_CONTAINER_METADATA_URI_V4: 'unused' }, hasVolume: false, ...usual },
];
const [, , , cloudRun] = platforms as [Platform, Platform, Platform, Platform];
/** For a slow machine. Without a limit, a stop takes over 50 s. `test/simulation/agents/stop-within.test.ts` has exact times. */
const slackMs = 15_000;
const patience = { timeout: 120_000, interval: 200 };

async function service({ env, hasVolume, signal, stopSeconds }: Platform) {
  const root = await directory();
  const archive = { QUORATE_ARCHIVE: join(root, 'bucket'), TAKE_OVER: 'true' };
  return async function container(release: string) {
    const port = await freePort();
    const own = {
      PORT: `${port}`,
      QUORATE_RELEASE: release,
      // The folders that play the volume and the bucket are on this machine's root.
      QUORATE_THROWAWAY: 'true',
      QUORATE_STATE_DIR: join(root, hasVolume ? 'data' : release),
    };
    const program = join(import.meta.dirname, 'hosted-process.ts');
    const all = { ...env, ...own, ...(!hasVolume && archive) };
    const process = new QuorateProcess([], join(root, `run-${release}`), all, program);
    onTestFinished(() => process.destroy());
    const get = (path: string): Promise<string> =>
      fetch(`http://127.0.0.1:${port}${path}`).then(
        async (response) => (response.ok ? response.text() : `status ${response.status}`),
        () => 'unreachable',
      );
    return {
      process,
      bucket: archive.QUORATE_ARCHIVE,
      get,
      passesProbe: () => expect.poll(() => get('/livez'), patience).toBe('alive\n'),
      /** Resolves with the exit code, which is null if the platform had to kill the container. */
      async stop(): Promise<number | null> {
        process.kill(signal);
        const late = setTimeout(() => process.kill('SIGKILL'), 1_000 * stopSeconds + slackMs);
        return (await process.ended.finally(() => clearTimeout(late))).code;
      },
    };
  };
}

it('the library and the page know each platform, and its time for a stop', () => {
  const page = readFileSync(join(import.meta.dirname, '../../docs/operations/containers.md'), 'utf8');
  for (const { name, env, stopSeconds } of platforms) {
    expect(hostingPlatformOf(env)).toMatchObject({ name, stopSeconds });
    expect(page).toMatch(new RegExp(`^\\| ${name} \\|.*\\b${stopSeconds} s`, 'm'));
  }
});

it.each(half(platforms))(
  '$name: a deploy keeps the data, and finishes work that outlasts the stop',
  async (platform) => {
    const container = await service(platform);
    const old = await container('v1');
    await old.passesProbe();
    expect(await old.get('/')).toBe('1');
    const slow = old.get('/slow');
    await old.process.line((line) => line === 'writing' || undefined);

    if (platform.hasVolume) expect(await old.stop()).toBe(0);
    const next = await container('v2');
    await next.passesProbe();
    if (!platform.hasVolume) {
      // A platform restarts a container that fails its probe, and the old one would then take the mesh back.
      expect([await old.get('/livez'), await old.get('/readyz')]).toEqual(['alive\n', 'status 503']);
      expect(await old.stop()).toBe(0);
    }
    expect(await slow).not.toBe('v1');
    expect([await next.get('/'), await next.get('/slow')]).toEqual(['2', 'v2']);
    expect(await next.stop()).toBe(0);
  },
);

it('an instance that is stopped with open work fits ten seconds, and loses nothing', async () => {
  const container = await service(cloudRun);
  const old = await container('v1');
  await old.passesProbe();
  void old.get('/slow');
  await old.process.line((line) => line === 'writing' || undefined);
  expect(await old.get('/')).toBe('1');
  expect(await old.stop()).toBe(0);
  const next = await container('v2');
  await next.passesProbe();
  expect([await next.get('/'), await next.get('/slow')]).toEqual(['2', 'v2']);
});

it('the old release serves again after one that cannot start, and obeys a stop afterwards', async () => {
  const container = await service(cloudRun);
  const old = await container('v1');
  await old.passesProbe();
  expect(await old.get('/')).toBe('1');
  expect(await (await container('broken')).process.ended).toMatchObject({ code: 1 });
  await expect.poll(() => old.get('/readyz'), patience).toBe('ready\n');
  expect(await old.get('/')).toBe('2');
  expect(await old.stop()).toBe(0);
});

it('a container that still waits for the mesh obeys a stop', async () => {
  const container = await service(cloudRun);
  const old = await container('v1');
  await old.passesProbe();
  old.process.kill('SIGSTOP');
  const next = await container('v2');
  using stores = await openArchiveStores(next.bucket, undefined, { readOnly: true });
  const head = new HeadObject(stores.root, 'shop');
  await expect.poll(async () => (await head.read()).head?.isWanted, patience).toBe(true);
  expect(await next.stop()).toBe(0);
  expect((await next.process.ended).out).toBe('');
});

const asProcessOne = ['unshare', '--pid', '--fork', '--kill-child'];
const hasInit = spawnSync('env', [...asProcessOne, 'tini', '--version']).status === 0;

it.skipIf(!hasInit).each(['shared', 'python'])(
  'the %s image obeys a stop before its program has loaded',
  async (name) => {
    const image = readFileSync(join(import.meta.dirname, `../../templates/${name}/Dockerfile`), 'utf8');
    const entrypoint: string[] = JSON.parse(/^ENTRYPOINT (.*)/m.exec(image)?.[1] ?? '[]');
    const loading = [process.execPath, '--eval', 'console.log("loading"); setTimeout(() => {}, 60_000)'];
    const outer = spawn('env', [...asProcessOne, ...entrypoint, ...loading]);
    onTestFinished(() => void outer.kill('SIGKILL'));
    await once(outer.stdout, 'data');
    process.kill(Number(readFileSync(`/proc/${outer.pid}/task/${outer.pid}/children`, 'utf8')), 'SIGTERM');
    expect(await once(outer, 'exit')).toEqual([143, null]);
  },
);
