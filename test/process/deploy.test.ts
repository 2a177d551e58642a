/** The files of `deploy` start nodes that meet, say that they are ready, and keep their identity: here without systemd, containers or Kubernetes around them. */
import { execFile, spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { parse, parseAllDocuments } from 'yaml';
import { freePort } from '../ports.ts';
import { QuorateProcess, quorate } from './quorate-process.ts';

const root = join(import.meta.dirname, '../..');
const read = (file: string): string => readFileSync(join(root, file), 'utf8');
const networkKey = 'ab'.repeat(32);

let folder: string;
let processes: QuorateProcess[];
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'quorate-deploy-'));
  processes = [];
});
afterEach(async () => {
  await Promise.all(processes.map((one) => one.destroy()));
  rmSync(folder, { recursive: true, force: true });
});

/** Ports of this machine that stand for those of the hosts in the files: `node-1:4700`. */
class Ports {
  readonly #taken = new Map<string, Promise<number>>();

  of(place: string): Promise<number> {
    const port = this.#taken.get(place) ?? freePort();
    this.#taken.set(place, port);
    return port;
  }

  /** What a host is told, as its process here has to be told it. */
  async translate(text: string, host: string): Promise<string> {
    let translated = text;
    for (const [place, name = '', mark, port] of text.matchAll(/(?<![\w.])([\w.-]+)(:|\/tcp\/)(\d+)(?!\w)/g)) {
      const own = name === '0.0.0.0' || name === '127.0.0.1';
      translated = translated.replace(place, `127.0.0.1${mark}${await this.of(`${own ? host : name}:${port}`)}`);
    }
    return translated;
  }
}

const secret = { QUORATE_DASHBOARD_TOKEN: 'cd'.repeat(16) };
const asOperator = { headers: { authorization: `Bearer ${secret.QUORATE_DASHBOARD_TOKEN}` } };

interface Host {
  readonly name: string;
  /** After `quorate`. */
  readonly args: readonly string[];
  readonly env?: NodeJS.ProcessEnv;
}

async function start(ports: Ports, { name, args, env }: Host): Promise<QuorateProcess> {
  const told = await Promise.all(args.map((arg) => ports.translate(arg, name)));
  const own = { QUORATE_STATE_DIR: join(folder, name, 'data'), QUORATE_NETWORK_KEY: networkKey, ...secret, ...env };
  const started = new QuorateProcess([...told, '--json'], join(folder, name, 'run'), own);
  processes.push(started);
  return started;
}

async function stop(node: QuorateProcess): Promise<void> {
  node.kill('SIGTERM');
  expect(await node.ended).toMatchObject({ code: 0, err: '' });
}

const idOf = async (node: QuorateProcess): Promise<unknown> => (await node.json({ event: 'ready' }))['node'];

/** Resolves when the node says there that it is well. */
async function isWell(ports: Ports, place: string, path: string): Promise<void> {
  const address = `http://127.0.0.1:${await ports.of(place)}${path}`;
  await expect.poll(async () => (await fetch(address)).status, { timeout: 60_000 }).toBe(200);
}

interface Service {
  readonly hostname: string;
  readonly entrypoint: string;
  readonly command: string;
  readonly volumes: readonly string[];
  readonly healthcheck: { readonly test: readonly [string, string, ...string[]] };
}

