/** Hybrid members during a rolling upgrade from 0.6.0, which has an outbox and `replicate: 'zone'`. */
import { expect, it } from 'vitest';
import type { Mesh, MeshOptions } from '../../src/index.ts';
import { addressOf, directory, node, quiet } from '../mesh/mesh-nodes.ts';
import { pollUntil } from '../mesh/poll.ts';
import { freeAddress } from './hosts.ts';
import { outboxOf } from './outbox-work.ts';
import { released } from './released-mesh.ts';

const old = (options: MeshOptions): Promise<Mesh> => released(options, 'f4040973');
const shop = { mode: 'hybrid', zone: 'shop', discover: false } as const;
const alone = { coordination: { validators: ['self'] }, discover: false } as const;

it.each([
  ['an upgraded sender to a receiver of 0.6.0', node, old],
  ['a sender of 0.6.0 to an upgraded receiver', old, node],
])('%s: an entry whose answer was lost runs once, although both restart', async (_, startTill, startOffice) => {
  const address = await freeAddress();
  const ofOffice = { ...alone, dataDir: await directory(), listen: [address] };
  const ofTill = { ...shop, dataDir: await directory(), bootstrap: [address] };
  const heard: unknown[] = [];
  const answer = Promise.withResolvers<void>();
  const openOffice = async (): Promise<Mesh> => {
    const office = await startOffice(ofOffice);
    await office.registry.register('desk', async (message) => {
      heard.push(message);
      await answer.promise;
    });
    return office;
  };
  const first = await openOffice();
  const till = await old(ofTill);
  for (const number of [1, 2]) await outboxOf(till).cast('desk', number);
  await pollUntil(() => heard.length > 0);
  await till.stop();
  answer.resolve();
  await first.call('desk', 'between');
  await first.stop();

  await openOffice();
  await startTill(ofTill);
  await pollUntil(() => heard.includes(2));
  expect(heard).toEqual([1, 'between', 2]);
});

it("a node with replicate: 'zone' is told why it is refused, and loses nothing", async () => {
  const [ofOffice, ofDevice]: [string[], string[]] = [[], []];
  const logTo = (lines: string[]) => ({ ...quiet, warn: (text: string) => void lines.push(text) });
  const office = await node({ ...alone, dataDir: await directory(), logger: logTo(ofOffice) });
  const heard: unknown[] = [];
  await office.registry.register('desk', (message) => void heard.push(message));
  const options = { ...shop, dataDir: await directory(), bootstrap: [addressOf(office)], logger: logTo(ofDevice) };
  const device = await old({ ...options, replicate: 'zone' } as MeshOptions);
  const isTold = (lines: string[]): boolean => lines.some((line) => line.includes('without that option'));
  await pollUntil(() => isTold(ofOffice) && isTold(ofDevice));
  expect(await device.coordination.counter('sold', { scope: 'home' }).add(1)).toBe(1);
  await outboxOf(device).cast('desk', 'tea');
  await device.stop();

  const member = await old(options);
  await pollUntil(() => heard.length > 0);
  expect([heard, await member.coordination.counter('sold', { scope: 'home' }).get()]).toEqual([['tea'], 1]);
});
