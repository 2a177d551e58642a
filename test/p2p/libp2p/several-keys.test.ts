import { expect, it, onTestFinished } from 'vitest';
import { createIdentity } from '../../../src/base/identity/identity.ts';
import { Libp2pNetwork } from '../../../src/p2p/libp2p/network.ts';

const [former, next, other] = ['a1'.repeat(32), 'b2'.repeat(32), 'c3'.repeat(32)];

async function network(keys: readonly string[], listen: string[] = []): Promise<Libp2pNetwork> {
  const options = { meshName: 'm', version: '0', epoch: 1, networkKey: former, listen };
  const made = new Libp2pNetwork({
    ...options,
    identity: createIdentity(),
    onError: (error) => expect.soft(error).toBeUndefined(),
  });
  onTestFinished(() => made.stop());
  made.setKeys(keys);
  await made.start();
  return made;
}

it.each(['tcp/0', 'tcp/0/ws'])('nodes that are one step apart in a rotation connect over %s', async (transport) => {
  const steps = [[former], [former, next], [next, former], [next]];
  const listener = await network([former], [`/ip4/127.0.0.1/${transport}`]);
  const dial = async (keys: string[]) =>
    (await network(keys)).connect(listener.addresses()[0] as string, { timeoutMs: 10_000 });
  for (const [at, keys] of steps.entries()) {
    listener.setKeys(keys);
    for (const theirs of steps.slice(Math.max(0, at - 1), at + 2)) expect(await dial(theirs)).toBe(listener.self);
    await expect(dial([at === 3 ? former : other])).rejects.toMatchObject({ code: 'WRONG_NETWORK_KEY' });
  }
  const holders = listener.peers().slice(0, 1);
  listener.setKeys([next], new Set(holders));
  await expect.poll(() => listener.peers()).toEqual(holders);
});