test('Compose starts three nodes that are one mesh, and those that it starts again are the same', {
  tags: ['large'],
}, async () => {
  const services: Record<string, Service> = parse(read('deploy/compose.yaml'), { merge: true }).services;
  const all = Object.values(services);
  expect(new Set(all.map(({ volumes }) => volumes[0])).size).toBe(3);
  const ports = new Ports();
  const startAll = (): Promise<QuorateProcess[]> =>
    Promise.all(
      all.map(({ hostname, entrypoint, command }) => {
        const [program, ...args] = `${entrypoint} ${command}`.split(' ');
        expect(program).toBe('quorate');
        return start(ports, { name: hostname, args });
      }),
    );
  const nodes = await startAll();
  const ids = await Promise.all(nodes.map(idOf));
  expect(new Set(ids).size).toBe(3);
  for (const { hostname, healthcheck } of all) {
    const [, program, ...args] = await Promise.all(healthcheck.test.map((word) => ports.translate(word, hostname)));
    expect(program).toBe('node');
    // While a mesh forms, a node can be ready and then unready again, so one answer says nothing of the next.
    const check = () => promisify(execFile)(process.execPath, args);
    await expect.poll(check, { timeout: 60_000, interval: 500 }).toMatchObject({ stderr: '' });
  }
  const seen = async (): Promise<unknown[]> => {
    const { out } = await quorate(join(folder, 'node-3', 'run'), 'members', '--json');
    return out
      .trim()
      .split('\n')
      .map((line) => JSON.parse(line).id);
  };
  await expect.poll(seen, { timeout: 60_000 }).toEqual(expect.arrayContaining(ids));
  await Promise.all(nodes.map(stop));
  expect(await Promise.all((await startAll()).map(idOf))).toEqual(ids);
});

test('Kubernetes starts nodes that answer their probes, and are ready once a majority runs', async () => {
  const objects = parseAllDocuments(read('deploy/kubernetes.yaml')).map((document) => document.toJS());
  const { spec } = objects.find(({ kind }) => kind === 'StatefulSet');
  const [{ args, startupProbe, livenessProbe, readinessProbe, ports: open }] = spec.template.spec.containers;
  const ports = new Ports();
  const startPod = (pod: string): Promise<QuorateProcess> =>
    start(ports, { name: `${pod}.quorate`, args: args.map((arg: string) => arg.replace('$(POD)', pod)) });
  const first = await startPod('quorate-0');
  expect(await first.json({ event: 'ready' })).toMatchObject({ name: 'quorate-0' });
  const alone = await fetch(`http://127.0.0.1:${await ports.of('quorate-0.quorate:9464')}/readyz?verbose`, asOperator);
  expect([alone.status, await alone.text()]).toEqual([503, expect.stringContaining('when 2 of its 3 hosts')]);
  const second = await startPod('quorate-1');
  for (const { httpGet } of [startupProbe, livenessProbe, readinessProbe]) {
    const { containerPort } = open.find((port: { readonly name: string }) => port.name === httpGet.port);
    await isWell(ports, `quorate-0.quorate:${containerPort}`, httpGet.path);
  }
  await Promise.all([first, second].map(stop));
});

test('Kubernetes leaves the mode of the key alone when it mounts a volume again', () => {
  const objects = parseAllDocuments(read('deploy/kubernetes.yaml')).map((document) => document.toJS());
  const { spec } = objects.find(({ kind }) => kind === 'StatefulSet');
  expect(spec.template.spec.securityContext.fsGroupChangePolicy).toBe('OnRootMismatch');
});

test('a node is not ready while its agents load, and can be stopped meanwhile', async () => {
  const file = join(folder, 'slow.mjs');
  writeFileSync(file, `export default () => new Promise(() => console.log('{"event":"loading"}'));`);
  const ports = new Ports();
  const node = await start(ports, { name: 'slow', args: ['up', '--health', '0.0.0.0:9464', '--load', file] });
  await node.json({ event: 'loading' });
  await isWell(ports, 'slow:9464', '/livez');
  const answer = await fetch(`http://127.0.0.1:${await ports.of('slow:9464')}/readyz?verbose`, asOperator);
  expect([answer.status, await answer.text()]).toEqual([503, expect.stringContaining('--load')]);
  await stop(node);
});

