/** The options with which a node refuses to start, because strangers could join, or a path would be misread. */
import { expect, it } from 'vitest';
import { backupDataDir, ensureNodeKey, listArchive } from '../../src/admin.ts';
import { problemWithPath } from '../../src/base/checks/arguments.ts';
import { createIdentity } from '../../src/base/identity/identity.ts';
import { controlDirectory } from '../../src/control/directory.ts';
import { refuseOpenMesh } from '../../src/node/check-addresses.ts';
import type { MeshOptions } from '../../src/node/options.ts';
import { resolveOptions } from '../../src/node/resolve-options.ts';
import { stateDirectory } from '../../src/storage/state-directory.ts';

const key = 'ab'.repeat(32);
const resolved = (options: MeshOptions, env = {}) => resolveOptions({ mode: 'cluster', ...options }, env);

it('takes the network key from the environment, unless the options say otherwise', () => {
  const env = { QUORATE_NETWORK_KEY: `${key}\n` };
  const all: MeshOptions[] = [{}, { networkKey: 'cd'.repeat(32) }, { networkKey: false }, { mode: 'local' }];
  expect(all.map((one) => resolved(one, env).networkKey)).toEqual([key, 'cd'.repeat(32), undefined, undefined]);
  const quoted = () => resolved({}, { QUORATE_NETWORK_KEY: `"${key}"` });
  expect(quoted).toThrow('comes from QUORATE_NETWORK_KEY');
  expect(quoted).not.toThrow(key);
});

it.each<MeshOptions>([
  { listen: ['0.0.0.0:4700'] },
  { listen: ['4700', '[::]:4700'] },
  { listen: ['localhost.example:4700'] },
  { listen: ['ws://127.0.0.1:4701'] },
  { listen: ['/p2p-circuit'] },
  { listen: ['/ip4/127.0.0.1/udp/0/webrtc-direct'] },
  { announce: ['tunnel.example:4700'] },
  { libp2p: { peerDiscovery: [() => ({}) as never] } },
])('needs a key, a list or an explicit wish for %j', (open) => {
  expect(() => refuseOpenMesh(resolved(open, { QUORATE_NETWORK_KEY: '' }))).toThrow('QUORATE_NETWORK_KEY: must be set');
  const gates: MeshOptions[] = [{ networkKey: key }, { networkKey: false }, { allow: [createIdentity().id] }];
  for (const gate of gates) expect(() => refuseOpenMesh(resolved({ ...open, ...gate }))).not.toThrow();
});

it('needs none on loopback, or for the port of links', () => {
  const listen = ['4700', '[::1]:0', 'localhost:0', '/ip4/127.0.0.2/udp/0/quic-v1', '/memory/a'];
  expect(() => refuseOpenMesh(resolved({ listen, acceptLinks: ['0.0.0.0:4710'] }))).not.toThrow();
});

it('keeps its data in memory in production only if it is told to', () => {
  const env = { NODE_ENV: 'production' };
  expect(() => resolveOptions({}, env)).toThrow("Add mode: 'cluster'");
  expect(resolveOptions({ mode: 'local' }, env).mode).toBe('local');
  expect(resolveOptions({}, { ...env, QUORATE_THROWAWAY: 'true' }).mode).toBe('local');
  const withArchive = { ...env, QUORATE_ARCHIVE: 's3://backups' };
  expect(() => resolveOptions({ mode: 'local' }, withArchive)).toThrow('QUORATE_ARCHIVE: has no effect');
  expect(resolveOptions({ mode: 'local', archive: false }, withArchive).archive).toBeUndefined();
});

const inBraces = (name: string): string => `$\{${name}}`;

it.each([
  '~/data',
  ' ~ada',
  `${inBraces('HOME')}/data`,
  '$HOME/data',
  'data/$STAGE',
  '%APPDATA%\\data',
  '"/data"',
  "'/data'",
])('refuses the path %s wherever it is given', async (path) => {
  const refusal = 'only a shell understands';
  expect(() => resolved({ dataDir: path })).toThrow(refusal);
  expect(() => resolved({}, { QUORATE_ARCHIVE: path.trim() })).toThrow(refusal);
  expect(() => stateDirectory(undefined, { QUORATE_STATE_DIR: path })).toThrow(refusal);
  expect(() => stateDirectory(undefined, { XDG_STATE_HOME: path, LOCALAPPDATA: path })).toThrow(refusal);
  expect(() => controlDirectory({ QUORATE_RUNTIME_DIR: path })).toThrow(refusal);
  for (const use of [ensureNodeKey, listArchive, (file: string) => backupDataDir('node-1', file)])
    await expect(use(path)).rejects.toThrow(refusal);
});

it('takes other paths as they are', () => {
  const paths = ['./~/data', "/home/o'brien/data", 'C:\\Users\\ADMINI~1', 'data$', '/mnt/50%', 'routes/$id'];
  expect(paths.filter(problemWithPath)).toEqual([]);
});
