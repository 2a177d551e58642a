/**
 * Measures a browser page: its download size, its time to join, and the latency of a call to an agent on Node.js.
 *
 *   npm run bench -- browser [--json] [-- --pages 7 --calls 500]
 *
 * Reference in the same run: a WebSocket of the same page, which is neither encrypted nor signed.
 */
import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { WebSocketServer } from 'ws';
import { createMesh } from '../src/index.ts';
import { Pages } from '../test/process/pages.ts';
import { benchArguments, quantile, report } from './harness.ts';

const { json, pages: count, calls } = benchArguments({ pages: 7, calls: 500 });

await using server = await createMesh({
  mode: 'cluster',
  listen: ['/ip4/127.0.0.1/tcp/0/ws'],
  networkKey: false,
  discover: false,
});
await server.registry.register('echo', (message) => message);
const echo = new WebSocketServer({ port: 0, host: '127.0.0.1' });
await once(echo, 'listening');
echo.on('connection', (socket) => socket.on('message', (message) => socket.send(message)));

await using pages = await Pages.open();
const joins: number[] = [];
const answers: number[] = [];
const references: number[] = [];
for (let opened = 0; opened < count; opened++) {
  const page = await pages.page();
  const given = { address: server.status().addresses[0] as string, port: (echo.address() as AddressInfo).port, calls };
  const measured = await page.evaluate(async ({ address, port, calls }) => {
    const begun = performance.now();
    const mesh = await quorate.createMesh({ mode: 'cluster', bootstrap: [address] });
    const joinMs = performance.now() - begun;
    const socket = new WebSocket(`ws://127.0.0.1:${port}`);
    await new Promise((resolve) => socket.addEventListener('open', resolve));
    const send = (): Promise<unknown> => {
      const answer = new Promise((resolve) => socket.addEventListener('message', resolve, { once: true }));
      socket.send('x');
      return answer;
    };
    const timesOf = async (act: () => Promise<unknown>): Promise<number[]> => {
      const times: number[] = [];
      for (let call = 0; call < calls; call++) {
        const from = performance.now();
        await act();
        times.push(performance.now() - from);
      }
      return times;
    };
    return { joinMs, answers: await timesOf(() => mesh.call('echo', 'x')), references: await timesOf(send) };
  }, given);
  joins.push(measured.joinMs);
  answers.push(...measured.answers);
  references.push(...measured.references);
  await page.close();
}
echo.close();

report(
  `A page in a browser, ${count} times`,
  {
    bundleKB: pages.bytes / 1_024,
    joinMs: quantile(joins, 0.5),
    callRttP50Ms: quantile(answers, 0.5),
    webSocketRttP50Ms: quantile(references, 0.5),
  },
  json,
);