/** Stands for a Python server. It connects on SIGUSR2, and on SIGTERM says whether its node still serves. */
const application = `
  import { readdirSync } from 'node:fs';
  import { connect } from 'node:net';
  const say = (event, more) => console.log(JSON.stringify({ event, ...more }));
  const place = process.env.QUORATE_RUNTIME_DIR;
  const dial = () => connect(place + '/' + readdirSync(place).find((name) => name.endsWith('.sock')));
  process.on('SIGUSR2', () => dial().resume().write('GET /v1/ws'));
  process.once('SIGTERM', () => dial().once('data', () => (say('served'), process.kill(process.pid, 'SIGTERM'))));
  setInterval(() => undefined, 1_000);
  say('application', { pid: process.pid });`;

test('a node with a command is ready once that has connected, and stops after it', async () => {
  const [file, port] = [join(folder, 'application.mjs'), await freePort()];
  writeFileSync(file, application);
  const node = new QuorateProcess(['up', '--json', '--health', `${port}`, '--', process.execPath, file], folder, {
    QUORATE_STATE_DIR: join(folder, 'data'),
    ...secret,
  });
  processes.push(node);
  const { pid } = await node.json({ event: 'application' });
  const readiness = async () => (await fetch(`http://127.0.0.1:${port}/readyz?verbose`, asOperator)).text();
  expect(await readiness()).toContain('is not connected to this node');
  process.kill(Number(pid), 'SIGUSR2');
  await expect.poll(readiness, { timeout: 60_000 }).toBe('ready\n');
  await stop(node);
  expect((await node.ended).out).toMatch(/"event":"served".*"event":"stopped"/s);
});

test.each([
  [['--', process.execPath, '-e', 'process.exit(7)'], 7, ''],
  [['--', 'no-such-command'], 2, 'there is no such command'],
  [['4700'], 2, "type '--listen 4700'"],
  [['--no-control', '--', 'true'], 2, 'needs its control socket'],
])('quorate up %j ends with %i', async (words, code, err) => {
  expect(await quorate(folder, 'up', '--ephemeral', ...words)).toMatchObject({
    code,
    err: expect.stringContaining(err),
  });
});

test('the Job restores an encrypted archive for the first pod, which is ready alone, and hands the data on', {
  tags: ['large'],
}, async () => {
  const objectsIn = (file: string) => parseAllDocuments(read(file)).map((document) => document.toJS());
  const set = objectsIn('deploy/kubernetes.yaml').find(({ kind }) => kind === 'StatefulSet');
  const [claim, job] = objectsIn('deploy/kubernetes-restore.yaml');
  const [pod, task] = [set, job].map(({ spec }) => spec.template.spec);
  const [[node], [restore], [volume]] = [pod.containers, task.containers, set.spec.volumeClaimTemplates];
  const claimName = `${volume.metadata.name}-${set.metadata.name}-0`;
  expect(claim).toMatchObject({
    metadata: { name: claimName, labels: set.spec.selector.matchLabels },
    spec: volume.spec,
  });
  expect(task.volumes).toContainEqual({ name: volume.metadata.name, persistentVolumeClaim: { claimName } });
  expect([task.securityContext, restore.volumeMounts]).toEqual([pod.securityContext, node.volumeMounts]);
  expect(node.envFrom).toMatchObject(restore.envFrom);

  const env = { QUORATE_ARCHIVE: join(folder, 'archive'), QUORATE_ENCRYPTION_KEY: 'cd'.repeat(32) };
  const ports = new Ports();
  const run = (n: number, words: readonly string[]): Promise<QuorateProcess> => {
    const args = words.map((word) =>
      word.replace('$(POD)', `quorate-${n}`).replace('$(QUORATE_ARCHIVE)', env.QUORATE_ARCHIVE),
    );
    return start(ports, { name: `quorate-${n}.quorate`, args, env });
  };
  const ready = async (n: number, ...flags: string[]): Promise<QuorateProcess> => {
    const started = await run(n, [...node.args, ...flags]);
    await idOf(started);
    await isWell(ports, `quorate-${n}.quorate:9464`, '/readyz');
    return started;
  };
  const lost = await ready(0, '--found', 'now');
  expect(await (await run(0, ['map', 'set', 'notes', 'monday', '"kept"'])).ended).toMatchObject({ code: 0 });
  await stop(lost);
  rmSync(join(folder, 'quorate-0.quorate'), { recursive: true });
  expect(await (await run(0, restore.args)).ended).toMatchObject({ code: 0, err: '' });
  await ready(0);
  await Promise.all([ready(1), ready(2)]);
  expect((await (await run(2, ['map', 'get', 'notes', 'monday'])).ended).out).toContain('kept');
});

