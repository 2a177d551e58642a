import { afterEach, expect, it, vi } from 'vitest';
import { createIdentity } from '../../../src/base/identity/identity.ts';
import { type Clock, realClock } from '../../../src/base/runtime/clock.ts';
import { Libp2pNetwork } from '../../../src/p2p/libp2p/network.ts';
import { pollUntil } from '../../mesh/poll.ts';

const networks: Libp2pNetwork[] = [];
afterEach(async () => {
  vi.restoreAllMocks();
  await Promise.all(networks.splice(0).map((network) => network.stop()));
});

function make(clock: Clock): Libp2pNetwork {
  const network = new Libp2pNetwork({
    identity: createIdentity(),
    meshName: 'gossip',
    version: '0.0.0',
    epoch: 1,
    clock,
    listen: ['/ip4/127.0.0.1/tcp/0'],
    onError: () => undefined,
  });
  networks.push(network);
  return network;
}

/** Of the sweep that looks for broken streams of gossip. */
const sweepMs = 5_000;

it('keeps the connection with a node that subscribes to nothing', async () => {
  let sweeps = 0;
  const clock: Clock = {
    ...realClock,
    after(ms, run) {
      if (ms !== sweepMs) return realClock.after(ms, run);
      return realClock.after(20, () => {
        sweeps += 1;
        run();
      });
    },
  };
  const [talker, silent] = [make(clock), make(clock)];
  talker.subscribe('news', 100, () => 'accept');
  const lost: string[] = [];
  talker.on('peer:disconnected', ({ peer }) => void lost.push(peer));
  await Promise.all([talker.start(), silent.start()]);
  await silent.connect(talker.addresses()[0] as string, { timeoutMs: 10_000 });
  const before = sweeps;
  await pollUntil(() => sweeps > before + 10);
  expect(lost).toEqual([]);
});

/** A node that keeps what it hears, and sweeps only when told to. */
function listener(): { network: Libp2pNetwork; heard: string[]; sweep(): unknown } {
  const network = make({
    ...realClock,
    after(ms, run) {
      if (ms !== sweepMs) return realClock.after(ms, run);
      node.sweep = run;
      return { cancel: () => undefined };
    },
  });
  const node = { network, heard: [] as string[], sweep: (): unknown => undefined };
  network.subscribe('news', 100, (data) => {
    node.heard.push(Buffer.from(data).toString());
    return 'accept';
  });
  return node;
}

it.each(['one node', 'both nodes'])('forgets messages and goes on when the clock of %s is set back', async (which) => {
  const [one, other] = [listener(), listener()];
  const lost: string[] = [];
  one.network.on('peer:disconnected', ({ peer }) => void lost.push(peer));
  await Promise.all([one.network.start(), other.network.start()]);
  let count = 0;
  const reaches = async (from: typeof one, to: typeof one): Promise<void> => {
    const first = count;
    await pollUntil(() => {
      void from.network.publish('news', Buffer.from(String(count++)));
      return to.heard.some((text) => Number(text) >= first);
    });
  };

  // The jump begins and ends between two sweeps.
  const machineTime = Date.now;
  const ahead = vi.spyOn(Date, 'now').mockImplementation(() => machineTime() + 3_600_000);
  await one.network.publish('news', Buffer.from('early'));
  await other.network.connect(one.network.addresses()[0] as string, { timeoutMs: 10_000 });
  await reaches(one, other);
  await reaches(other, one);
  ahead.mockRestore();
  one.sweep();
  if (which === 'both nodes') other.sweep();

  await reaches(one, other);
  await reaches(other, one);
  // Gossipsub does not send a message whose id it still has.
  await one.network.publish('news', Buffer.from('early'));
  await reaches(one, other);
  expect(other.heard).toContain('early');
  expect(lost).toEqual([]);
});
