/** A client of y-websocket: the reference. */
import { createRequire } from 'node:module';
import type * as Yjs from 'yjs';
import { obey } from './side.ts';

const require = createRequire(new URL('../package.json', import.meta.url));
const Y = require('yjs') as typeof Yjs;
const { WebsocketProvider } = require('y-websocket') as {
  WebsocketProvider: new (
    url: string,
    room: string,
    doc: Yjs.Doc,
    options: object,
  ) => { on(event: 'sync', listener: (synced: boolean) => void): void };
};
const WebSocketPolyfill = require('ws') as unknown;
const [address = ''] = process.argv.slice(2);

async function open(room: string): Promise<Yjs.Doc> {
  const doc = new Y.Doc();
  const provider = new WebsocketProvider(address, room, doc, { WebSocketPolyfill, disableBc: true });
  await new Promise<void>((resolve) => provider.on('sync', (synced) => synced && resolve()));
  return doc;
}
await open('other');

obey({ address, open: () => open('text'), stop: async () => undefined });