const guide = read('docs/operations/deploy.md');
const valueIn = (text: string, name: string): string =>
  new RegExp(`^${name}=(.*)$`, 'm').exec(text)?.[1] ?? expect.unreachable(`${name} is not set`);
const ofUnit = (name: string): string => valueIn(read('deploy/quorate.service'), name);

/** Returns the arguments that the unit gives to `quorate`. A shell splits its line as systemd does. */
function argumentsOfUnit(settings: NodeJS.ProcessEnv): string[] {
  writeFileSync(join(folder, 'quorate'), '#!/bin/sh\nprintf "%s\\n" "$@"', { mode: 0o700 });
  const line = ofUnit('ExecStart').replaceAll('$$', '$');
  const { stdout } = spawnSync('/bin/sh', ['-c', line], { env: { PATH: folder, ...settings }, encoding: 'utf8' });
  return stdout.split('\n').slice(0, -1);
}

test('systemd starts a node with the file of settings that docs/operations/deploy.md shows', async () => {
  const [listen, bootstrap] = [valueIn(guide, 'LISTEN'), valueIn(guide, 'BOOTSTRAP')];
  const args = argumentsOfUnit({ LISTEN: listen, BOOTSTRAP: bootstrap });
  expect(args.slice(3)).toEqual(['--listen', listen, '--bootstrap', ...bootstrap.split(' ')]);
  const node = await start(new Ports(), { name: '10.0.0.1', args });
  await idOf(node);
  await stop(node);
});

test('systemd starts a single machine with an empty BOOTSTRAP, and keys of mode 0440', async () => {
  const key = join(folder, 'key');
  writeFileSync(key, networkKey, { mode: 0o440 });
  const args = [...argumentsOfUnit({ LISTEN: '0.0.0.0:4700', BOOTSTRAP: '' }), '--network-key-file', key];
  const ports = new Ports();
  const node = await start(ports, { name: 'single', args, env: { QUORATE_ENCRYPTION_KEY_FILE: key } });
  await idOf(node);
  await isWell(ports, 'single:9464', '/readyz');
  await stop(node);
});

test("the unit's sandbox admits the archive and the key file of the guide", () => {
  expect(valueIn(guide, 'QUORATE_ARCHIVE')).toMatch(new RegExp(`^${ofUnit('ReadWritePaths').replace(/^-/, '')}/`));
  expect(valueIn(guide, 'QUORATE_ENCRYPTION_KEY_FILE')).toMatch(/^\/etc\//);
});

test('systemd finds no fault in the unit', ({ skip }) => {
  const unit = join(root, 'deploy/quorate.service');
  const { error, status, stderr } = spawnSync('systemd-analyze', ['verify', unit], { encoding: 'utf8' });
  skip(error !== undefined, 'systemd-analyze is not installed');
  expect(stderr).not.toContain('quorate.service');
  expect(status).toBe(0);
});

test('the container starts a node', async () => {
  const [, entry = '', command = ''] = /^ENTRYPOINT (.*)\nCMD (.*)$/m.exec(read('deploy/Containerfile')) ?? [];
  const [program, ...args] = [...JSON.parse(entry), ...JSON.parse(command)];
  expect(program).toBe('quorate');
  const ports = new Ports();
  const node = await start(ports, { name: 'container', args });
  await idOf(node);
  await isWell(ports, 'container:9464', '/readyz');
  await stop(node);
});
