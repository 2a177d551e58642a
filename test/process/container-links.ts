/** The only ways into and out of a container's network namespace: two sockets in the file system. */
import { connect, createServer, type Server, type Socket } from 'node:net';
import { pipeline } from 'node:stream';

export const relay = (dial: () => Socket): Server =>
  createServer({ noDelay: true }, (socket) => pipeline(socket, dial().setNoDelay(), socket, () => socket.destroy()));

const { STORE_SOCKET, PAGE_SOCKET, AWS_ENDPOINT_URL = '', PORT } = process.env;
if (STORE_SOCKET !== undefined && PAGE_SOCKET !== undefined) {
  relay(() => connect(STORE_SOCKET))
    .listen(Number(new URL(AWS_ENDPOINT_URL).port), '127.0.0.1')
    .unref();
  relay(() => connect(Number(PORT), '127.0.0.1'))
    .listen(PAGE_SOCKET)
    .unref();
}
