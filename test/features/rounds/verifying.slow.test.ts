import * as fc from 'fast-check';
import * as v from 'valibot';
import { beforeAll, describe, expect, it } from 'vitest';
import { encodeLarge } from '../../../src/base/encoding/codec.ts';
import { encodeReference } from '../../../src/base/encoding/value-reference.ts';
import { atOnce } from '../../../src/base/runtime/slices.ts';
import { verifyRound } from '../../../src/certificates.ts';
import { fileValueOf } from '../../../src/features/rounds/records/file-format.ts';
import { createMesh, defineAgent, type Mesh, plurality, type Round, schulze } from '../../../src/index.ts';
import { cut } from '../../../src/protocols/store/store.ts';
import { simulateMesh } from '../../../src/testing.ts';

const refusal = (reason: unknown = expect.any(String)) =>
  expect.objectContaining({ code: 'CERTIFICATE_INVALID', data: { reason } });
const trustIn = (mesh: Mesh) => ({ mesh: mesh.status().meshId as string });

type Tree = Record<string, unknown>;

/** Lists every field of parsed JSON, at any depth. */
function fieldsOf(tree: unknown): (readonly [Tree, string])[] {
  if (typeof tree !== 'object' || tree === null) return [];
  return Object.entries(tree).flatMap(([name, field]) => [[tree as Tree, name] as const, ...fieldsOf(field)]);
}

async function expectChangesRefused(file: string, trust: { mesh: string }): Promise<void> {
  const change = fc.option(fc.jsonValue({ maxDepth: 1 }), { nil: undefined });
  for (const index of fieldsOf(JSON.parse(file)).keys()) {
    const property = fc.property(change, (other) => {
      const json = JSON.parse(file);
      const [parent, name] = fieldsOf(json)[index] as [Tree, string];
      fc.pre(JSON.stringify(parent[name]) !== JSON.stringify(other ?? null));
      // A parameter that is left out has its default, so nothing has changed.
      fc.pre(
        name === 'parameters' ? Object.keys(other ?? {}).length > 0 : other !== undefined || !('window' in parent),
      );
      parent[name] = other;
      expect(() => verifyRound(JSON.stringify(json), trust), name).toThrow(refusal());
    });
    await fc.assert(property, { numRuns: 4, examples: [[undefined], [7], ['late']] });
  }
}

describe('the exported round of a single process', () => {
  const large = 'é'.repeat(40_000);
  const question = { text: 'Café?\r\n\ud83d', at: new Date(0), more: new Map([[1n, Uint8Array.of(1)]]), zero: -0 };
  const own = { name: 'own', decide: (answers: readonly unknown[]) => ({ reason: `${answers.length} were asked.` }) };
  const replies: Tree = { ada: ['B', 'a'], bo: ['a', 'b'], cy: large, di: undefined };
  let trust: { mesh: string };
  let asked: Round;
  let file: string;
  let falsified: string;

  beforeAll(async () => {
    await using mesh = await createMesh();
    const judge = defineAgent({
      name: 'judge',
      answers: { rank: ({ key }) => (key in replies ? replies[key] : Promise.reject(new Error('429'))) },
    });
    mesh.agents.host(judge);
    const jury = mesh.workflows.define('jury', async (flow, isHonest: boolean) => {
      const round = await flow.ask('rank', {
        participants: [{ id: 'judge/ada', weight: 1.5 }, 'judge/bo', 'judge/cy', 'judge/di', 'judge/ed'],
        question,
        schema: v.array(v.pipe(v.string(), v.toLowerCase()), 'not a list'),
      });
      round.decide(
        isHonest ? schulze({ quorum: 2 }) : { name: 'schulze', decide: (all) => schulze().decide(all.slice(1)) },
      );
      round.decide(own);
      return round;
    });
    asked = (await (await jury.start(true)).result()) as Round;
    file = await mesh.rounds.export(asked.id);
    falsified = await mesh.rounds.export((await (await jury.start(false)).result()).id);
    trust = trustIn(mesh);
  });

  it('shows what the asker saw, and recomputes the built-in rules', () => {
    const round = verifyRound(file, trust);
    expect(round).toMatchObject({ ...asked, question });
    expect(round.answers.map(({ state }) => state)).toEqual(['answered', 'answered', 'failed', 'abstained', 'failed']);
    expect(round.altered).toMatchObject([
      { seat: 0, original: { value: ['B', 'a'] } },
      { seat: 2, original: { value: large } },
    ]);
    expect(round.decisions).toMatchObject([
      { rule: 'schulze', outcome: { winner: 'b' }, isRecomputed: true },
      { rule: 'own', outcome: round.decide(own), isRecomputed: false },
    ]);
  });

  it('is read after an editor or formatter has saved it', () => {
    const reversed = (_: string, value: unknown): unknown =>
      value?.constructor === Object ? Object.fromEntries(Object.entries(value).reverse()) : value;
    const text = `\ufeff${JSON.stringify(JSON.parse(file), reversed, '\t').replaceAll('\n', '\r\n')}`;
    for (const saved of [text, Buffer.from(text)]) expect(verifyRound(saved, trust)).toEqual(verifyRound(file, trust));
    expect(() => verifyRound(Buffer.from(text, 'utf16le'), trust)).toThrow('is not UTF-8');
  });

  it('is refused if any field is changed or removed', async () => {
    await expectChangesRefused(file, trust);
  });

  it('is refused if both copies of a value are changed alike', async () => {
    const property = fc.property(fc.nat(), fc.jsonValue(), fc.boolean(), (index, other, isChunked) => {
      const json = JSON.parse(file);
      const values = fieldsOf(json).filter(([, name]) => name === 'cbor');
      Object.assign(values[index % values.length]?.[0] as Tree, fileValueOf(encodeLarge('A value', other), isChunked));
      expect(() => verifyRound(JSON.stringify(json), trust)).toThrow(refusal('changed'));
    });
    await fc.assert(property);
  });

  it('is refused if it has only the hash of a large answer', () => {
    const json = JSON.parse(file);
    expect(json.seats[2].value.chunked).toBe(true);
    json.seats[2].value = fileValueOf(encodeReference(atOnce(cut(encodeLarge('A value', large))).reference), false);
    expect(() => verifyRound(JSON.stringify(json), trust)).toThrow(refusal('changed'));
  });

  it('is refused if the asker has recorded a wrong outcome', () => {
    expect(() => verifyRound(falsified, trust)).toThrow(refusal('other-outcome'));
  });

  it('explains a wrong id or file', () => {
    expect(() => verifyRound(file, { mesh: 'prod' })).toThrow('not its name');
    expect(() => verifyRound(file, { mesh: '0'.repeat(64) })).toThrow(refusal('other-group'));
    expect(() => verifyRound('round.json', trust)).toThrow('not a path');
    expect(() => verifyRound('{"format":"quorate/round/2"}', trust)).toThrow('later release');
  });
});

