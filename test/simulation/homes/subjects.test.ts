/** A user whose agents live in the root and in a home. */
import { expect, it } from 'vitest';
import { redacted } from '../../../src/base/access/redact.ts';
import { defineAgent } from '../../../src/index.ts';
import { simulateMesh } from '../../../src/testing.ts';

const kind = (name: string, home?: 'byKey') =>
  defineAgent({
    name,
    ...(home && { home }),
    state: { text: '' },
    actions: { note: ({ state }, text: string) => void Object.assign(state, { text }) },
  });
const [profile, cart] = [kind('profile'), kind('cart', 'byKey')];

it('limits, usage, export and erasure reach each home, and name one that is away', async () => {
  await using sim = await simulateMesh({ nodes: [{}, { mode: 'hybrid', zone: 'shop' }], validators: 1 });
  const [{ access, agents }, shop] = sim.nodes;
  agents.host(profile);
  shop.agents.host(cart);
  await sim.advance(5_000);
  const hers = agents.get(cart, 'shop/ada');
  await agents.get(profile, 'ada').note('p'.repeat(10_000), { subject: 'ada' });
  await hers.note('c'.repeat(10_000), { subject: 'ada' });
  expect((await access.usage())[0]?.storedBytes).toBeGreaterThan(40_000);
  const exported = (await Array.fromAsync(access.export('ada'))).filter(({ type, value }) => type === 'agent' && value);
  expect(exported.map(({ name }) => name)).toEqual(['profile/ada', hers.id]);

  const client = await access.verify(await access.grant({ subject: 'ada', limits: { storedBytes: 20_000 } }));
  await access.gate.stateLimits(client, { verb: 'call', resource: 'agents', name: hers.id });
  const refusal = await hers.note('more', { subject: 'ada' }).catch(redacted);
  expect(refusal).toMatchObject({ code: 'LIMIT_EXCEEDED', data: { limit: 'storedBytes' } });

  sim.partition([shop]);
  const away = { code: 'NO_QUORUM', data: { absent: ['shop'] } };
  await expect(access.usage()).rejects.toMatchObject(away);
  await expect(Array.fromAsync(access.export('ada'))).rejects.toMatchObject(away);
  await expect(access.erase('ada')).rejects.toMatchObject(away);
  await expect(access.ban('ada', { work: 'cancel' })).rejects.toMatchObject(away);
  expect(await agents.inspect('profile/ada')).toBeUndefined();
  sim.heal();
  await sim.advance(30_000);
  expect([await access.erase('ada'), await access.usage()]).toEqual([{ erased: 1, kept: [] }, []]);
});
