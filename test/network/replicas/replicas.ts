/** Three replicas of a project of `quorate init`, each on a host of its own, and a fourth host for their users. */
import { execFile, spawn } from 'node:child_process';
import { chmodSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, onTestFinished } from 'vitest';
import { cli } from '../../programs.ts';
import { Hosts } from '../hosts.ts';
import { buildImage, type Container, type Image, runContainer } from './image.ts';

const run = promisify(execFile);
const secrets = { QUORATE_NETWORK_KEY: 'ab'.repeat(32), QUORATE_DASHBOARD_TOKEN: 'cd'.repeat(16) };

/** What a deployment file says of its replicas. */
export interface Deployment {
  /** The names under which they reach each other. */
  readonly names: readonly string[];
  readonly env: Readonly<Record<string, string>>;
  /** The port and path of the check for readiness. */
  readonly readiness: string;
  readonly graceMs: number;
}

export async function replicasOf(template: string, readDeployment: (read: (file: string) => string) => Deployment) {
  const home = mkdtempSync(join(tmpdir(), 'quorate-replicas-'));
  chmodSync(home, 0o755);
  const hosts = await Hosts.create(4);
  onTestFinished(async () => {
    await hosts.stop();
    rmSync(home, { recursive: true, maxRetries: 5 });
  });
  const project = join(home, 'shop');
  await run(process.execPath, [cli, 'init', project, '--template', template]);
  const { names, env, readiness, graceMs } = readDeployment((file) => readFileSync(join(project, file), 'utf8'));
  const hostsFile = join(home, 'hosts');
  const lines = names.map((name, at) => `${hosts.address(at)} ${name} ${name.split('.')[0]}\n`);
  writeFileSync(hostsFile, `127.0.0.1 localhost\n${lines.join('')}`);
  const [enter = '', ...visitor] = hosts.command(3);
  const containers: Container[] = [];

  /** Resolves with the status and the body. The status is 0 if nothing answers. */
  async function curl(at: number, portAndPath: string, ...flags: string[]): Promise<[number, string]> {
    const url = `http://${hosts.address(at)}:${portAndPath}`;
    const words = [...visitor, 'curl', '-s', '--noproxy', '*', '-m', '120', '-w', '%{http_code}', ...flags, url];
    const { stdout } = await run(enter, words).catch((failed: { stdout: string }) => failed);
    return [Number(stdout.slice(-3)), stdout.slice(0, -3)];
  }

  async function start(at: number, image: Image): Promise<void> {
    const container = await runContainer(image, {
      onHost: hosts.command(at),
      hostname: names[at]!.split('.')[0]!,
      hosts: hostsFile,
      volume: join(home, `volume-${at}`),
      env: { ...env, ...secrets, STAND_IN_LOGIN: 'true' },
    });
    containers[at] = container;
    const isOver = async () => container.exitCode !== null || (await curl(at, readiness))[0] === 200;
    await expect.poll(isOver, { interval: 500 }).toBe(true);
    expect(container.exitCode, container.log()).toBeNull();
  }

  async function stop(at: number): Promise<void> {
    const container = containers[at]!;
    expect(await container.stop(graceMs), container.log()).toBe(0);
    expect(container.log()).not.toContain(secrets.QUORATE_DASHBOARD_TOKEN);
  }

  /** Checks that each replica is a validator without root, and shows this release to the one token. */
  async function expectRelease(release: string): Promise<void> {
    const validators = () => containers[0]!.exec('quorate', 'validators');
    await expect.poll(validators, { interval: 1_000 }).toContain('3 of 3 validators answer');
    const token = ['-H', `authorization: Bearer ${secrets.QUORATE_DASHBOARD_TOKEN}`];
    for (const [at, { pid }] of containers.entries()) {
      expect(readFileSync(`/proc/${pid}/status`, 'utf8')).toMatch(/^Uid:\t1000\t1000/m);
      const ask = (...flags: string[]) => curl(at, '9464/ask', '-d', '{"operation":"members"}', ...flags);
      await expect.poll(async () => (await ask(...token))[1].split(`"release":"${release}"`).length - 1).toBe(3);
      expect((await ask())[0]).toBe(401);
      expect((await curl(at, '9464/metrics'))[1]).toMatch(/^quorate_ready\{/m);
    }
  }

  return {
    home,
    project,
    hosts,
    containers,
    curl,
    start,
    stop,
    expectRelease,
    build: (release: string) => buildImage(project, join(home, release), { RELEASE: release }),
    /** Runs a program on the fourth host. `hosts.stop` ends it. */
    visit: (...words: string[]) => spawn(enter, [...visitor, ...words], { stdio: ['pipe', 'pipe', 'inherit'] }),
  };
}