describe('the exported round of a mesh', () => {
  it('verifies under one id after a change of validators', async () => {
    await using sim = await simulateMesh({ nodes: 2, validators: 1 });
    const [founder, other] = sim.nodes;
    const jury = other.workflows.define('jury', (flow) => flow.ask('pick', { participants: [{ subject: 'ada' }] }));
    const run = await jury.start(undefined);
    await sim.advance(1_000);
    const trust = trustIn(founder);
    const id = (await other.rounds.list())[0]?.id as string;
    await expect(other.rounds.export(id)).rejects.toMatchObject({ code: 'NOT_SETTLED' });
    await expect(other.rounds.export('none/round-1')).rejects.toMatchObject({ code: 'NOT_FOUND' });
    await other.rounds.answer(id, 'a', { subject: 'ada' });
    await run.result();
    await founder.coordination.validators.replace(founder.id, other.id);
    await sim.advance(20_000);
    const round = verifyRound(await other.rounds.export(id), trust);
    expect(round).toMatchObject({ epoch: 1, signers: [other.id] });
    expect(round.decide(plurality()).winner).toBe('a');
  });

  it('does not blame the asker for an answer that was erased', async () => {
    await using sim = await simulateMesh({ nodes: 1 });
    const [mesh] = sim.nodes;
    const jury = mesh.workflows.define('jury', async (flow) =>
      (await flow.ask('pick', { participants: [{ subject: 'ada' }] })).decide(plurality()),
    );
    const run = await jury.start(undefined);
    await sim.advance(1_000);
    const id = (await mesh.rounds.list())[0]?.id as string;
    await mesh.rounds.answer(id, 'a', { subject: 'ada' });
    await run.result();
    await mesh.access.erase('ada');
    expect(verifyRound(await mesh.rounds.export(id), trustIn(mesh))).toMatchObject({
      erased: 1,
      decisions: [],
    });
  });

  it.each(['byKey', 'spread'] as const)('verifies for home: %s, also after restores', async (home) => {
    await using sim = await simulateMesh({ nodes: [{}, { home: 'shop' }], validators: 1 });
    const [root, shop] = sim.nodes;
    const chair = defineAgent({
      name: 'chair',
      home,
      answers: { pick: () => 'a' },
      actions: { hold: async ({ flow, id }) => (await flow.ask('pick', { participants: [id] })).id },
    });
    const chairs = shop.agents.host(chair);
    await sim.advance(15_000);
    const id = await chairs.get('shop/ada').hold();
    const trust = trustIn(root);
    expect(trustIn(shop)).toEqual(trust);
    const file = await root.rounds.export(id);
    expect(verifyRound(file, trust)).toMatchObject({ home: 'shop', signers: [shop.id] });
    await expectChangesRefused(file, trust);

    const borrowed = JSON.parse(file);
    borrowed.proof.root = JSON.parse(await root.rounds.export(await chairs.get('shop/bo').hold())).proof.root;
    expect(() => verifyRound(JSON.stringify(borrowed), trust)).toThrow(refusal('other-group'));

    const [newShop] = await sim.restore(sim.backUp(shop));
    await sim.advance(20_000);
    const { group } = newShop.homes.at('shop').validators.list();
    const ofNewShop = await root.rounds.export(id);
    expect(() => verifyRound(ofNewShop, trust)).toThrow("If 'shop' was restored");
    expect(verifyRound(ofNewShop, { ...trust, home: group }).signers).toEqual([newShop.id]);

    const [restored] = await sim.restore(sim.backUp(root));
    await sim.advance(20_000);
    const later = await restored.rounds.export(id);
    expect(() => verifyRound(later, trust)).toThrow('A restore gives a mesh a new id');
    expect(verifyRound(later, { ...trustIn(restored), home: group }).answers).toEqual(verifyRound(file, trust).answers);
  });
});
