/** Conformance suite for zone-scoped coordination. All nodes of the subject must be in one zone. */
import assert from 'node:assert/strict';
import { type AgentNode, failure, suiteWith, three } from '../../../src/conformance/suite.ts';
import type { Coordination } from '../../../src/protocols/coordination/coordination.ts';

export interface ScopeNode extends AgentNode {
  readonly coordination: Coordination;
  readonly zone: string;
}

const here = { scope: 'zone' } as const;

export const scopeConformance = suiteWith(three<ScopeNode>, {
  'a zone-scoped object is distinct from the mesh-wide one with the same name': async ([one, two]) => {
    assert.equal(await one.coordination.counter('runs').add(1), 1);
    assert.equal(await one.coordination.counter('runs', here).add(5), 5);
    assert.equal(await two.coordination.counter('runs', here).get(), 5);
    await using _ = await one.coordination.lock('door');
    await using held = await one.coordination.lock('door', here);
    await failure('TIMED_OUT', two.coordination.lock('door', { ...here, wait: false }));
    assert.equal(held.name, `zone/${one.zone}/door`);
  },

  'a zone-scoped object can be reached by its full name': async ([one, two]) => {
    await one.coordination.map('stock', here).set('apples', 3);
    const found = await two.coordination.map(`zone/${one.zone}/stock`).get('apples');
    assert.equal(found?.value, 3);
    await two.coordination.tasks('pick', here).add([{ key: 'a', input: 1 }]);
    const task = await one.coordination.tasks(`zone/${one.zone}/pick`).take();
    assert.equal(task?.key, 'a');
    await task?.finish();
  },

  'elections, barriers, proposals and auctions can be zone-scoped': async ([one, two]) => {
    await using _ = await one.coordination.election('leader', here).campaign({ value: 'one' });
    assert.equal((await two.coordination.election('leader', here).leader())?.value, 'one');
    assert.equal(await two.coordination.election('leader').leader(), undefined);
    const barriers = await Promise.all(
      [one, two].map(({ coordination }) => coordination.barrier({ ...here, id: 'ready', participants: 2 })),
    );
    const passages = await Promise.all(barriers.map((barrier, index) => barrier.arrive({ as: `worker-${index}` })));
    assert.deepEqual(
      passages.map(({ arrived }) => arrived),
      [2, 2],
    );
    await one.register('judge');
    one.coordination.voter('judge', () => true);
    const { accepted, id } = await two.coordination.propose({ ...here, participants: ['judge'], proposal: 'open' });
    assert.equal(accepted, true);
    assert.equal((await one.coordination.decision(id)).accepted, true);
    await one.coordination.auction({ ...here, id: 'bike', mechanism: 'english', resource: 'bike', bidMs: 60_000 });
    assert.deepEqual(
      (await two.coordination.openAuctions(here)).map((auction) => auction.id),
      [`zone/${one.zone}/bike`],
    );
  },

  'an unknown scope is rejected': async ([{ coordination }]) => {
    const wrong = { scope: 'planet' } as unknown as typeof here;
    await failure('INVALID_ARGUMENT', () => coordination.lock('x', wrong));
    await failure('INVALID_ARGUMENT', () => coordination.counter('x', wrong));
  },
});
