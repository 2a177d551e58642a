/** Conformance suite for claims. */

import assert from 'node:assert/strict';
import { ignorePromise } from '../../../src/base/catching.ts';
import type { NodeId } from '../../../src/base/identity/node-id.ts';
import { eventually, failure, longTimeout, suiteWith, three, wrongFields } from '../../../src/conformance/suite.ts';
import type { ClaimStatus, Claims } from '../../../src/protocols/coordination/primitives/claims/claims.ts';

export interface ClaimsNode {
  readonly id: NodeId;
  readonly coordination: Claims;
}

const list = ({ coordination }: ClaimsNode, overlapping?: string): Promise<readonly ClaimStatus[]> =>
  coordination.claims({ ...longTimeout, ...(overlapping === undefined ? {} : { overlapping }) });

/** Resolves when `count` claims are waiting. */
const inLine = (node: ClaimsNode, count: number): Promise<void> =>
  eventually(
    `${count} wait`,
    async () => (await list(node)).filter(({ token }) => token === undefined).length === count,
  );

export const claimsConformance = suiteWith(three<ClaimsNode>, {
  'overlapping claims exclude each other, and the error names holder and purpose': async ([one, two]) => {
    const terms = { purpose: 'rewrite the login', agent: 'ada', ...longTimeout };
    await using held = await one.coordination.claim(['src/auth', 'port:3000'], terms);
    assert.deepEqual([held.held, held.paths, held.purpose], [true, ['src/auth', 'port:3000'], terms.purpose]);
    for (const taken of ['src/{auth,users}/login.ts', '**/*.ts', 'port:3000']) {
      const refused = two.coordination.claim(['README.md', taken], { purpose: 'tidy up', wait: false });
      const error = await failure('TIMED_OUT', refused, { holder: one.id, agent: 'ada', purpose: terms.purpose });
      assert.match(error.message, /ada.*rewrite the login/);
    }
    // Claims are all-or-nothing, so the rejected ones left 'README.md' free.
    await using other = await two.coordination.claim(['README.md', 'port:300', 'src/*.ts'], { ...terms, wait: false });
    assert.ok(other.token > held.token);
  },

  'a claim waits for all its paths, and overlapping later claims cannot overtake it': async ([one, two, other]) => {
    const held = await one.coordination.claim(['a'], { purpose: 'first', ...longTimeout });
    const both = two.coordination.claim(['a', 'b'], { purpose: 'second', ...longTimeout });
    await inLine(one, 1);
    const error = await failure('TIMED_OUT', other.coordination.claim(['b'], { purpose: 'third', wait: false }));
    assert.equal(error.data['purpose'], 'second');
    const last = other.coordination.claim(['b'], { purpose: 'third', ...longTimeout });
    await inLine(one, 2);
    assert.deepEqual(
      (await list(one)).map(({ purpose, node, token }) => [purpose, node, token]),
      [
        ['first', one.id, held.token],
        ['second', two.id, undefined],
        ['third', other.id, undefined],
      ],
    );
    await held.release();
    const granted = await both;
    assert.ok(granted.token > held.token);
    assert.equal(held.held, false);
    await granted.release();
    await (await last).release();
    assert.deepEqual(await list(two), []);
  },

  'claims of one owner do not conflict, and skip waiters that this owner blocks': async ([one, two, other]) => {
    const mine = { owner: 'session 1', purpose: 'mine', ...longTimeout };
    await one.coordination.claim(['a'], mine);
    const behind = two.coordination.claim(['a', 'b'], { purpose: 'behind', ...longTimeout });
    await inLine(one, 1);
    const further = other.coordination.claim(['b'], { purpose: 'further behind', ...longTimeout });
    await inLine(one, 2);
    const more = await two.coordination.claim(['a', 'b'], { ...mine, wait: false });
    assert.equal(more.held, true);
    for (const waiting of [behind, further]) ignorePromise(waiting);
  },

  'a claim can be extended, and is released as a whole': async ([one, two]) => {
    const claim = await one.coordination.claim(['a'], { purpose: 'grow', agent: 'ada', ...longTimeout });
    const { token } = claim;
    await claim.add(['b/**'], longTimeout);
    await claim.add(['a', 'c'], longTimeout);
    assert.ok(claim.token > token && claim.held);
    assert.deepEqual(claim.paths, ['a', 'b/**', 'c']);
    const all = await list(two);
    assert.deepEqual([all.length, all[0]?.paths, all[0]?.token, all[0]?.agent], [1, claim.paths, claim.token, 'ada']);
    await using other = await two.coordination.claim(['d'], { purpose: 'other', ...longTimeout });
    await failure('TIMED_OUT', claim.add(['d'], { wait: false }), { purpose: 'other' });
    assert.deepEqual([other.held, claim.held, claim.paths.length], [true, true, 3]);
    await claim.release();
    await failure('GRANT_LOST', claim.add(['e']));
    await two.coordination.claim(['a', 'b/x', 'c'], { purpose: 'next', wait: false });
  },

  'claims can be listed by overlapping path': async ([one, two]) => {
    await one.coordination.claim(['src/**'], { purpose: 'sources', owner: 's1', ...longTimeout });
    await two.coordination.claim(['docs/'], { purpose: 'documents', ...longTimeout });
    assert.deepEqual(
      (await list(two, 'src/auth/login.ts')).map(({ purpose, owner }) => [purpose, owner]),
      [['sources', 's1']],
    );
    assert.deepEqual((await list(one, 'docs/guide.md'))[0]?.purpose, 'documents');
    assert.equal((await list(one, '**/*.md')).length, 2);
    assert.deepEqual(await list(one, 'README.md'), []);
  },

  'an aborted claim leaves the queue': async ([one, two]) => {
    await one.coordination.claim(['a'], { purpose: 'first', ...longTimeout });
    const stop = new AbortController();
    const waiting = two.coordination.claim(['a'], { purpose: 'second', signal: stop.signal, ...longTimeout });
    await inLine(one, 1);
    stop.abort(new Error('enough'));
    await assert.rejects(waiting, /enough/);
    await inLine(one, 0);
  },

  'errors name the invalid arguments': async ([{ coordination }]) => {
    const wrong = coordination.claim(['../secrets'], { purpose: '', timeoutMs: -1 });
    assert.deepEqual(wrongFields(await failure('INVALID_ARGUMENT', wrong)), ['paths', 'purpose', 'timeoutMs']);
    await failure('INVALID_ARGUMENT', coordination.claim([], { purpose: 'none' }));
    await failure('INVALID_ARGUMENT', coordination.claims({ overlapping: '' }));
    assert.deepEqual(await coordination.claims(), []);
  },
});
