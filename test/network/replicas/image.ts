/**
 * Builds and runs a Dockerfile with bubblewrap, since no container engine runs here. This machine's `/usr`, Node.js
 * and Python stand in for the base image. An instruction that is not known here fails the test.
 */
import { execFile, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, cpSync, existsSync, mkdirSync, readFileSync, realpathSync } from 'node:fs';
import { homedir } from 'node:os';
import { dirname, join, relative } from 'node:path';
import type { Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { promisify } from 'node:util';

const run = promisify(execFile);

export interface Image {
  readonly root: string;
  readonly env: Record<string, string>;
  workdir: string;
  user: string;
  entrypoint: readonly string[];
  command: readonly string[];
}

const python = realpathSync(
  execFileSync('python3', ['-c', 'import sys; print(sys.base_prefix)'], { encoding: 'utf8' }).trim(),
);
const base = [
  ...['/usr', '/bin', '/lib', '/lib64', '/etc', python].flatMap((path) => ['--ro-bind-try', path, path]),
  ...['--ro-bind', dirname(process.execPath), '/node'],
  ...['--dev', '/dev', '--proc', '/proc', '--perms', '1777', '--tmpfs', '/tmp'],
];

export async function buildImage(project: string, root: string, args: Record<string, string>): Promise<Image> {
  const image: Image = {
    root,
    env: { PATH: `/node:${python}/bin:/usr/bin:/bin` },
    workdir: '/',
    user: '0',
    entrypoint: [],
    command: [],
  };
  const ignored = readFileSync(join(project, '.dockerignore'), 'utf8').split('\n');
  const filter = (path: string): boolean => !ignored.filter(Boolean).includes(relative(project, path));
  const values: Record<string, string> = {};
  const instructions: Record<string, (rest: string) => unknown> = {
    // bubblewrap would create the parent folders of Python so that only root can enter them.
    FROM: () => mkdirSync(join(root, python), { recursive: true }),
    WORKDIR(path) {
      image.workdir = path;
      mkdirSync(join(root, path), { recursive: true });
    },
    COPY(rest) {
      if (rest.startsWith('--from=docker.io/library/node:')) return; // This machine's Node.js stands in.
      const sources = rest.split(' ');
      const target = sources.pop() as string;
      for (const source of sources) {
        const to = join(root, image.workdir, target, target.endsWith('/') ? source : '');
        cpSync(join(project, source), to, { recursive: true, filter });
      }
    },
    async RUN(line) {
      // `/usr` is this machine's, so its packages must be there already.
      const packages = /apt-get install (?:--\S+ )*(.*?) &&/.exec(line)?.[1];
      if (packages !== undefined) return run('dpkg', ['--status', ...packages.split(' ')]);
      // The home directory and the environment say where packages come from.
      const mounts = ['--bind', root, '/', ...base, '--bind', homedir(), homedir(), '--chdir', image.workdir];
      const outer = Object.entries(process.env).filter(
        ([name]) => !/^(npm_|NODE_COMPILE|NODE_ENV|QUORATE_)/.test(name),
      );
      return run('bwrap', [...mounts, 'sh', '-c', line], { env: { ...Object.fromEntries(outer), ...image.env } });
    },
    USER: (user) => Object.assign(image, { user }),
    ARG(rest) {
      const [name = '', fallback = ''] = rest.split('=');
      values[name] = args[name] ?? fallback;
    },
    ENV(rest) {
      const expanded = rest.replace(/\$(\w+)/g, (_, name) => image.env[name] ?? values[name] ?? '');
      Object.assign(image.env, Object.fromEntries(expanded.split(' ').map((pair) => pair.split('='))));
    },
    ENTRYPOINT: (json) => Object.assign(image, { entrypoint: JSON.parse(json) }),
    CMD: (json) => Object.assign(image, { command: JSON.parse(json) }),
  };
  for (const line of readFileSync(join(project, 'Dockerfile'), 'utf8').split('\n')) {
    const [, word, rest = ''] = /^([A-Z]+) (.*)/.exec(line) ?? [];
    if (word !== undefined) await instructions[word]!(rest);
    else if (!/^(#|$)/.test(line)) throw new Error(`This line of the Dockerfile is not understood: ${line}`);
  }
  return image;
}

export interface ContainerOptions {
  /** What goes before a command line to run it on the host. */
  readonly onHost: readonly string[];
  readonly hostname: string;
  /** The file that becomes `/etc/hosts`. */
  readonly hosts: string;
  /** Is mounted at `/data`. A new one begins as a copy of the image's. */
  readonly volume: string;
  readonly env: Readonly<Record<string, string>>;
}

export type Container = Awaited<ReturnType<typeof runContainer>>;

/** Runs the image's command as process 1, as its user, on a file system that is read-only but for `/data` and `/tmp`. */
export async function runContainer(image: Image, { onHost, hostname, hosts, volume, env }: ContainerOptions) {
  if (!existsSync(volume)) await run('cp', ['-a', join(image.root, 'data'), volume]);
  chmodSync(hosts, 0o644);
  const asUser = ['setpriv', `--reuid=${image.user}`, `--regid=${image.user}`, '--clear-groups', '--no-new-privs'];
  const [program = '', ...args] = [
    ...onHost,
    'bwrap',
    ...['--ro-bind', image.root, '/', ...base, '--ro-bind', hosts, '/etc/hosts', '--bind', volume, '/data'],
    ...['--unshare-uts', '--hostname', hostname, '--unshare-pid', '--as-pid-1', '--chdir', image.workdir],
    ...['--info-fd', '3', ...asUser, ...image.entrypoint, ...image.command],
  ];
  const all = { ...image.env, PATH: `${image.env['PATH']}:/usr/sbin:/sbin`, ...env };
  const child = spawn(program, args, { env: all, stdio: ['ignore', 'pipe', 'pipe', 'pipe'] });
  const closed = once(child, 'close');
  let log = '';
  for (const stream of [child.stdout, child.stderr]) stream?.on('data', (chunk) => (log += chunk));
  const pid: number = JSON.parse(await text(child.stdio[3] as Readable))['child-pid'];
  return {
    pid,
    log: () => log,
    get exitCode() {
      return child.exitCode;
    },
    /** Resolves with the exit code. */
    async stop(graceMs: number): Promise<number> {
      process.kill(pid, 'SIGTERM');
      const late = setTimeout(() => process.kill(pid, 'SIGKILL'), graceMs);
      const [code] = await closed;
      clearTimeout(late);
      return code;
    },
    /** As `kubectl exec`. */
    async exec(...words: string[]): Promise<string> {
      const inside = ['--target', `${pid}`, '--mount', '--uts', '--net', '--pid', '--root', '--wd'];
      return (await run('nsenter', [...inside, ...asUser, ...words], { env: all })).stdout;
    },
  };
}
