/** WebSockets for a page, which can only dial. */
import { getNetConfig } from '@libp2p/utils';
import type { Multiaddr } from '@multiformats/multiaddr';
import { WebSocketsSecure } from '@multiformats/multiaddr-matcher';
import { connectTimeoutMs } from '../../../p2p/network.ts';
import { MessageSocket } from './message-socket.ts';

/** Sending pauses while the browser buffers this many bytes. */
const maxBufferedBytes = 1_048_576;
const lookMs = 10;

export async function connectWebSocket(address: Multiaddr, signal: AbortSignal): Promise<MessageSocket> {
  const { type, host, port } = getNetConfig(address);
  const scheme = WebSocketsSecure.exactMatch(address) ? 'wss' : 'ws';
  const webSocket = new WebSocket(`${scheme}://${type === 'ip6' ? `[${host}]` : host}:${port}`);
  webSocket.binaryType = 'arraybuffer';
  const socket = streamOf(webSocket);
  const opened = Promise.withResolvers<void>();
  webSocket.addEventListener('open', () => opened.resolve());
  // The browser does not expose the cause.
  webSocket.addEventListener('close', () => opened.reject(new Error('no WebSocket answers there')));
  const giveUp = AbortSignal.any([signal, AbortSignal.timeout(connectTimeoutMs)]);
  const onAbort = (): void => opened.reject(giveUp.reason);
  giveUp.addEventListener('abort', onAbort);
  try {
    await opened.promise;
    return socket;
  } catch (error) {
    socket.destroy();
    throw error;
  } finally {
    giveUp.removeEventListener('abort', onAbort);
  }
}

function streamOf(webSocket: WebSocket): MessageSocket {
  const socket = new MessageSocket({
    send(message, sent) {
      if (webSocket.readyState === WebSocket.OPEN) webSocket.send(message as Uint8Array<ArrayBuffer>);
      const look = (): void => {
        // Check the state each time, because `bufferedAmount` never falls once the WebSocket has closed.
        if (webSocket.readyState !== WebSocket.OPEN) sent(new Error('The WebSocket is closed.'));
        else if (webSocket.bufferedAmount < maxBufferedBytes) sent();
        else setTimeout(look, lookMs);
      };
      look();
    },
    // A page cannot pause a WebSocket. The flow-control windows of the streams above bound the buffered data.
    pause: () => undefined,
    resume: () => undefined,
    end(ended) {
      if (webSocket.readyState === WebSocket.CLOSED) ended();
      else {
        webSocket.addEventListener('close', () => ended());
        webSocket.close();
      }
    },
    cut: () => webSocket.close(),
  });
  webSocket.addEventListener('message', ({ data }) => socket.receive(new Uint8Array(data)));
  webSocket.addEventListener('close', () => socket.receiveEnd());
  return socket;
}
