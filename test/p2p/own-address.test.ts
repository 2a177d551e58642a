import type { LookupAddress } from 'node:dns';
import { lookup } from 'node:dns/promises';
import { expect, test } from 'vitest';
import { isOfThisMachine, lookupOthersBy } from '../../src/p2p/own-address.ts';

const all = ['127.0.0.1', '203.0.113.7', '203.0.113.8'].map((address) => ({ address, family: 4 }));
/** `quorate` is the name of a service: it leads to all nodes of a mesh. */
const resolve = async (host: string, options: { readonly all: true }): Promise<LookupAddress[]> =>
  host === 'quorate' ? all : lookup(host, options);

test.each([
  ['/ip4/127.0.0.1/tcp/1', true],
  ['/ip4/127.0.1.1/tcp/4700', true],
  ['/dns4/localhost/tcp/4701', true],
  ['/ip4/203.0.113.7/tcp/4700', false],
])('%s is an address of this machine: %s', async (address, expected) => {
  expect(await isOfThisMachine(address)).toBe(expected);
});

test('the name of all machines of a mesh is not that of this one', async () => {
  expect(await isOfThisMachine('/dns4/quorate/tcp/4700', resolve)).toBe(false);
});

test('of the machines behind a name, this one is dialled last', async () => {
  const find = (host: string, options: object): Promise<unknown> =>
    new Promise((found, reject) => {
      lookupOthersBy(resolve)(host, options, (error, addresses) => (error === null ? found(addresses) : reject(error)));
    });
  const found = (await find('quorate', { all: true })) as LookupAddress[];
  expect(found.map(({ address }) => address)).toEqual(['203.0.113.7', '203.0.113.8', '127.0.0.1']);
  expect(await find('quorate', {})).toBe('203.0.113.7');
  expect(await find('127.0.0.1', {})).toBe('127.0.0.1');
  await expect(find('no-such-host.invalid', {})).rejects.toThrow();
});
