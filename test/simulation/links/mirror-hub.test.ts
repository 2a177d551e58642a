/** What a hub refuses of a mirror's requests, and what a fleet of mirrors costs it. */

import { expect, it, vi } from 'vitest';
import { defaultLimits } from '../../../src/base/access/grant.ts';
import {
  changesRequest,
  differenceRequest,
  entryRequest,
  headsRequest,
  type Listing,
  matchRequest,
  parcelRequest,
  variableRequest,
} from '../../../src/features/links/mirrors/protocol.ts';
import { parcelCodec } from '../../../src/features/links/mirrors/variables/parcel.ts';
import { linksOf, NodeLinks } from '../../../src/features/links/node/node-links.ts';
import type { LinkContext } from '../../../src/features/links/wire/links.ts';
import type { Mesh } from '../../../src/index.ts';
import { CommandClient } from '../../../src/protocols/store/client/client.ts';
import { simulateMesh } from '../../../src/testing.ts';
import { size } from '../seeds.ts';
import { findingOf, quiet, shopWith, until } from './mirrors.ts';

const flagOf = (mesh: Mesh, name = 'flag') => mesh.variables.boolean(name, { learn: true });
const trialsOf = (mesh: Mesh): number | undefined => flagOf(mesh).explain().learnt?.trials;

function sumsOf(rated: number): Uint8Array {
  const scores = { issued: 0, failed: 0, rated, sum: rated, squares: rated };
  const rows = [{ point: '{"":true}', context: '', lanes: 1, from: 1, until: 1, ...scores }];
  return parcelCodec.encode({ since: 0, ranges: [], tally: { rows, reporters: [] } });
}

it("a site gets nothing beyond its grant, and none of the mesh's own maps", async () => {
  const variables = [
    { name: 'flag', can: ['read', 'report'] },
    { name: 'shown', can: ['read'] },
  ] as const;
  await using sim = await simulateMesh({ nodes: [quiet, shopWith({ maps: [{ prefix: 'quorate/' }], variables })] });
  const [office, shop] = sim.nodes;
  for (const name of ['flag', 'shown', 'hidden']) flagOf(office, name);
  await sim.advance(1_000);
  const links = linksOf(shop.links);
  const codeOf = (answer: Promise<unknown>) => answer.then(String, (error: { code: string }) => error.code);
  const send = (name: string, id: number, sums: Uint8Array) => links.ask('hub', parcelRequest, { name, id, sums });
  const beyond = ['wages', 'quorate/ticket-keys'].flatMap((name): Promise<unknown>[] => [
    links.ask('hub', changesRequest, { name, cursor: 0 }),
    links.ask('hub', matchRequest, { name, digest: 1 }),
    links.ask('hub', differenceRequest, { name, fingerprints: [] }),
    links.ask('hub', entryRequest, { name, key: 'a' }),
  ]);
  beyond.push(links.ask('hub', variableRequest, { name: 'hidden' }), send('shown', 1, sumsOf(1)));
  expect(new Set(await Promise.all(beyond.map(codeOf)))).toEqual(new Set(['NOT_PERMITTED']));
  expect(await codeOf(Array.fromAsync(links.follow('hub', headsRequest, { digest: 0 })))).toBe('RATE_LIMITED');
  expect(await codeOf(send('flag', 1, new Uint8Array(9)))).toBe('INVALID_ARGUMENT');

  await send('flag', 1, sumsOf(50_000));
  await send('flag', 1, sumsOf(50_000));
  expect(await codeOf(send('flag', 2, sumsOf(1)))).toBe('RATE_LIMITED');
  expect(trialsOf(office)).toBe(50_000);
});

it('a site says so if its grant covers too many maps', async () => {
  await using sim = await simulateMesh({ nodes: [quiet, shopWith({})] });
  const [office, shop] = sim.nodes;
  await Promise.all(Array.from({ length: 1_001 }, (_, map) => office.coordination.map(`m/${map}`).set('a', 1)));
  await office.links.setGrant('shop-7', { maps: [{ prefix: 'm/' }] });
  await until(sim, () => findingOf(shop, 'mirror'));
  expect(findingOf(shop, 'mirror')).toContain('at most 1000 maps');
});

it('a fleet shares the reads of a change, and each of its parcels counts once', async () => {
  // The sites are calls of the hub's handlers.
  const handlers = new Map<string, (input: never, context: LinkContext) => unknown>();
  const { start } = NodeLinks.prototype;
  using _start = vi.spyOn(NodeLinks.prototype, 'start').mockImplementation(function (this: NodeLinks, late) {
    vi.spyOn(this, 'serve').mockImplementation((request, handler) => void handlers.set(request.name, handler));
    return start.call(this, late);
  });
  await using sim = await simulateMesh({ nodes: [{ ...quiet, acceptLinks: true }] });
  const [office] = sim.nodes;
  const count = size(300, 2_000);
  const sites = Array.from({ length: count }, (_, site) => {
    const principal = { subject: `link:${site}`, limits: defaultLimits, may: () => true };
    const peer = { name: `${site}`, grant: { maps: ['prices'] }, principal };
    const context = { peer, signal: new AbortController().signal } as unknown as LinkContext;
    return (verb: string, input: object) => handlers.get(`mirror.${verb}`)?.(input as never, context);
  });
  await office.coordination.map('prices').set('tea', 3);
  const streams = sites.map((ask) => ask('heads', { digest: 0 }) as AsyncGenerator<Listing>);
  const [first] = await Promise.all(streams.map((stream) => stream.next()));
  const next = Promise.all(streams.map((stream) => stream.next()));
  await sim.advance(1_000);

  using query = vi.spyOn(CommandClient.prototype, 'query');
  await office.coordination.map('prices').set('tea', 4);
  await next;
  const pages = await Promise.all(
    sites.map((ask) => ask('changes', { name: 'prices', cursor: first?.value.heads[0][2] })),
  );
  expect(pages.at(-1)).toMatchObject({ changes: [['tea', Uint8Array.of(4)]] });
  const kinds = query.mock.calls.map(([{ kind }]) => kind).filter((kind) => kind.startsWith('map.'));
  expect(kinds).toEqual(['map.heads', 'map.changes']);

  flagOf(office).report(1, { value: true });
  const twice = [...sites, ...sites];
  while (twice.length > 0) {
    const some = twice.splice(0, Math.min(count, 1_000));
    await Promise.all(some.map((ask) => ask('parcel', { name: 'flag', id: 1, sums: sumsOf(1) })));
  }
  await sim.advance(10_000);
  expect(trialsOf(office)).toBe(count + 1);
});
