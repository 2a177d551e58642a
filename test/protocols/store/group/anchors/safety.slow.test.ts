/** Who is safe from lying peers and from former validators (docs/protocol/anchors.md), over the simulated network. */
import { beforeAll, expect, test } from 'vitest';
import { CounterReducer } from '../../../../../src/protocols/coordination/primitives/atoms/number-reducers.ts';
import { encodeMessage } from '../../../../../src/protocols/pbft/encoding.ts';
import type { Group } from '../../../../../src/protocols/pbft/group.ts';
import type { CheckpointProof } from '../../../../../src/protocols/pbft/messages.ts';
import { encodeAnchor, proofsPerPage } from '../../../../../src/protocols/pbft/succession.ts';
import { fewChanges } from '../../../../../src/protocols/store/group/anchors/choice.ts';
import {
  decodeStoredAnchor,
  encodeStoredAnchor,
} from '../../../../../src/protocols/store/group/anchors/stored-anchor.ts';
import { defineGroup, encodeDefinition, idOf } from '../../../../../src/protocols/store/group/definition.ts';
import type { GroupOptions } from '../../../../../src/protocols/store/group/ordering-parts.ts';
import { statusOf } from '../../../../../src/protocols/store/group/status.ts';
import { MemoryFiles } from '../../../../../src/testing/memory-files.ts';
import { identity, ids, succession } from '../../certificates/certified.ts';
import { clientOf, type GroupNode, GroupWorld } from '../group-world.ts';

const group = new GroupWorld({ seed: 1, reducers: () => [new CounterReducer()], validators: 1, f: 0 });
const { world } = group;
const definition = defineGroup('test', ids(0), 0);
const pinned = idOf(definition);
const age = fewChanges + 4;
const anchors: (string | undefined)[] = [];
let [first, second, sleeper] = [] as unknown as [GroupNode, GroupNode, GroupNode];
let joined = 10;

/** What the removed founder can sign: a longer history in which it has stayed. */
const forged: CheckpointProof[] = [];
for (
  let at: Group = definition.founders;
  at.epoch < proofsPerPage + 1;
  at = (forged.at(-1) as CheckpointProof).head.group
)
  forged.push(succession(at, { validators: ids(0), f: 0 }, [0], definition.id).proof);
const [beforeLast, last] = forged.slice(-2) as [CheckpointProof, CheckpointProof];
const falseAnchor = { signers: beforeLast.head.group, proof: last };

const add = (node: GroupNode) => world.settled(clientOf(node).submit({ kind: 'counter.add', name: 'c', amount: 1 }));
const storedBy = ({ memory }: GroupNode) => memory.anchor && decodeStoredAnchor(memory.anchor);
const join = (options: Partial<GroupOptions> = {}) => group.join(joined++, options);

function startWith(anchor: Uint8Array | undefined, options: Partial<GroupOptions> = {}): Promise<GroupNode> {
  const memory = { definition: encodeDefinition(definition), validated: undefined, anchor };
  return group.start(identity(50 + joined++), { options, before: { disk: new MemoryFiles(), memory } });
}

/** Delivers the founder's history before any honest answer can arrive. */
function mislead({ ordering }: GroupNode): void {
  ordering.currentClient?.onSuccession(
    identity(0).id,
    encodeMessage({ type: 'catchUp', epochs: forged, checkpoint: last }),
  );
}

async function expectTrueAnchor(node: GroupNode, basis: string | undefined): Promise<void> {
  expect(await add(node)).toMatchObject({ ok: true });
  expect(node.ordering.anchor).toBe(anchors[age]);
  expect(storedBy(node)?.basis).toBe(basis);
}

beforeAll(async () => {
  const [founder] = (await group.found()) as [GroupNode];
  [first, second, sleeper] = [await join(), await join(), await join()];
  for (let [epoch, seated] = [1, founder]; epoch <= age; epoch++) {
    const heir = epoch % 2 === 1 ? first : second;
    await world.settled(seated.ordering.reconfigure([heir.id], 0));
    await world.until(() => heir.ordering.validator?.group.epoch === epoch, 20_000);
    await add(epoch <= 2 ? sleeper : heir);
    anchors[epoch] = heir.ordering.anchor;
    if (epoch === 2) for (const { network } of [founder, sleeper]) world.crash(network);
    seated = heir;
  }
});

