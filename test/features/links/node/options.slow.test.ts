import { expect, it } from 'vitest';
import { createIdentity } from '../../../../src/base/identity/identity.ts';
import { encodeInvitation } from '../../../../src/features/links/wire/invitation.ts';
import type { MeshOptions } from '../../../../src/index.ts';
import { resolveOptions } from '../../../../src/node/resolve-options.ts';

const link = encodeInvitation({
  name: 'shop-7',
  mesh: 'default',
  addresses: ['/ip4/127.0.0.1/tcp/4710'],
  hubKey: createIdentity().id,
  generation: 0,
  secret: new Uint8Array(32),
});
const env = { QUORATE_LINK: link };

it('takes the mode, name, zone and home from an invitation, and opens no port', () => {
  const site = {
    mode: 'hybrid',
    name: 'shop-7',
    zone: 'shop-7',
    home: 'shop-7',
    listen: [],
    link: { invitation: link },
  };
  expect(resolveOptions({ link })).toMatchObject(site);
  expect(resolveOptions({}, env)).toMatchObject(site);
  expect(resolveOptions({ link: { offer: {} } }, env)).toMatchObject(site);
});

it('leaves a partner its own zone and port', () => {
  const partner = resolveOptions({ mode: 'cluster', mesh: 'acme', zone: 'eu', link });
  expect(partner).toMatchObject({ home: 'shop-7', zone: 'eu', listen: ['/ip4/127.0.0.1/tcp/0'] });
});

it.each<MeshOptions>([{ mode: 'local' }, { link: false }])('ignores the variable with %o', (options) => {
  expect(resolveOptions(options, env)).not.toHaveProperty('link');
});

it('takes a proxy from its option or its own variable, and quotes no invalid one', () => {
  const proxyOf = (given: object, more: object) => resolveOptions({ link: given }, { ...env, ...more }).link?.proxy;
  const own = { QUORATE_LINK_PROXY: 'http://a:1' };
  expect(proxyOf({}, own)).toBe('http://a:1');
  expect(proxyOf({ proxy: 'https://b' }, own)).toBe('https://b');
  expect(proxyOf({ proxy: false }, own)).toBeUndefined();
  expect(proxyOf({}, { HTTPS_PROXY: 'http://a:1', QUORATE_LINK_PROXY: '' })).toBeUndefined();
  expect(() => proxyOf({}, { QUORATE_LINK_PROXY: 'ada:sesame@a:1' })).toThrow(/^(?!.*sesame).*QUORATE_LINK_PROXY/s);
});

it('takes the neighbours from their option or their variable', () => {
  const neighboursOf = (given: object, QUORATE_NEIGHBOURS: string, more = {}) =>
    resolveOptions({ link: given, ...more }, { ...env, QUORATE_NEIGHBOURS }).link?.neighbours;
  expect(neighboursOf({}, 'true')).toEqual({ addresses: [], multicast: true });
  expect(neighboursOf({}, '127.0.0.2, 127.0.0.3:1')?.addresses).toEqual([
    '/ip4/127.0.0.2/tcp/4712',
    '/ip4/127.0.0.3/tcp/1',
  ]);
  expect(neighboursOf({ neighbours: true }, '127.0.0.2')?.addresses).toEqual([]);
  for (const off of ['', 'false']) expect(neighboursOf({}, off)).toBeUndefined();
  expect(neighboursOf({ neighbours: false }, 'true')).toBeUndefined();
  for (const wrong of ['a b', '1', 'yes'])
    expect(() => neighboursOf({}, wrong)).toThrow(/QUORATE_NEIGHBOURS.*true, false/);
  expect(() => neighboursOf({}, 'true', { mode: 'cluster', mesh: 'acme' })).toThrow(/QUORATE_NEIGHBOURS.*hybrid/);
});

it.each<[string, object]>([
  ['link.proxy', { link: { invitation: link, proxy: `socks5://ada:${link}@proxy.example` } }],
  ['link.proxy', { link: { invitation: link, proxy: `http://ada:12#${link}@proxy.example` } }],
  ['link.pingMs', { link: { invitation: link, pingMs: 30 } }],
  ['acceptLinks.pingTimeoutMs', { mode: 'cluster', acceptLinks: { listen: ['4710'], pingTimeoutMs: Infinity } }],
  ['acceptLinks.announce.0', { mode: 'cluster', acceptLinks: { listen: ['4710'], announce: ['wss://a.example/b?c'] } }],
  ['acceptLinks', { mode: 'cluster', acceptLinks: ['wss://127.0.0.1:0/links'] }],
  ['bootstrap.0', { mode: 'cluster', bootstrap: ['wss://a.example/b'] }],
  ['link', { link, mode: 'local' }],
  ['link', { link: link.slice(0, -5) }],
  ['link', { link: 7 }],
  ['link.invitation', { link: {} }],
  ['link.offer.subject', { link: { invitation: link, offer: { subject: 'ada' } } }],
  ['zone', { link, zone: 'shop-8' }],
  ['home', { link, home: 'shop-8' }],
  ['mesh', { link, mode: 'cluster' }],
  ['mirrorAccess', { link, mirrorAccess: true }],
  ['coordination.validators', { link, coordination: { validators: ['self'] } }],
  ['acceptLinks', { link, mode: 'cluster', mesh: 'acme', acceptLinks: ['127.0.0.1:0'] }],
  ['acceptLinks', { acceptLinks: ['127.0.0.1:0'] }],
  ['acceptLinks', { mode: 'cluster', acceptLinks: [] }],
  ['acceptLinks.listen', { mode: 'cluster', acceptLinks: { announce: ['127.0.0.1:4710'] } }],
])('refuses %s (case %#), and does not quote the secret', (field, options) => {
  expect(() => resolveOptions(options)).toThrow(
    expect.objectContaining({
      data: { fields: { [field]: expect.any(String) } },
      message: expect.not.stringContaining(link.slice(10, 30)),
    }),
  );
});
