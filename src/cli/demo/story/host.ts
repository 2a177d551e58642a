/** A process of the demo: one of the three hosts, or a till. It is a validator, hosts agents, and serves clients. */
import { once } from 'node:events';
import { rmSync } from 'node:fs';
import { createServer } from 'node:http';
import { flushCompileCache } from 'node:module';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { ensureNodeKey } from '../../../admin.ts';
import { serveClients } from '../../../http.ts';
import { type AccessGrant, createMesh, type RunTree } from '../../../index.ts';
import type { Started } from '../processes.ts';
import { layCable } from './cable.ts';
import { hostOffice, hostTill, inviteTills } from './chain.ts';
import type { Cable, Chain, HostSettings, Invite, Join, Joined, Route } from './hosts.ts';
import { servicesAt } from './services.ts';
import { hostTeam, operate } from './team.ts';

const { name, folder, meshName, servicesUrl } = JSON.parse(process.argv[2] ?? '') as HostSettings;

/** Cleans up for a parent that was killed. */
function leave(): never {
  rmSync(folder, { recursive: true, force: true, maxRetries: 5 });
  process.exit();
}
process.once('disconnect', leave);
const tell = (message: Started | Joined | RunTree | Route | string | string[]): unknown =>
  process.send?.(message, (error) => error && leave());

const dataDir = join(folder, name);
tell({ node: await ensureNodeKey(dataDir) });
const [{ validators, bootstrap, invitation, cable, neighbour }] = (await once(process, 'message')) as [Join];
const setCable = cable && layCable(cable.isCut, Number(neighbour?.split('/').at(-1)));
// Real tills need only `neighbours: true`. The demo stays on loopback, and sends no multicast.
const neighbours = { listen: ['127.0.0.1:0'], addresses: neighbour === undefined ? [] : [neighbour], multicast: false };

const mesh = await createMesh({
  ...(cable === undefined
    ? { mode: 'cluster', link: false, acceptLinks: ['127.0.0.1:0'], coordination: { validators, timeoutMs: 60_000 } }
    : { link: { invitation, neighbours }, coordination: { zoneValidators: ['self'], timeoutMs: 60_000 } }),
  mesh: meshName,
  name,
  dataDir,
  bootstrap,
  // Keep the demo away from the user's own nodes and archive.
  discover: false,
  archive: false,
});
if (cable === undefined) {
  const services = servicesAt(servicesUrl, name);
  hostTeam(mesh, services);
  hostOffice(mesh, services);
} else hostTill(mesh);
flushCompileCache(); // For the next host. Node.js would write it at the exit, but this process gets killed.

const server = createServer();
serveClients(mesh, { server });
await once(server.listen(0, '127.0.0.1'), 'listening');

process.on('message', async (asked: AccessGrant | Invite | Chain | Cable | { readonly link: true }) => {
  // An application would grant tokens behind its login.
  if ('subject' in asked) return tell(await mesh.access.grant(asked));
  if ('sites' in asked) return tell(await inviteTills(mesh, asked.sites));
  if ('link' in asked) {
    const [hub] = await mesh.links.list();
    return tell({ isUp: hub?.state === 'online', via: hub?.via });
  }
  if ('origin' in asked) return tell(await operate(mesh, asked));
  setCable?.(asked.isCut);
  return tell('done');
});
const { addresses, links } = mesh.status();
tell({
  addresses: cable === undefined ? addresses : (links?.addresses ?? []),
  url: `ws://127.0.0.1:${(server.address() as AddressInfo).port}`,
});
