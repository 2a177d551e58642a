/** A partner's error stays with that partner and the asker. `test/client/rounds.test.ts` has the people in a round. */

import { expect, it, onTestFinished } from 'vitest';
import { verifyRound } from '../../../src/certificates.ts';
import { defineAgent, plurality } from '../../../src/index.ts';
import { simulateMesh } from '../../../src/testing.ts';

const withheld = 'Its error is shown only to the asker.';
const participants = ['carrier/acme', 'carrier/bolt'];

function fail(secret: string): never {
  throw new Error(`floor price of ${secret}`);
}

const carrier = defineAgent({
  name: 'carrier',
  home: 'byKey',
  answers: {
    quote: ({ key }) => (key === 'acme' ? fail(key) : { price: 7 }),
    vote: ({ key }) => (key === 'acme' ? fail(key) : 'yes'),
    freight: ({ key }) => ({ prices: key === 'acme' ? [1, undefined] : [undefined, 2] }),
  },
  actions: { award: ({ key }) => key === 'bolt' || fail(key) },
});

/** Returns all that a file says, also in its encoded values. */
const contentOf = (file: string): string =>
  file + Array.from(file.matchAll(/"cbor": "(.*)"/g), ([, bytes = '']) => Buffer.from(bytes, 'base64'));

async function market() {
  const link = { grant: { rounds: [{ prefix: '' }] } };
  const sim = await simulateMesh({ nodes: [{}, { zone: 'acme', link }, { zone: 'bolt', link }] });
  onTestFinished(() => sim.stop());
  const [hub, acme, bolt] = sim.nodes;
  for (const site of [acme, bolt]) site.agents.host(carrier);
  hub.agents.host(defineAgent({ name: 'clerk', answers: { vote: () => fail('the hub') } }));
  const keys = { acme: `${await acme.links.key()}`, bolt: `${await bolt.links.key()}` };
  const poll = hub.workflows.define('poll', async (flow, sealed: boolean) => {
    const round = await flow.ask('vote', { participants: [...participants, ...(sealed ? [] : ['clerk/1'])], sealed });
    round.decide(plurality({ quorum: 1 }));
    return round;
  });
  return {
    hub,
    acme,
    bolt,
    ask: async (sealed: boolean) => (await poll.start(sealed)).result(),
    verify: (file: string) => verifyRound(file, { mesh: hub.status().meshId, keys }),
  };
}

it.each([true, false])('is in the file of that partner alone, with sealed: %s', async (sealed) => {
  const { hub, acme, bolt, ask, verify } = await market();
  const { id, answers } = await ask(sealed);
  expect(answers[0]).toMatchObject({ cause: 'floor price of acme' });
  expect((await hub.rounds.get(id))?.answers).toEqual(answers);
  const readers = [
    [acme, ['floor price of acme', undefined, withheld]],
    [bolt, [withheld, undefined, withheld]],
    [hub, [withheld, undefined, 'floor price of the hub']],
  ] as const;
  for (const [reader, expected] of readers) {
    const file = await reader.rounds.export(id);
    const round = verify(file);
    const causes = round.answers.map((answer) => ('cause' in answer ? answer.cause : undefined));
    expect(causes).toEqual(expected.slice(0, answers.length));
    expect(contentOf(file).includes('of acme')).toBe(reader === acme);
    expect(round.decisions).toMatchObject([{ isRecomputed: true, outcome: { winner: 'yes' } }]);
  }
});

it('cannot serve to hide an answer', async () => {
  const { bolt, ask, verify } = await market();
  const file = JSON.parse(await bolt.rounds.export((await ask(false)).id));
  Object.assign(file.seats[1], { state: 'failed', why: 'withheld', value: undefined });
  expect(() => verify(JSON.stringify(file))).toThrow("its field 'seats' is not what the validators signed");
});

it.each(['quote', 'freight'])('is not in the record of an allocation, if the %s or its award fails', async (name) => {
  const { hub, bolt, verify } = await market();
  const tender = hub.workflows.define('tender', (flow) =>
    flow.allocate(name, { bidders: participants, lots: ['north', 'south'], goal: 'lowestCost', sealed: true }),
  );
  const { reason, unawarded, round } = await (await tender.start()).result();
  expect(reason + unawarded[0]?.reason).toMatch(/'carrier\/acme'(| declined it): floor price of acme/);
  const file = await bolt.rounds.export(round.id);
  expect(contentOf(file)).not.toContain('floor price');
  expect(JSON.stringify(verify(file).decisions)).toMatch(/'carrier\/acme' (has failed|declined it\.)/);
});