test('a new node takes the anchor from its peers, and reads a former epoch only when it needs it', async () => {
  const node = await join();
  await expectTrueAnchor(node, 'peers');
  expect(node.ordering.currentClient?.driver.succession.proofs).toHaveLength(1);
  mislead(node);
  expect(node.ordering.lookUp(3)).toBeUndefined();
  await world.until(() => storedBy(node)?.needed.length === 1, 5_000);
  const restarted = await group.restart(node);
  expect(restarted.ordering.lookUp(3)?.validators).toEqual([first.id]);
});

test('a node that knows only the founders can be misled by them, and reports it', async () => {
  const node = await startWith(undefined, { pinned });
  mislead(node);
  await world.until(() => statusOf(node.ordering, false).anchorDispute !== undefined, 20_000);
  expect(node.ordering.group).toEqual(last.head.group);
  world.crash(node.network);
});

test('a node that is reading pages counts no votes of the validators that it has left behind', async () => {
  const { ordering, network } = await startWith(undefined, { pinned });
  const page = encodeMessage({ type: 'catchUp', epochs: forged.slice(0, -1), checkpoint: beforeLast });
  ordering.currentClient?.onSuccession(identity(0).id, page);
  await world.until(() => ordering.latestGroup === undefined, 1_000);
  expect(ordering.group).toEqual(definition.founders);
  world.crash(network);
});

test('a node that was off for long joins from its stored anchor, whatever earlier validators say', async () => {
  const node = await startWith(sleeper.memory.anchor);
  expect(node.ordering.anchor).toBe(anchors[2]);
  mislead(node);
  await expectTrueAnchor(node, 'founders');
});

test.each([1, 5, age])('a node with the configured anchor of epoch %i never trusts the founders', async (epoch) => {
  const node = await startWith(undefined, { pinned, anchor: anchors[epoch] });
  expect(node.ordering.group).toBeUndefined();
  node.ordering.anchoring.search?.onProofs(forged);
  await expectTrueAnchor(node, anchors[epoch]);
});

test('a wrong configured anchor is named by the error', async () => {
  const anchor = `5-${'0'.repeat(64)}`;
  const node = await join({ pinned, anchor });
  await expect(add(node)).rejects.toMatchObject({ code: 'NO_VALIDATORS', data: { anchor } });
  world.crash(node.network);
});

test('no anchor is taken from peers by a node that has its group from its options or its disk', async () => {
  await expectTrueAnchor(await join({ pinned }), 'founders');
  await expectTrueAnchor(await join({ founders: definition.founders }), 'founders');
  await expectTrueAnchor(await startWith(undefined), 'founders');
  await expectTrueAnchor(await startWith(sleeper.memory.anchor?.with(150, 0)), 'founders');
});

const misled = encodeStoredAnchor({ group: pinned, basis: 'peers', anchor: falseAnchor, needed: [], mostSeats: 1 });

test('pinning the group cures a node that has a false anchor from its peers', async () => {
  await expectTrueAnchor(await startWith(misled, { pinned }), 'founders');
});

test('a node with a false anchor from its peers refuses writes, and a restart cures it', async () => {
  const node = await startWith(misled);
  await world.until(() => storedBy(node) === undefined, 20_000);
  await expect(add(node)).rejects.toMatchObject({ code: 'REJECTED', data: { validators: [second.id] } });
  await expectTrueAnchor(await group.restart(node), 'founders');
});

test('a false anchor whose announcement prevails is not taken against the answers of peers', async () => {
  group.announce(identity(0).id, { g: definition.id, v: ids(0), f: 0, s: -1, a: encodeAnchor(falseAnchor), m: 1 });
  const node = await join();
  expect(node.ordering.announced?.validators).toEqual(ids(0));
  await expectTrueAnchor(node, 'founders');
});
