/** A hybrid member takes an invitation. Both run on one machine, where members would find each other. */
import { randomBytes } from 'node:crypto';
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { ifThere } from '../../src/storage/whole-file.ts';
import { temporaryFolder } from './folders.ts';
import { lastRelease, releasedPackage } from './releases.ts';
import { RemoteNode } from './remote-node.ts';
import { secretOfOffice } from './shop-work.ts';

async function foundIn(folder: string, texts: readonly string[]): Promise<string[]> {
  const files = (await readdir(folder, { recursive: true, withFileTypes: true })).filter((entry) => entry.isFile());
  const contents = await Promise.all(files.map(({ parentPath, name }) => ifThere(readFile(join(parentPath, name)))));
  return texts.filter((text) => contents.some((content) => content?.includes(text)));
}

test('a member of the last release keeps its data, calls and outbox, and nothing of the mesh', async () => {
  const released = await releasedPackage(lastRelease);
  await using stack = new AsyncDisposableStack();
  const { folder: state } = stack.use(temporaryFolder());
  const start = (from: string | undefined, options: object) => stack.use(new RemoteNode({ from, state, options }));
  const [networkKey, nextKey] = [randomBytes(32).toString('hex'), randomBytes(32).toString('hex')];
  const secrets = [secretOfOffice, nextKey];
  const onDiskOfShop = () => foundIn(join(state, 'default/zones/shop'), secrets);

  const formerOffice = start(released, { networkKey });
  await formerOffice.call('openOffice');
  const member = start(released, { mode: 'hybrid', zone: 'shop', networkKey });
  await member.call('openShop');
  expect(await member.call('endOfSale', await member.call('beginSale', 'tea'))).toBe(1);
  await formerOffice.call('changeNetworkKey', nextKey);
  await expect.poll(onDiskOfShop).toEqual(secrets);
  const tokenOfMesh = await member.call('grantBooks');
  await formerOffice.kill();
  const token = await member.call('grantTill');
  const open = await member.call('beginSale', 'coffee');
  await member.call('keepInOutbox', 'cake');
  await member.kill();

  const office = start(undefined, { networkKey: nextKey, acceptLinks: ['127.0.0.1:0'] });
  await office.call('openOffice');
  const options = { mode: 'hybrid', link: await office.call('invite') };
  const shop = start(undefined, options);
  await shop.call('openShop');
  expect(await shop.call('endOfSale', open)).toBe(2);
  expect(await shop.call('holderOf', token)).toBe('cashier');
  expect(await office.call('takeOrder')).toBe('cake');
  await expect.poll(async () => (await office.call('booked')).toSorted()).toEqual(['cake', 'coffee', 'tea']);

  expect(await shop.call('members')).toHaveLength(1);
  await expect.poll(onDiskOfShop).toEqual([]);
  await expect(start(undefined, options).call('openShop')).rejects.toThrow('belongs to another process');

  expect(await office.call('holderOf', tokenOfMesh)).toBe('cashier');
  await office.call('changeNetworkKey', randomBytes(32).toString('hex'));
  const keyOfHub = await office.call('changeOtherKeys');
  await expect(office.call('holderOf', tokenOfMesh)).rejects.toMatchObject({ code: 'NOT_PERMITTED' });
  await expect.poll(() => shop.call('keyOfHub')).toBe(keyOfHub);
  expect(await shop.call('endOfSale', await shop.call('beginSale', 'bun'))).toBe(3);
  expect(shop.logged).toBe('');
});
