/** What a call and a change of the registry cost. Virtual time passes only on the network and in timers. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { controlProtocol } from '../../../src/p2p/detector/frames.ts';
import { SimulatedNetwork } from '../../../src/p2p/simulated/network.ts';
import { callProtocol } from '../../../src/protocols/messaging/frames.ts';
import { simulateMesh } from '../../../src/testing.ts';
import { count } from './count.ts';

const latency = 1;
const nothing = { commands: {}, queries: {}, commits: 0, frames: {}, syncs: 0 };

async function settled() {
  const mesh = await simulateMesh({ nodes: 2, latency });
  onTestFinished(async () => mesh[Symbol.asyncDispose]());
  const [host, other] = mesh.nodes;
  const agent = await host.registry.register('echo', (text: string) => text, { capabilities: ['echo'] });
  await mesh.advance(10_000);
  /** Leaves out the probes of the failure detector, which go on meanwhile. */
  const cost = async (job: () => Promise<unknown>) => {
    const began = mesh.now;
    const counts = await count(job);
    return {
      ...counts,
      frames: { ...counts.frames, [controlProtocol]: undefined },
      hops: (mesh.now - began) / latency,
    };
  };
  return { other, agent, cost };
}

test('a call takes one frame each way, and waits for no timer', async () => {
  const { other, cost } = await settled();
  const call = () => other.call('echo', 'hello');
  await call(); // Opens the channel.
  expect(await cost(call)).toEqual({ ...nothing, frames: { [callProtocol]: 2 }, hops: expect.closeTo(2) });
});

test('a change takes one broadcast, and waits for no timer', async () => {
  const { other, agent, cost } = await settled();
  const seen = async (): Promise<void> => {
    for await (const { type } of other.registry.watch()) if (type === 'update') return;
  };
  using broadcasts = vi.spyOn(SimulatedNetwork.prototype, 'publish');
  const change = () => Promise.all([seen(), agent.update({ custom: { load: 1 } })]);
  expect(await cost(change)).toEqual({ ...nothing, hops: expect.closeTo(1) });
  expect(broadcasts).toHaveBeenCalledOnce();
});
