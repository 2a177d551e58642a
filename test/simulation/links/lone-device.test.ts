/** A device of a site reads the mirror and its link without the other devices. */
import { expect, it, onTestFinished } from 'vitest';
import { ignoring } from '../../../src/base/catching.ts';
import { seededRng } from '../../../src/base/runtime/clock.ts';
import { linksOf } from '../../../src/features/links/node/node-links.ts';
import type { Mesh } from '../../../src/index.ts';
import { type SimulatedMesh, simulateMesh } from '../../../src/testing.ts';
import { transports } from '../../access/transports.ts';
import { seeds } from '../seeds.ts';
import { contentsOf, quiet, until } from './mirrors.ts';

const grant = { maps: [{ name: 'prices', can: ['read'] }], variables: [{ prefix: '', can: ['read'] }] } as const;
const percent = { min: 0, max: 100, default: 0 };
const logo = new Uint8Array(200_000).map((_, index) => index % 251);
const pricesOf = (mesh: Mesh) => mesh.coordination.map('prices');
const teaAt = async (mesh: Mesh) => (await pricesOf(mesh).get('tea', { timeoutMs: 1_000 }))?.value;
const variantOf = (mesh: Mesh) => mesh.variables.choice('variant', { choices: ['a', 'b'], default: 'a', learn: true });
const volumeOf = (mesh: Mesh) => mesh.variables.float('volume', { ...percent, sync: 'strong' });
const validatorsOf = (mesh: Mesh) => mesh.coordination.status().zone?.validators ?? [];

/** Starts a hub and a shop in which three tills have seats, and all have the prices. */
async function shop({ tills = 3, seed = 1, link = {} } = {}): Promise<SimulatedMesh> {
  const till = { ...quiet, zone: 'shop', link: { grant, ...link }, coordination: { promoteUpTo: 3 } };
  const sim = await simulateMesh({ seed, nodes: [quiet, ...Array.from({ length: tills }, () => till)] });
  const [hub, ...devices] = sim.nodes as [Mesh, ...Mesh[]];
  await until(sim, () => devices.every((one) => validatorsOf(one).length === 3));
  // These come after the checkpoint of the last change of validators.
  await pricesOf(hub).set('logo', logo);
  await pricesOf(hub).set('tea', 350);
  await hub.variables.float('vat', percent).coordinate({ value: 19 });
  await volumeOf(hub).set(7);
  variantOf(hub);
  await sim.advance(10_000);
  return sim;
}

const tillsOf = (sim: SimulatedMesh) => sim.nodes.slice(1) as [Mesh, Mesh, Mesh, ...Mesh[]];

async function expectReadsAtOnce(sim: SimulatedMesh, till: Mesh): Promise<void> {
  const began = sim.now;
  expect(await contentsOf(till)).toEqual({ logo, tea: 350 });
  expect([await teaAt(till), await pricesOf(till).get('coffee')]).toEqual([350, undefined]);
  for await (const change of pricesOf(till).watch({ key: 'tea' })) {
    expect(change.value).toBe(350);
    break;
  }
  expect(await till.variables.float('vat', percent).get()).toBe(19);
  expect(await volumeOf(till).get()).toBe(7);
  expect(['a', 'b']).toContain(await variantOf(till).get());
  await linksOf(till.links).ready();
  expect(linksOf(till.links).grantAt('hub')).toMatchObject(grant);
  expect(sim.now - began).toBeLessThan(100);
}

it('the last till reads at once, also after a restart, although it had read nothing before', async () => {
  await using sim = await shop();
  const [first, second, last] = tillsOf(sim);
  for (const node of [sim.nodes[0] as Mesh, first, second, last]) sim.crash(node);
  await expectReadsAtOnce(sim, await sim.restart(last));
  await sim.advance(600_000);
  const [, , alone] = tillsOf(sim);
  await expectReadsAtOnce(sim, alone);
  expect(pricesOf(alone).mirror?.ageMs).toBeGreaterThanOrEqual(600_000);
  await expect(pricesOf(alone).get('tea', { consistency: 'linearizable' })).rejects.toMatchObject({
    code: 'NO_QUORUM',
  });
});

it('a till that has handed its seat over at closing time reads alone in the morning', async () => {
  await using sim = await shop({ tills: 4 });
  const first = tillsOf(sim).find((till) => validatorsOf(till).includes(till.id)) as Mesh;
  const others = tillsOf(sim).filter((till) => till !== first);
  await first.stop();
  await until(sim, () => !validatorsOf(others[0] as Mesh).includes(first.id));
  for (const node of [sim.nodes[0] as Mesh, ...others]) sim.crash(node);
  await expectReadsAtOnce(sim, await sim.restart(first));
});

it('a till without a seat reads from the last validator, and says why it cannot without one', async () => {
  await using sim = await shop({ tills: 4 });
  const isSeated = (till: Mesh): boolean => validatorsOf(till).includes(till.id);
  const [first, second, last] = tillsOf(sim).filter(isSeated) as [Mesh, Mesh, Mesh];
  const seatless = tillsOf(sim).find((till) => !isSeated(till)) as Mesh;
  for (const node of [sim.nodes[0] as Mesh, first, second]) sim.crash(node);
  await sim.advance(30_000);
  await expectReadsAtOnce(sim, seatless);
  sim.crash(last);
  await expect(teaAt(seatless)).rejects.toMatchObject({ code: 'NO_QUORUM', data: { reason: 'no-replica' } });
});

