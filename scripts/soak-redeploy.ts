/**
 * `npm run soak -- redeploy [--installs DIR]`: three hosts in network namespaces, set up as docs/operations/deploy.md says, work
 * under load through an upgrade from the released commit, restarts, a wiped first host and an edited list. Nothing that
 * was acknowledged may be lost. It installs the last commit, not the working tree. `--installs` keeps the installed
 * packages for the next run. It needs root, `iproute2`, `nftables` and `curl`.
 */

import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { Hosts, whyNoHosts } from '../test/network/hosts.ts';
import { acknowledged, Deployment } from '../test/network/redeploy/deployment.ts';
import { lossesIn } from '../test/network/redeploy/history.ts';
import { installHead, installRelease } from '../test/network/redeploy/install.ts';
import type { Service } from '../test/network/redeploy/service.ts';
import { lastRelease } from '../test/releases/releases.ts';

const { values } = parseArgs({ options: { installs: { type: 'string' } } });
const obstacle = await whyNoHosts();
if (obstacle !== undefined) {
  console.error(`This soak cannot run here: ${obstacle}.`);
  process.exit(2);
}
const folder = mkdtempSync(join(tmpdir(), 'quorate-redeploy-'));
const installs = resolve(values.installs ?? folder);
const [released, head] = [await installRelease(lastRelease, installs), await installHead(installs)];
const hosts = await Hosts.create(3);
const mesh = new Deployment(hosts, folder);
const all = mesh.services;
const [first, second, third] = all as [Service, Service, Service];
process.once('SIGINT', () => void hosts.stop().finally(() => process.exit(130)));

let slowestStop = 0;
async function stop(...services: Service[]): Promise<void> {
  slowestStop = Math.max(slowestStop, await mesh.stop(services));
}

async function roll(...services: Service[]): Promise<void> {
  for (const service of services) {
    await stop(service);
    mesh.start([service], head);
    await mesh.untilServing();
  }
}

const phases: Record<string, () => Promise<void>> = {
  [`first start of ${released.name}`]: async () => {
    mesh.start(all, released);
    await mesh.untilReady();
    await mesh.untilValidators(3);
    mesh.isLoaded = true;
  },
  [`rolling upgrade to ${head.name}`]: () => roll(...all),
  'all stop and start together': async () => {
    await stop(...all);
    mesh.start(all, head);
  },
  'all stop one by one, and start with a reordered list': async () => {
    for (const service of [third, first, second]) await stop(service);
    mesh.listed = [third, first, second];
    mesh.start(all, head);
  },
  'the first host of the list is wiped, and starts first': async () => {
    // The last saves of the host that stops last are on its disk alone, and a wipe would destroy them.
    await stop(third);
    await stop(first, second);
    third.wipe();
    mesh.start([third], head);
    await mesh.watchAlone(third, 20_000);
    mesh.start([first, second], head);
  },
  'that host is removed from the list, and from the mesh': async () => {
    await stop(third);
    mesh.listed = [second, first];
    await roll(first, second);
  },
};

const counted = (kinds: readonly (string | undefined)[]): string =>
  [...Map.groupBy(kinds.filter((kind) => kind !== undefined).sort(), String)]
    .map(([kind, { length }]) => `${kind} ${length}`)
    .join(', ');

try {
  for (const [name, phase] of Object.entries(phases)) {
    const began = performance.now();
    slowestStop = 0;
    await phase();
    await mesh.untilServing();
    await mesh.doctor();
    const seconds = ((performance.now() - began) / 1_000).toFixed(0);
    const lost = lossesIn(mesh.facts).filter((loss) => !loss.endsWith('not done')).length;
    const so = `${mesh.facts.filter(acknowledged).length} operations, ${lost} losses, ${mesh.problems.length} problems`;
    console.log(`${name}: ${seconds} s, slowest stop ${slowestStop.toFixed(1)} s; so far ${so}`);
  }
} catch (error) {
  mesh.problems.push((error as Error).message);
}
try {
  await mesh.audit().catch((error: Error) => mesh.problems.push(error.message));
  await mesh.stop(all);
} finally {
  await hosts.stop();
}

const losses = lossesIn(mesh.facts);
const refusals = mesh.facts.map((fact) => (fact.type === 'failed' ? `${fact.series} ${fact.error}` : undefined));
console.log(`Acknowledged: ${counted(mesh.facts.map(acknowledged))}.`);
console.log(`Failed, and so not acknowledged: ${counted(refusals) || 'none'}.`);
for (const text of [...losses.slice(0, 20), ...mesh.problems]) console.error(text);
console.log(`${mesh.facts.filter(acknowledged).length} operations, ${losses.length} losses.`);
const hasFailed = losses.length + mesh.problems.length > 0;
if (hasFailed) console.error(`Failed. The logs and disks of the hosts are in ${folder}.`);
else rmSync(folder, { recursive: true });
process.exitCode = hasFailed ? 1 : 0;
