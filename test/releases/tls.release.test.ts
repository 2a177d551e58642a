/** Today's node and a released one accept each other's certificates, whichever dials, and however their clocks differ. */
import { beforeAll, expect, it, onTestFinished } from 'vitest';
import { createIdentity } from '../../src/base/identity/identity.ts';
import { Libp2pNetwork } from '../../src/p2p/libp2p/network.ts';
import { pollUntil } from '../mesh/poll.ts';
import { temporaryFolder } from './folders.ts';
import { freeAddress } from './hosts.ts';
import { lastRelease, releasedPackage } from './releases.ts';
import { RemoteNode } from './remote-node.ts';

let from: string;
beforeAll(async () => {
  from = await releasedPackage(lastRelease);
}, 900_000);

async function start(): Promise<Libp2pNetwork> {
  const settings = { meshName: 'default', version: '0.0.0', epoch: 1, onError: () => undefined };
  const network = new Libp2pNetwork({ ...settings, identity: createIdentity(), listen: ['/ip4/127.0.0.1/tcp/0'] });
  onTestFinished(() => network.stop());
  await network.start();
  return network;
}

it.each([
  ['three hours behind', -3],
  ['five years behind', -5 * 8_760],
  ['fifty years ahead', 50 * 8_760],
])('the clock of the release is %s', async (_, hours) => {
  const [listener, dialler] = [await start(), await start()];
  using state = temporaryFolder();
  const address = await freeAddress();
  const options = { listen: [address], bootstrap: listener.addresses(), discover: false };
  await using _released = new RemoteNode({ from, state: state.folder, options, now: Date.now() + hours * 3_600_000 });
  await pollUntil(() => listener.peers().length === 1);
  const [id] = listener.peers();
  expect(await dialler.connect(address, { timeoutMs: 60_000 })).toBe(id);
});