it('a till that starts beside the others has the prices that changed while it was off', async () => {
  await using sim = await shop();
  const [first, second] = tillsOf(sim);
  sim.crash(first);
  await pricesOf(sim.nodes[0] as Mesh).set('tea', 400);
  await until(sim, async () => (await teaAt(second)) === 400);
  expect(await teaAt(await sim.restart(first))).toBe(400);
});

it.each(seeds(6))('no read or watch goes back, through cuts and power losses (seed %i)', async (seed) => {
  await using sim = await shop({ tills: 4, seed });
  const rng = seededRng(seed);
  const hub = sim.nodes[0] as Mesh;
  const seen = [350, 350, 350, 350];
  const off = new Set<number>();
  const hasReplica = (till: Mesh): boolean => till.coordination.status().zone?.replica !== undefined;
  async function watch(at: number): Promise<void> {
    for await (const { value } of pricesOf(tillsOf(sim)[at] as Mesh).watch({ key: 'tea' }))
      seen[at] = Math.max(seen[at] as number, value as number);
  }
  const follow = (at: number) => void watch(at).catch(ignoring('STOPPED'));
  for (const at of seen.keys()) follow(at);
  let [price, answered] = [350, 0];
  for (let step = 0; step < 60; step++) {
    await pricesOf(hub).set('tea', ++price);
    await sim.advance(rng.below(4) === 0 ? 4_000 : rng.below(40));
    const at = rng.below(4);
    const till = tillsOf(sim)[at] as Mesh;
    const fault = rng.below(8);
    if (off.delete(at)) await sim.restart(till).then(() => follow(at));
    else if (fault === 0) {
      // Only a disk remembers what was read before a restart.
      if (!hasReplica(till)) seen[at] = 350;
      sim.crash(till);
      off.add(at);
    } else if (fault === 1) sim.partition([till]);
    else if (fault < 5) sim.heal();
    for (const [index, one] of tillsOf(sim).entries()) {
      if (off.has(index)) continue;
      const before = seen[index] as number;
      const read = await teaAt(one).then((value) => value ?? 0, ignoring('NO_QUORUM', 'NO_VALIDATORS'));
      if (read === undefined) continue;
      expect(read).toBeGreaterThanOrEqual(before);
      seen[index] = Math.max(seen[index] as number, read as number);
      answered += 1;
    }
  }
  expect(answered).toBeGreaterThan(120);
  sim.heal();
  for (const at of off) await sim.restart(tillsOf(sim)[at] as Mesh);
  for (const till of tillsOf(sim))
    await until(sim, async () => (await teaAt(till).catch(({ code }) => code)) === price);
});

/** Resolves with a till that has restarted alone, a valid token, and one that was revoked before. */
async function aloneWithTokens(sim: SimulatedMesh): Promise<[alone: Mesh, valid: string, revoked: string]> {
  const [first, second, last] = tillsOf(sim);
  const tokenOf = (subject: string) => first.access.grant({ subject, ...grant });
  const [valid, revoked] = [await tokenOf('ada'), await tokenOf('bob')];
  expect(await second.access.verify(revoked)).toMatchObject({ subject: 'bob' });
  await second.access.revoke({ token: revoked });
  await expect(second.access.verify(revoked)).rejects.toMatchObject({ data: { reason: 'revoked' } });
  await sim.advance(1_000);
  for (const node of [sim.nodes[0] as Mesh, first, second, last]) sim.crash(node);
  const alone = await sim.restart(last);
  await sim.advance(60_000);
  return [alone, valid, revoked];
}

it('a lone till accepts no token by default', async () => {
  await using sim = await shop();
  const [alone, valid] = await aloneWithTokens(sim);
  await expect(alone.access.verify(valid)).rejects.toMatchObject({ code: 'NO_QUORUM' });
});

it('with checkTokensAlone it serves its pages, and keeps the revocations', async () => {
  await using sim = await shop({ link: { checkTokensAlone: true } });
  const [alone, valid, revoked] = await aloneWithTokens(sim);
  const began = sim.now;
  expect(await alone.access.verify(valid)).toMatchObject({ subject: 'ada' });
  expect(sim.now - began).toBeLessThan(100);
  await expect(alone.access.verify(revoked)).rejects.toMatchObject({ data: { reason: 'revoked' } });
  alone.variables.float('vat', percent);
  for (const transport of Object.values(transports)) {
    const server = await transport(alone);
    onTestFinished(async () => void (await server.stop()));
    const ask = server.as(valid);
    const tea = { status: 200, body: { value: 350 } };
    expect(await ask('map/get', { map: 'prices', key: 'tea' })).toMatchObject(tea);
    expect(JSON.stringify(await ask('map/watch', { map: 'prices', prefix: 't' }))).toContain('"value":350');
    expect(await ask('map/list', { map: 'prices', prefix: 't' })).toMatchObject({ status: 200 });
    expect(await ask('variables/get', { name: 'vat' })).toMatchObject({ body: { variable: { value: 19 } } });
  }
});
