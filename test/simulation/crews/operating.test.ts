/** What an operator sees of a crew, at a device and at the hub, and whether the advice of health works. */
import { expect, it, onTestFinished, vi } from 'vitest';
import { serveControl } from '../../../src/admin.ts';
import type { NodeLinks } from '../../../src/features/links/node/node-links.ts';
import { LinkSession } from '../../../src/features/links/session/session.ts';
import type { Mesh } from '../../../src/index.ts';
import { figures, type Now } from '../../../src/node/telemetry/figures.ts';
import { run } from '../../cli/ran.ts';
import { runtimeFolder } from '../../cli/runtime-folder.ts';
import { findingOf, seam, until } from '../links/bare-link.ts';
import { device, grant, reaches, shop, tell } from './shop.ts';

/** A shop at whose nodes a test types commands. */
async function operated(...given: Parameters<typeof shop>) {
  const runtime = runtimeFolder('quorate-crews-');
  onTestFinished(() => runtime.remove());
  const world = await shop(...given);
  async function type(mesh: Mesh, line: string): Promise<string> {
    await using _ = await serveControl(mesh);
    const { out, err } = await run(...line.replace(/^quorate /, '').split(' '));
    return out + err;
  }
  return {
    ...world,
    type,
    /** Waits for a finding, and resolves with it and the commands in its advice. */
    async warning(mesh: Mesh, check: string) {
      await until(world.sim, () => findingOf(mesh, check));
      const { found, advice = '' } = findingOf(mesh, check)!;
      return { found, advice, commands: advice.match(/quorate [^']*/g) ?? [] };
    },
    untilWell: (mesh: Mesh) => until(world.sim, () => mesh.health().findings.length === 0),
  };
}

const linkOf = async (mesh: Mesh, name: string) => (await mesh.links.list()).find((link) => link.name === name)!;

function metricOf(mesh: Mesh, metric: string): number[] {
  const now = { crew: (seam(mesh) as NodeLinks).crewReadings() } as Now;
  return Array.from(figures.find(({ name }) => name === metric)?.read?.(now) ?? [], ([value]) => value);
}

it('a device shows its hub first, and then each neighbour with what waits for it', async () => {
  await using world = await operated(['a', 'b', 'c', 'd', 'e']);
  const { sim, office, devices, type } = world;
  const [a, b, c] = devices;
  await office.links.invite('f', { grant, crew: 'shop' });
  await office.access.ban('link:d');
  expect(await type(a, 'access ban link:e')).toBe('banned\n');
  await c.stop();
  await sim.advance(1_000);
  const { lastSeenAt } = await linkOf(a, 'c');
  await tell(a, 'till/c', 1, 2, 3);
  await sim.advance(120_000);

  expect(await a.links.list()).toMatchObject([
    { name: 'hub', state: 'online', crew: 'shop', backlog: { outgoing: 0 } },
    { name: 'b', isNeighbour: true, state: 'online', key: await b.links.key() },
    { name: 'c', state: 'offline', lastSeenAt: lastSeenAt ?? 'a time', backlog: { outgoing: 3 } },
    { name: 'd', state: 'banned' },
    { name: 'e', state: 'banned' },
    { name: 'f', state: 'invited', lastSeenAt: undefined },
  ]);
  const words = 'shop: reaches b; offline: c; invited: f; banned: d, e; waiting: 3 for c';
  expect(await type(a, 'status')).toContain(words);
  expect(await type(a, 'doctor')).toContain(words);
  const listed = await type(a, 'links');
  expect(listed).toMatch(/^LINK.*\nhub +online.*\nb +online.*\nc +offline +.* ago +3 /);
  expect(listed).not.toContain('not reporting');
  expect(await type(a, 'channels')).toMatch(/^a → c +3 /m);
  expect([metricOf(a, 'quorate.neighbours'), metricOf(office, 'quorate.neighbours')]).toEqual([[1, 1], []]);
  expect(await a.homes.of('till/c')).toBe('c');
  expect([a.health().findings, office.health().findings]).toEqual([[], []]);

  sim.crash(office);
  await until(sim, () => !reaches(a, 'hub'));
  expect(await type(a, 'status')).toMatch(/the site a is not connected to its hub\n.*reaches b/);
});

it('every node of the hub shows who reaches whom, who links through whom, and what waits or is carried', async () => {
  await using world = await operated(['a', 'b', 'c', 'd']);
  const { sim, office, devices, type } = world;
  const [a, b, c, d] = devices;
  const other = await sim.add({});
  await sim.advance(15_000);
  await d.stop();
  sim.partition([b], [office, other]);
  sim.partition([a], [c]);
  await until(sim, () => reaches(b, 'hub') && !reaches(a, 'c'));
  await tell(a, 'till/d', 1, 2);
  await until(sim, async () => (await linkOf(other, 'b')).via && (await linkOf(other, 'b')).crewReport?.carried.length);
  await sim.advance(15_000);

  const { via } = await linkOf(b, 'hub');
  expect(await type(b, 'status')).toContain(`is connected to its hub through ${via}`);
  expect(await other.links.list()).toMatchObject([
    { backlog: { incoming: 0 }, crewReport: { reaches: ['b'], waiting: [{ to: 'd', messages: 2 }], carried: [] } },
    { via, crewReport: { reaches: ['a', 'c'], waiting: [], carried: [{ to: 'd', messages: 2 }] } },
    { crewReport: { reaches: ['b'] } },
    { state: 'offline', crewReport: { reaches: ['a', 'b', 'c'] }, carried: [{ from: 'a', messages: 2 }] },
  ]);
  const shown = await type(other, 'crews shop');
  expect(shown).toMatch(/^a +direct +b +2 for d +– +\d.* ago$/m);
  expect(shown).toMatch(new RegExp(`^b +through ${via} +a, c +– +2 for d `, 'm'));
  expect(shown).toContain('No site that is online reaches d.\nThe hub carries 2 for d.');
  const summary = '3 online, 1 offline; 1 linked through a neighbour; 2 messages';
  for (const command of ['crews', 'status', 'doctor']) expect(await type(office, command)).toContain(summary);
  expect(await type(office, 'links')).toMatch(/^b +online through [ac] .*carried here: 2 for d$/ms);
  expect(await type(office, 'links b')).toMatch(/^crew +shop\n +reaches a, c .*\n +carried there: 2 for d$/m);
  expect(await type(b, 'status')).toContain('carries 2 for d');
  expect(metricOf(b, 'quorate.carried')).toEqual([(await linkOf(b, 'd')).carried?.[0]?.bytes]);
  expect(await type(a, 'status')).not.toContain('carries');
});

it('an idle crew reports nothing, a flapping neighbour costs the hub no command, and a site needs to consent', async () => {
  await using world = await shop(['a', 'b', device('c', { offer: { agents: ['till/c'] } })]);
  const { sim, office, devices } = world;
  const [a, b] = devices;
  await sim.advance(120_000);
  using ask = vi.spyOn(LinkSession.prototype, 'ask');
  const reports = () => ask.mock.calls.filter(([name]) => name === 'link.report').map(([, input]) => input);
  const commands = () => office.status().coordination.replica?.executed ?? Number.NaN;
  const before = commands();
  await sim.advance(400_000);
  const whileIdle = commands() - before;
  expect(reports()).toEqual([]);

  for (let round = 0; round < 2; round++) {
    sim.partition([a], [b]);
    await sim.advance(100_000);
    expect((await linkOf(office, 'a')).crewReport?.reaches).toEqual(['c']);
    sim.heal();
    await sim.advance(100_000);
    expect((await linkOf(office, 'a')).crewReport?.reaches).toEqual(['b', 'c']);
  }
  expect(reports()).toHaveLength(8);
  expect(commands() - before).toBeLessThanOrEqual(2 * whileIdle + 1);
  expect(await linkOf(office, 'c')).not.toHaveProperty('crewReport');
});

it('messages for a site that is banned or has left are a warning, and each step of its advice ends that', async () => {
  await using world = await operated();
  const { sim, office, devices, type, warning } = world;
  const [a, b] = devices;
  await tell(a, 'till/b', 0);
  await world.untilNoted(b, 'till/b', [0]);
  await office.access.ban('link:b');
  await until(sim, () => !reaches(a, 'b'));
  await tell(a, 'till/b', 1);
  const banned = await warning(a, 'crew messages');
  expect(banned.found).toBe("1 message waits for the site 'b', which the hub has banned");
  await warning(office, 'site channels');
  await type(office, banned.commands[0]!);
  await world.untilNoted(b, 'till/b', [0, 1]);
  await world.untilWell(a);
  expect(await type(a, 'channels discard b')).toBe('Discarded 0 messages.\n');

  world.split([office, b]);
  await until(sim, () => !reaches(a, 'b'));
  await tell(a, 'till/b', 2, 3);
  await office.links.crews.remove('shop', 'b');
  sim.heal();
  const left = await warning(a, 'crew messages');
  expect(left.found).toBe("2 messages wait for the site 'b', which is no longer in the crew");
  expect(left.commands).toEqual(['quorate crews add shop b', 'quorate channels discard b --home a']);
  expect(await type(a, left.commands[1]!)).toBe('Discarded 2 messages.\n');
  const lost = await warning(a, 'zone losses');
  expect(lost.commands).toEqual(['quorate channels acknowledge b --home a']);
  expect(await type(a, lost.commands[0]!)).toContain('The channel to b no longer');
  await world.untilWell(a);

  await type(office, left.commands[0]!);
  await tell(a, 'till/b', 4);
  await world.untilNoted(b, 'till/b', [0, 1, 4]);
});

it('a device that looks for neighbours warns while its site is in no crew, and counts what waits before it knows', async () => {
  await using world = await operated([]);
  const { sim, office, type } = world;
  const invitation = await office.links.invite('a', { grant });
  sim.partition([office]);
  const a = world.deploy(await sim.add({ link: { invitation, neighbours: true } }));
  await tell(a, 'ledger/a', 1, 2);
  await sim.advance(10_000);
  expect([findingOf(a, 'crew'), (await linkOf(a, 'hub')).backlog.outgoing]).toEqual([undefined, 2]);
  sim.heal();
  const { found, commands } = await world.warning(a, 'crew');
  expect(found).toContain('is in no crew');
  await type(office, commands[0]!.replace('CREW', 'shop'));
  await world.untilWell(a);
});

it('the hub names members that cannot take part, and says that a restore holds back the rosters', async () => {
  await using world = await operated(['a', { zone: 'partner', link: { grant }, mode: 'cluster' }]);
  const { sim, office, type } = world;
  await sim.advance(10_000);
  expect(findingOf(office, 'crews')).toBeUndefined();
  await office.links.crews.add('shop', 'partner');
  const { found, commands } = await world.warning(office, 'crews');
  expect(found).toContain('partner is a linked cluster');
  await type(office, commands[0]!);
  await until(sim, () => !findingOf(office, 'crews'));

  const [restored] = await sim.restore(sim.backUp(office));
  expect((await world.warning(restored, 'restore')).advice).toContain('crews get no roster');
});
