import { type ListenOptions, Server } from 'node:net';
import os from 'node:os';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { createIdentity } from '../../../src/base/identity/identity.ts';
import { Libp2pNetwork } from '../../../src/p2p/libp2p/network.ts';
import type { Libp2pNetworkOptions } from '../../../src/p2p/libp2p/network-options.ts';

function denyInterfaces(): void {
  vi.spyOn(os, 'networkInterfaces').mockImplementation(() => {
    throw new Error('uv_interface_addresses returned Unknown system error 97');
  });
}

const networks: Libp2pNetwork[] = [];

function networkOf(options: Partial<Libp2pNetworkOptions> = {}): Libp2pNetwork {
  const network = new Libp2pNetwork({
    identity: createIdentity(),
    meshName: 'listening',
    version: '0.0.0',
    epoch: 1,
    listen: ['/ip4/0.0.0.0/tcp/0'],
    onError: () => undefined,
    ...options,
  });
  networks.push(network);
  return network;
}

// The networks ask for all interfaces, but their sockets stay on loopback.
beforeEach(() => {
  const listen: (this: Server, options: ListenOptions, onListening?: () => void) => Server = Server.prototype.listen;
  vi.spyOn(Server.prototype, 'listen').mockImplementation(function (this: Server, options: ListenOptions, onListening) {
    return listen.call(this, { ...options, host: '127.0.0.1' }, onListening);
  });
});

afterEach(async () => {
  vi.restoreAllMocks();
  await Promise.all(networks.splice(0).map((network) => network.stop()));
});

describe('where the network interfaces cannot be listed', () => {
  it('a node fails to start with an error that names the remedies', async () => {
    denyInterfaces();
    await expect(networkOf().start()).rejects.toMatchObject({
      code: 'INVALID_OPTIONS',
      message: expect.stringMatching(/cannot list its network interfaces.*announce.*AF_NETLINK/),
    });
  });

  it('a node with addresses to announce starts', async () => {
    denyInterfaces();
    const network = networkOf({ announce: ['/dns4/node.example/tcp/4700'] });
    await network.start();
    expect(network.addresses()).toEqual([`/dns4/node.example/tcp/4700/p2p/${network.self}`]);
  });

  it('a running node keeps its addresses', async () => {
    const network = networkOf();
    await network.start();
    const before = network.addresses();
    denyInterfaces();
    expect(before).not.toEqual([]);
    expect(network.addresses()).toEqual(before);
  });
});

it('a network that is stopped while it starts does not listen', async () => {
  const network = networkOf();
  const starting = network.start();
  await network.stop();
  await expect(starting).rejects.toMatchObject({ code: 'STOPPED' });
  expect(network.addresses()).toEqual([]);
});
