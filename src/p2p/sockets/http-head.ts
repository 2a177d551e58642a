/** The heads of HTTP messages, for ports that serve one request and no pages. */
import type { Duplex } from 'node:stream';

/** The longest head of a request, in bytes. This is also the default limit of Node.js. */
const maxHeadBytes = 16_384;
const endOfHead = '\r\n\r\n';

export const responseWith = (status: string): string =>
  `HTTP/1.1 ${status}\r\nCache-Control: no-store\r\nConnection: close\r\nContent-Length: 0\r\n\r\n`;

/**
 * Reads up to the first empty line, or `maxHeadBytes` if there is none, and pauses the socket. `rest` is what was read
 * beyond that. Never settles if the socket closes first.
 */
export function readHead(tcp: Duplex): Promise<{ readonly head: Buffer; readonly rest: Buffer }> {
  return new Promise((resolve) => {
    const head = Buffer.alloc(maxHeadBytes);
    let length = 0;
    const onData = (chunk: Buffer): void => {
      const before = length;
      length += chunk.copy(head, before);
      const at = head.subarray(0, length).indexOf(endOfHead, Math.max(0, before - endOfHead.length));
      if (at < 0 && length < maxHeadBytes) return;
      const end = at < 0 ? length : at + endOfHead.length;
      tcp.off('data', onData).pause();
      resolve({ head: head.subarray(0, end), rest: chunk.subarray(end - before) });
    };
    tcp.on('data', onData);
  });
}
