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

it.each<[string, object]>([
  ['link', { link, mode: 'local' }],
  ['link', { link: link.slice(0, -5) }],
  ['link', { link: 7 }],
  ['link.invitation', { link: {} }],
  ['link.offer.subject', { link: { invitation: link, offer: { subject: 'ada' } } }],
  ['zone', { link, zone: 'shop-8' }],
  ['home', { link, home: 'shop-8' }],
  ['mesh', { link, mode: 'cluster' }],
  ['mirrorAccess', { link, mirrorAccess: true }],
  ['replicate', { link, replicate: 'zone' }],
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
