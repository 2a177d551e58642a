/** The WebSocket of a page, over a fake of the browser's. */
import { expect, it, onTestFinished, vi } from 'vitest';
import { webSocketTransport } from '../../../../src/browser/p2p/libp2p/stock-transports.ts';
import { connectionOf, transportOf } from '../../../p2p/libp2p/bare-transport.ts';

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

  close(code = 1_000): void {
    if (code !== 1_000 && code < 3_000)
      throw new DOMException('Not a code that a page may send.', 'InvalidAccessError');
    if (this.readyState === StalledWebSocket.CLOSED) return;
    this.readyState = StalledWebSocket.CLOSED;
    this.dispatchEvent(new Event('close'));
  }
}

async function stalled() {
  vi.stubGlobal('WebSocket', StalledWebSocket);
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  onTestFinished(() => void vi.useRealTimers().unstubAllGlobals());
  const connection = await connectionOf(transportOf(webSocketTransport), 1);
  expect(connection.send(new Uint8Array(1))).toBe(false);
  return connection;
}

it('ends, and leaves no timer, when the connection is lost while the buffer of the browser is full', async () => {
  const connection = await stalled();
  StalledWebSocket.last?.close();
  await vi.advanceTimersByTimeAsync(100);
  expect([connection.status, vi.getTimerCount()]).toEqual(['reset', 0]);
});

it('is closed when its connection is aborted', async () => {
  (await stalled()).abort(new Error('aborted'));
  await vi.advanceTimersByTimeAsync(100);
  expect([StalledWebSocket.last?.readyState, vi.getTimerCount()]).toEqual([StalledWebSocket.CLOSED, 0]);
});
