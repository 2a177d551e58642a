/** Conformance suite for names with one owner. */
import assert from 'node:assert/strict';
import type { NodeId } from '../../../src/base/identity/node-id.ts';
import { failure, nodeAt, numbers, suiteWith, three } from '../../../src/conformance/suite.ts';

/** Names that have one owner in the mesh. */
export interface OwnedNames {
  claim(name: string): Promise<{ readonly token: number; readonly held: boolean; readonly signal: AbortSignal }>;
  release(name: string): Promise<boolean>;
  owner(name: string): Promise<{ readonly node: NodeId; readonly token: number } | undefined>;
  certify(name: string, token: number): Promise<{ readonly signatures: readonly unknown[] }>;
  stop(): Promise<void>;
}

export interface NamesNode {
  readonly id: NodeId;
  readonly names: OwnedNames;
}

export const namesConformance = suiteWith(three<NamesNode>, {
  'exactly one of several concurrent claims on a name succeeds': async (_, subject) => {
    const claims = await Promise.allSettled(numbers(6).map((index) => nodeAt(subject, index).names.claim('x')));
    const winner = claims.findIndex(({ status }) => status === 'fulfilled');
    for (const [index, claim] of claims.entries()) {
      if (index !== winner) assert.equal(claim.status === 'rejected' && claim.reason.code, 'ALREADY_REGISTERED');
    }
    const won = claims[winner];
    assert.ok(won?.status === 'fulfilled' && won.value.held);
    const owner = await nodeAt(subject, 1).names.owner('x');
    assert.deepEqual([owner?.node, owner?.token], [nodeAt(subject, winner).id, won.value.token]);
  },

  'a released name can be claimed again, with a higher token': async ([{ names, id }, { names: others }]) => {
    const first = await names.claim('x');
    await failure('ALREADY_REGISTERED', () => others.claim('x'), { node: id });
    assert.equal(await names.release('x'), true);
    assert.deepEqual([first.held, first.signal.aborted], [false, true]);
    assert.equal(await names.release('x'), false);
    const second = await others.claim('x');
    assert.ok(second.token > first.token);
    assert.equal(await names.owner('nobody'), undefined);
  },

  'a grant can be certified while it is held': async ([{ names }, { names: others }]) => {
    const { token } = await names.claim('x');
    assert.ok((await others.certify('x', token)).signatures.length > 0);
    await failure('NOT_SETTLED', () => others.certify('x', token + 1));
    await failure('NOT_SETTLED', () => others.certify('y', token));
  },

  'a node releases its names when it stops': async ([{ names }], subject) => {
    const claims = [await names.claim('x'), await names.claim('y')];
    await names.stop();
    assert.ok(claims.every(({ held }) => !held));
    await failure('STOPPED', () => names.claim('x'));
    if (subject.nodes.length > 1) assert.equal((await nodeAt(subject, 1).names.claim('x')).held, true);
  },
});
