/** The system does not list the network interfaces while the process has no file descriptor left. */
import { syncBuiltinESMExports } from 'node:module';
import { Server } from 'node:net';
import os from 'node:os';
import { expect, it, onTestFinished, vi } from 'vitest';
import { isOfThisMachine } from '../../src/p2p/own-address.ts';
import { node } from './mesh-nodes.ts';

function failToList(): void {
  const list = vi.spyOn(os, 'networkInterfaces').mockImplementation(() => {
    throw new Error('Too many open files.');
  });
  syncBuiltinESMExports();
  onTestFinished(() => {
    list.mockRestore();
    syncBuiltinESMExports();
  });
}

it('a node on all interfaces keeps its addresses', async () => {
  // Sockets of tests listen on loopback only.
  const { listen } = Server.prototype;
  const bind = vi.spyOn(Server.prototype, 'listen').mockImplementation(function (this: Server, _where, onListening) {
    return listen.call(this, { host: '127.0.0.1', port: 0 }, onListening);
  });
  onTestFinished(() => bind.mockRestore());
  const mesh = await node({ listen: ['/ip4/0.0.0.0/tcp/0'], networkKey: false, discover: false });
  const { addresses } = mesh.status();
  failToList();
  expect(mesh.status().addresses).toEqual(addresses);
});

it('a node still looks up names', async () => {
  failToList();
  expect(await isOfThisMachine('/ip4/127.0.0.1/tcp/4700')).toBe(true);
});
