/** A start that fails or is given up, at whatever step: the port, the data directory and the peers are as if it had never been. */
import { createServer } from 'node:net';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { createMesh } from '../../src/control/create-mesh.ts';
import type { Mesh } from '../../src/node/mesh.ts';
import type { MeshOptions } from '../../src/node/options.ts';
import { Libp2pNetwork } from '../../src/p2p/libp2p/network.ts';
import { CapacityMeter } from '../../src/protocols/membership/capacity-meter.ts';
import { MeshMembership } from '../../src/protocols/membership/mesh-membership.ts';
import { Replication } from '../../src/protocols/replication/replication.ts';
import { GroupOrdering } from '../../src/protocols/store/group/group-ordering.ts';
import { directory, node, quiet, socketOf } from './mesh-nodes.ts';
import { pollUntil } from './poll.ts';

afterEach(() => void vi.restoreAllMocks());

/** A free port, as an address to listen on. */
async function freeSocket(): Promise<string> {
  const mesh = await createMesh({ mode: 'cluster', logger: quiet });
  const socket = socketOf(mesh);
  await mesh.stop();
  return socket;
}

async function isFree(socket: string): Promise<boolean> {
  const server = createServer();
  return new Promise((resolve) => {
    server.once('error', () => resolve(false));
    server.listen(Number(socket.split('/')[4]), '127.0.0.1', () => server.close(() => resolve(true)));
  });
}

/** What a start must give back. */
async function circumstances(): Promise<{ readonly peer: Mesh; readonly options: MeshOptions & { dataDir: string } }> {
  const peer = await node();
  const [dataDir, socket] = [await directory(), await freeSocket()];
  const bootstrap = peer.status().addresses;
  return {
    peer,
    options: { mode: 'cluster', dataDir, listen: [socket], bootstrap, measureCapacity: true, logger: quiet },
  };
}

async function nothingIsLeft(peer: Mesh, { listen = [], ...options }: MeshOptions): Promise<void> {
  expect(await isFree(listen[0] as string)).toBe(true);
  await pollUntil(() => peer.status().peers.length === 0);
  const again = await node({ ...options, listen });
  await pollUntil(() => peer.membership.get(again.id)?.state === 'alive');
}

describe('a start that fails', () => {
  const steps = [
    ['the network', Libp2pNetwork.prototype, 'start'],
    ['replication', Replication.prototype, 'start'],
    ['membership', MeshMembership.prototype, 'start'],
    ['joining', MeshMembership.prototype, 'whenJoined'],
    ['coordination', GroupOrdering.prototype, 'start'],
    ['measuring capacity', CapacityMeter.prototype, 'start'],
  ] as const;

  it.each(steps)('when %s has half started leaves nothing behind', async (_, part, method) => {
    const { peer, options } = await circumstances();
    const methods = part as unknown as Record<string, (...args: unknown[]) => unknown>;
    const original = methods[method] as (...args: unknown[]) => unknown;
    const broken = vi.spyOn(methods, method);
    broken.mockImplementation(function (this: unknown, ...args: unknown[]) {
      const done = original.apply(this, args);
      if (!(done instanceof Promise)) throw new Error('half started');
      return done.then(() => {
        throw new Error('half started');
      });
    });
    await expect(createMesh(options)).rejects.toThrow('half started');
    broken.mockRestore();
    await nothingIsLeft(peer, options);
  });

  it('because one of two ports is taken frees the other', async () => {
    const { peer, options } = await circumstances();
    const [free] = options.listen as readonly string[];
    const listen = [free as string, socketOf(peer)];
    await expect(createMesh({ ...options, listen })).rejects.toMatchObject({ code: 'PORT_IN_USE' });
    await nothingIsLeft(peer, options);
  });
});

describe('a start that is given up by its signal', () => {
  const reason = new Error('changed my mind');

  it('before it has begun', async () => {
    const { peer, options } = await circumstances();
    await expect(createMesh({ ...options, signal: AbortSignal.abort(reason) })).rejects.toBe(reason);
    await expect(createMesh({ signal: AbortSignal.abort(reason) })).rejects.toBe(reason);
    await nothingIsLeft(peer, options);
  });

  it('while it joins', async () => {
    const { peer, options } = await circumstances();
    const silent = createServer((socket) => void socket.on('error', () => socket.destroy())).listen(0, '127.0.0.1');
    const abort = new AbortController();
    silent.once('connection', () => abort.abort(reason));
    await new Promise((resolve) => silent.once('listening', resolve));
    const { port } = silent.address() as { readonly port: number };
    const lonely = { bootstrap: [`/ip4/127.0.0.1/tcp/${port}`], membership: { joinTimeoutMs: 3_600_000 } };
    await expect(createMesh({ ...options, ...lonely, signal: abort.signal })).rejects.toBe(reason);
    silent.close();
    await nothingIsLeft(peer, options);
  });

  it('while its validator starts', async () => {
    const { peer, options } = await circumstances();
    const abort = new AbortController();
    vi.spyOn(GroupOrdering.prototype, 'start').mockImplementation(() => {
      abort.abort(reason);
      return new Promise(() => undefined);
    });
    await expect(createMesh({ ...options, signal: abort.signal })).rejects.toBe(reason);
    vi.restoreAllMocks();
    await nothingIsLeft(peer, options);
  });

  it('has no effect on a mesh that has started', async () => {
    const abort = new AbortController();
    const mesh = await node({ signal: abort.signal });
    abort.abort(reason);
    await mesh.registry.register('unmoved', () => 'here', { capabilities: [] });
    expect(await mesh.call('unmoved', null)).toBe('here');
  });
});
