/** Strangers and former members dial the port of Ada's site. Only a proof of a key in her roster gets anything. */
import { afterAll, expect, it, vi } from 'vitest';
import { createIdentity, type Identity } from '../../src/base/identity/identity.ts';
import { Crew } from '../../src/features/links/node/site/crew/crew.ts';
import { LinkSession } from '../../src/features/links/session/session.ts';
import { statement } from '../../src/features/links/wire/keys.ts';
import { type Roster, signRoster } from '../../src/features/links/wire/roster.ts';
import { SimulatedLinkTransport } from '../../src/p2p/link/simulated-transport.ts';
import { ManualClock } from '../manual-clock.ts';
import { crewGrant, device, reaches, shop } from '../simulation/crews/shop.ts';
import { seam, until } from '../simulation/links/bare-link.ts';

const reviews = vi.spyOn(Crew.prototype, 'review');
const dials = vi.spyOn(SimulatedLinkTransport.prototype, 'dial');
const devices = ['ada', 'bob', 'former', device('other', { crew: 'other' })];
const world = await shop(devices, { crews: { shop: crewGrant, other: crewGrant } });
afterAll(() => world[Symbol.asyncDispose]());
const { sim, office } = world;
const [ada] = world.devices;
const transport = dials.mock.contexts.at(-1) as SimulatedLinkTransport;

/** Returns what a thief finds on a device. */
function diskOf(site: string) {
  const isOwn = ({ roster, identity }: Crew): boolean =>
    identity !== undefined && roster?.keys.get(site) === identity.id;
  const { identity, roster } = (reviews.mock.contexts as Crew[]).find(isOwn) as Crew;
  return { identity: identity as Identity, roster: roster as Roster };
}

const [bob, former] = [diskOf('bob'), diskOf('former')];
await office.links.crews.remove('shop', 'former');
await until(sim, () => !reaches(ada, 'former'));
// The other crew's roster is then the newer one.
await office.links.crews.set('other', { agents: [{ prefix: '' }] });
await sim.advance(2_000);
const other = diskOf('other');
const stranger = createIdentity(new Uint8Array(32));

interface Port {
  readonly binding: Uint8Array;
  /** Resolves with the reply or the error. */
  ask(name: string, input: object): Promise<unknown>;
}

async function dial(): Promise<Port> {
  const connection = await transport.dial('/memory/node2');
  const session = new LinkSession(
    connection,
    { clock: new ManualClock(), onError: (error) => expect.unreachable(String(error)) },
    () => undefined,
  );
  return { binding: connection.binding, ask: (name, input) => session.ask(name, input).catch((error) => error) };
}

const proofBy = (identity: Identity, name: string, { binding }: Port, end = 'dialler') =>
  identity.sign(statement('neighbour', binding, end, name));
const hello = (name: string, proof: Uint8Array, roster?: Uint8Array) => ({
  name,
  proof,
  roster,
  edition: { revision: 0, generation: 0 },
  device: 'thief',
  addresses: [],
});
const call = { name: 'agents call', input: { agent: 'till/ada', method: 'who', noMessage: true } };

function forgedRoster(): Uint8Array {
  const content = {
    ...bob.roster,
    revision: 2 ** 50,
    sites: [['ada', ''] as [string, string], ['eve', stranger.id] as [string, string]],
  };
  const { hub, crew, revision, grant, forgotten, sites } = content;
  return signRoster(
    { hub, crew, revision, grant, forgotten, sites },
    { identity: stranger, generation: 0, successions: [] },
  );
}

const hellos: Record<string, (port: Port) => object | Promise<object>> = {
  "a member's name and another key": (port) => hello('bob', proofBy(stranger, 'bob', port)),
  "a member's proof from another connection": async () => hello('bob', proofBy(bob.identity, 'bob', await dial())),
  'the proof that a member gives as a listener': (port) => hello('bob', proofBy(bob.identity, 'bob', port, 'listener')),
  "the site's own proof": async (port) => ({
    ...hello('', new Uint8Array()),
    ...((await port.ask('crew.challenge', {})) as object),
  }),
  'a roster that it has signed itself': (port) => hello('eve', proofBy(stranger, 'eve', port), forgedRoster()),
  "another crew's roster": (port) => hello('other', proofBy(other.identity, 'other', port), other.roster.signed),
  'an older roster that lists it': (port) =>
    hello('former', proofBy(former.identity, 'former', port), former.roster.signed),
};

async function getsNothing(port: Port): Promise<void> {
  for (const name of ['operations.ask', 'crew.roster', 'crew.ticket', 'link.terms'])
    expect(await port.ask(name, { ...call, device: 'thief' }), name).toBeInstanceOf(Error);
}

it('a member with its proof is served, and learns of the newer roster', async () => {
  const port = await dial();
  expect(await port.ask('crew.hello', hello('bob', proofBy(bob.identity, 'bob', port)))).toHaveProperty('roster');
  expect(await port.ask('operations.ask', call)).toEqual({ value: { result: 'link:bob' } });
});

it('nothing is served before a hello', async () => getsNothing(await dial()));

it.each(Object.entries(hellos))('a dialler with %s gets nothing, and changes nothing', async (_, helloOn) => {
  const port = await dial();
  expect(await port.ask('crew.hello', await helloOn(port))).toEqual({ refusal: 'unknown' });
  await getsNothing(port);
  expect([[...seam(ada).names()], reaches(ada, 'bob')]).toEqual([['hub', 'bob'], true]);
});

it('a member cannot pass on a false roster either', async () => {
  for (const roster of [forgedRoster(), other.roster.signed, former.roster.signed]) {
    const port = await dial();
    await port.ask('crew.hello', hello('bob', proofBy(bob.identity, 'bob', port), roster));
    expect(await port.ask('operations.ask', call)).toHaveProperty('value');
    expect([...seam(ada).names()]).toEqual(['hub', 'bob']);
  }
});
