/** The WebSocket of a page, over a fake of the browser's. */
import { multiaddr } from '@multiformats/multiaddr';
import { expect, it, onTestFinished, vi } from 'vitest';
import { connectWebSocket } from '../../../../src/browser/p2p/libp2p/web-socket.ts';

/** Never sends anything. As in a browser, `bufferedAmount` stays as it is after the close. */
class StalledWebSocket extends EventTarget {
  static readonly OPEN = 1;
  static readonly CLOSED = 3;
  static last: StalledWebSocket | undefined;
  readonly bufferedAmount = 2 ** 21;
  readyState = StalledWebSocket.OPEN;

  constructor() {
    super();
    StalledWebSocket.last = this;
    queueMicrotask(() => this.dispatchEvent(new Event('open')));
  }

  send(): void {}

  close(): void {
    this.readyState = StalledWebSocket.CLOSED;
    this.dispatchEvent(new Event('close'));
  }
}

it('ends, and leaves no timer, when the connection is lost while the buffer of the browser is full', async () => {
  vi.stubGlobal('WebSocket', StalledWebSocket);
  vi.useFakeTimers({ toFake: ['setTimeout'] });
  onTestFinished(() => void vi.useRealTimers().unstubAllGlobals());
  const socket = await connectWebSocket(multiaddr('/ip4/127.0.0.1/tcp/1/ws'), new AbortController().signal);
  socket.resume();
  socket.write(new Uint8Array(1));
  StalledWebSocket.last?.close();
  await vi.advanceTimersByTimeAsync(100);
  expect([socket.destroyed, vi.getTimerCount()]).toEqual([true, 0]);
});
