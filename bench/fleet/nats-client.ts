/** Makes one request to a NATS server on loopback, and prints the reply: `node nats-client.ts SUBJECT JSON`. */
import { connect } from 'node:net';
import { createInterface } from 'node:readline';

const [subject, body = ''] = process.argv.slice(2);
const inbox = `_INBOX.${process.pid}`;
const socket = connect(4222, '127.0.0.1');
const lines = [
  'CONNECT {"verbose":false}',
  `SUB ${inbox} 1`,
  `PUB ${subject} ${inbox} ${Buffer.byteLength(body)}`,
  body,
];
socket.write(lines.map((line) => `${line}\r\n`).join(''));
let isPayload = false;
for await (const line of createInterface(socket)) {
  if (isPayload) {
    console.log(line);
    break;
  }
  isPayload = line.startsWith('MSG ');
}
socket.destroy();
