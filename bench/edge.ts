/**
 * Measures a device at the edge of a mesh of 100 nodes: its work while offline, its time to catch up, and its cost.
 *
 *   npm run bench -- edge [--json] -- --nodes 100 --agents 1000
 *
 * Each process hosts ten nodes. Two more processes host one device each. The first device starts offline, because
 * nothing listens yet on the port through which it joins. The second is online, and has its cost measured.
 */
import { type ChildProcess, fork } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { connect, createServer } from 'node:net';
import { availableParallelism, tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { freePort } from '../test/ports.ts';
import type { Commands } from './edge/host.ts';
import { benchArguments, report } from './harness.ts';

const nodesPerProcess = 10;
/** How many agents change per second while traffic is measured. */
const changesPerSecond = 20;
const measuredMs = 20_000;
const devices = 2;
const registered = 200;

const { json, nodes, agents } = benchArguments({ nodes: 100, agents: 1_000 });
const folder = mkdtempSync(join(tmpdir(), 'quorate-edge-'));
const children: ChildProcess[] = [];
process.on('exit', () => {
  for (const child of children) child.kill('SIGKILL');
  rmSync(folder, { recursive: true, force: true });
});

class Host {
  readonly #child = fork(new URL('./edge/host.ts', import.meta.url), { serialization: 'advanced' });
  readonly #waiting = new Map<number, (result: never) => void>();
  #count = 0;

  constructor() {
    children.push(this.#child);
    this.#child.on('message', ({ id, result }: { id: number; result: never }) => this.#waiting.get(id)?.(result));
    this.#child.on('exit', (code) => code !== null && code !== 0 && process.exit(1));
  }

  ask<Name extends keyof Commands>(
    name: Name,
    ...[given]: Parameters<Commands[Name]>
  ): Promise<Awaited<ReturnType<Commands[Name]>>> {
    const id = ++this.#count;
    this.#child.send({ id, name, given: given ?? {} });
    return new Promise((resolve) => this.#waiting.set(id, resolve));
  }
}

const say = (text: string): void => console.log(text);
const machineNow = (): number => Number(process.hrtime.bigint()) / 1e6;
const perNode = Math.floor(agents / nodes);

// Start the mesh.
const hosts = Array.from({ length: Math.ceil((nodes - devices) / nodesPerProcess) }, () => new Host());
const office = hosts[0] as Host;
const first = await office.ask('start', { options: { mode: 'cluster' }, index: 0, count: perNode });
/** The last node of each process. Any member can be the bootstrap node, and a single one would be a bottleneck. */
const last = new Map<Host, string>([[office, first]]);
const others = Array.from({ length: nodes - devices - 1 }, (_, index) => index + 1);
const starter = async (): Promise<void> => {
  for (let index = others.shift(); index !== undefined; index = others.shift()) {
    const host = hosts[index % hosts.length] as Host;
    const options = { mode: 'cluster', bootstrap: [last.get(host) ?? first] } as const;
    last.set(host, await host.ask('start', { options, index, count: perNode }));
  }
};
await Promise.all(Array.from({ length: availableParallelism() }, starter));
say(`${nodes - devices} nodes run`);
await Promise.all(hosts.map((host) => host.ask('converged', { members: nodes - devices, known: [] })));
say(`${nodes - devices} nodes know each other`);

const device = async (zone: string, address: string): Promise<Host> => {
  const host = new Host();
  const bootstrap = [address];
  const options = { mode: 'hybrid', zone, bootstrap, dataDir: join(folder, zone) } as const;
  await host.ask('start', { options, index: nodes + children.length, count: perNode });
  return host;
};
const full = await device('full', first);

// The device is offline.
const port = await freePort();
const shop = await device('shop', `/ip4/127.0.0.1/tcp/${port}`);
const offlineRegisterUs = await shop.ask('registerAll', { count: registered });
say(`without a link: an agent is registered in ${offlineRegisterUs?.toFixed(0)} µs`);

// The device comes online.
const [, , , , target] = first.split('/');
createServer((socket) => {
  const onward = connect(Number(target), '127.0.0.1');
  for (const end of [socket, onward]) end.on('error', () => end.destroy());
  socket.pipe(onward).pipe(socket);
}).listen(port, '127.0.0.1');
const linkedAt = machineNow();
const known = [`offline-${registered - 1}`];
const convergedAt = await Promise.all([
  shop.ask('converged', { members: nodes, known }),
  ...[full, ...hosts].map((host) => host.ask('converged', { members: nodes, known })),
]);
const reconnectToConvergedMs = Math.max(...convergedAt) - linkedAt;
say(`with a link: all nodes converged after ${reconnectToConvergedMs.toFixed(0)} ms`);

// Measure the cost of a device while other agents change.
await delay(30_000); // Lets the connections settle.
const before = await full.ask('usage');
for (let round = 0; round < (measuredMs / 1_000) * changesPerSecond; round++) {
  await hosts[round % hosts.length]?.ask('change', { round });
  await delay(1_000 / changesPerSecond);
}
const after = await full.ask('usage');
const fullBytesPerSec = ((after.bytes - before.bytes) / (after.at - before.at)) * 1_000;
const fullRssMB = after.rss / 1e6;
say(`${changesPerSecond} agents change a second: ${fullBytesPerSec.toFixed(0)} B/s`);

await Promise.all([...hosts, shop, full].map((host) => host.ask('stop')));
report(
  'edge',
  {
    nodes,
    agents,
    offlineRegisterUs,
    reconnectToConvergedMs,
    fullRssMB,
    fullBytesPerSec,
  },
  json,
);
process.exit();
