/** One request with a token, over each transport of the operations. Of a stream, only the first item is read. */

import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { setImmediate } from 'node:timers/promises';
import { WebSocket } from 'ws';
import { httpHandler, serveClients } from '../../src/http.ts';
import type { Mesh } from '../../src/index.ts';
import { type Json, token as ownToken } from '../integrations/http/api.ts';

export interface Answer {
  readonly status: number;
  readonly body?: Json;
}
export type Transport = (mesh: Mesh) => Promise<{
  as(token: string): (route: string, input: object, key?: string) => Promise<Answer>;
  stop(): unknown;
}>;

const http: Transport = async (mesh) => {
  const answer = httpHandler(mesh, { token: ownToken, admin: true, requestsPerSecond: 1e6 });
  return {
    as: (token) => async (route, input, key) => {
      // Without a socket, thousands of requests would keep all timers from running, and leases would expire.
      await setImmediate();
      const headers = { authorization: `Bearer ${token}`, ...(key && { 'idempotency-key': key }) };
      const response = await answer(
        new Request(`http://api/v1/${route}`, { method: 'POST', headers, body: JSON.stringify(input) }),
      );
      for await (const part of response.body ?? [])
        return { status: response.status, body: JSON.parse(`${Buffer.from(part)}`) };
      return { status: response.status };
    },
    stop() {},
  };
};

const webSocket: Transport = async (mesh) => {
  const server = createServer().listen(0, '127.0.0.1');
  const gateway = serveClients(mesh, { server, token: ownToken, admin: true });
  await once(server, 'listening');
  const url = `ws://127.0.0.1:${(server.address() as AddressInfo).port}/v1/ws`;
  return {
    as(token) {
      const ws = new WebSocket(url, { headers: { authorization: `Bearer ${token}` } });
      ws.on('message', (data) => ws.emit(`frame ${JSON.parse(`${data}`).id}`, JSON.parse(`${data}`)));
      const greeting = once(ws, 'frame undefined');
      const closed = new AbortController();
      ws.on('close', (code) => closed.abort(`closed with ${code}`));
      let count = 0;
      return async (op, args, key) => {
        let [frame] = await greeting;
        if (frame.type === 'ready') {
          const id = ++count;
          ws.send(JSON.stringify({ type: 'request', id, op, args, key }));
          [frame] = await once(ws, `frame ${id}`, { signal: closed.signal });
          if (frame.type === 'item') ws.send(JSON.stringify({ type: 'cancel', id }));
        }
        return { status: frame.error?.status ?? 200, body: frame.error ?? frame.value };
      };
    },
    stop: () => gateway.close().then(() => server.close()),
  };
};

export const transports = { HTTP: http, WebSocket: webSocket };
