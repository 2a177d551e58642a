import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { expect, it, onTestFinished } from 'vitest';
import { WebSocketServer } from 'ws';
import { connect } from '../../src/client.ts';

it('a client sends nothing to a node of 0.5.0, and says what to upgrade', async () => {
  const server = new WebSocketServer({ host: '127.0.0.1', port: 0 });
  onTestFinished(() => server.close());
  const heard: string[] = [];
  const closed = Promise.withResolvers<void>();
  server.on('connection', (socket) => {
    socket.on('message', (frame) => heard.push(String(frame))).on('close', () => closed.resolve());
    const times = { heartbeatMs: 600_000, pulseMs: 600_000, keepKeysMs: 600_000 };
    socket.send(JSON.stringify({ type: 'ready', gateway: 'a', ...times, maxBytes: 1e6, marks: true, hints: true }));
  });
  await once(server, 'listening');
  using client = connect(`ws://127.0.0.1:${(server.address() as AddressInfo).port}`, { token: 'any' });
  await expect(client.call('echo', 1)).rejects.toMatchObject({
    code: 'WRONG_VERSION',
    message: expect.stringContaining('is too old. Upgrade it to 0.6.0 or later'),
  });
  await closed.promise;
  expect(heard).toEqual([]);
});
