/** Nodes as people type them. */
import { describe, expect, it } from 'vitest';
import { findNode } from '../../src/control/find-node.ts';
import type { Mesh, NodeId } from '../../src/index.ts';
import { NodeNames } from '../../src/protocols/membership/names.ts';

const [ada, bob, bobToo, gone] = ['xxAAAAAAAA', 'xxBBBBBBBB', 'xxCCCCCCCC', 'xxDDDDDDDD'] as NodeId[] as [
  NodeId,
  NodeId,
  NodeId,
  NodeId,
];
const members = [
  { id: ada, name: 'ada' },
  { id: bob, name: 'bob' },
  { id: bobToo, name: 'bob' },
];
const names = new NodeNames();
for (const { id, name } of members) names.set(id, name);
const mesh = {
  membership: {
    members: () => members,
    get: (id: NodeId) => members.find((member) => member.id === id),
    nameOf: (id: string) => names.textOf(id),
  },
} as unknown as Mesh;

describe('a node that somebody types', () => {
  it.each([
    ['ada', ada],
    ['bob…BBBBBBBB', bob],
    ['…CCCCCCCC', bobToo],
    ['CCCC', bobToo],
    [bob, bob],
    ['DDDD', gone],
  ])('%s is found', (typed, id) => {
    expect(findNode(mesh, typed, [gone])).toBe(id);
  });

  it('may be several, which are named so that one can be chosen', () => {
    expect(() => findNode(mesh, 'bob')).toThrow(
      "'bob' could be any of bob…BBBBBBBB, bob…CCCCCCCC. Use a full name or id.",
    );
  });

  it('may be nobody, and then those that exist are named', () => {
    expect(() => findNode(mesh, 'eve')).toThrow(
      "No member is called 'eve'. There are ada, bob…BBBBBBBB, bob…CCCCCCCC.",
    );
  });
});
