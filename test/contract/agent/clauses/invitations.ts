/** Votes and bids. */
import assert from 'node:assert/strict';
import type { Answers, Script } from '../member.ts';
import { type Clauses, Run } from '../scene.ts';

const yes: Script = [['say', true]];
const amount = (most: number): Script => [['say', most]];

export const invitations: Clauses = {
  async 'A vote wakes its participants, and the proposer may take part'({ ada, bo, interlude }) {
    await bo.act(['add', 1]);
    await interlude(bo);
    assert.deepEqual(await ada.act(['propose', 'unanimous', { [ada.id]: yes, [bo.id]: yes }]), ['accepted']);
  },

  async 'A workflow invites agents whose hosts are away'({ stage, name, ada, interlude }) {
    await ada.act(['add', 5]);
    const script: Script = [
      ['sleep', 5_000],
      ['propose', 'unanimous', { [ada.id]: yes }],
      ['auction', 'sealedBidFirstPrice', { [ada.id]: [['total']] }],
    ];
    await stage.ask((mesh) => mesh.workflows.start('errand', script, { id: name }));
    await interlude(ada);
    assert.deepEqual(await new Run(stage, name).result(), ['accepted', { winner: ada.id, price: 5 }]);
  },

  async 'An agent votes and bids while its action waits'({ ada, bo, interlude }) {
    const busy = await bo.start(['wait']);
    await busy.waitsFor('event');
    await interlude(bo);
    const outcomes = await ada.act(
      ['propose', 'unanimous', { [bo.id]: yes }],
      ['auction', 'sealedBidSecondPrice', { [ada.id]: amount(650), [bo.id]: amount(900) }],
    );
    assert.deepEqual(outcomes, ['accepted', { winner: bo.id, price: 650 }]);
    await busy.cancel();
  },

  async 'A bid that waits holds up no action, and sees the state of its invitation'({ ada, bo, interlude }) {
    await bo.act(['add', 100]);
    const run = await ada.start(['auction', 'sealedBidFirstPrice', { [bo.id]: [['approve'], ['total']] }]);
    const bidding = await bo.invitation();
    await bidding.waitsFor('approval');
    await run.waitsFor('auction');
    await interlude(ada, bo);
    await bo.act(['add', 5]);
    await bidding.approve();
    assert.deepEqual(await run.result(), [{ winner: bo.id, price: 100 }]);
  },

  async 'A vote ends once its rule decides, and cancels the voters that still think'({ ada, bo, cy, interlude }) {
    const run = await ada.start([
      'propose',
      'majority',
      { [ada.id]: yes, [bo.id]: [['approve']], [cy.id]: [['wait']] },
    ]);
    const deciding = await bo.invitation();
    const outvoted = await cy.invitation();
    await deciding.waitsFor('approval');
    await outvoted.waitsFor('event');
    await run.waitsFor('vote');
    await interlude(ada, bo, cy);
    await deciding.approve();
    assert.deepEqual(await run.result(), ['accepted']);
    await outvoted.ends('cancelled');
    await deciding.ends('done');
  },

  async 'A voter that throws rejects, and a bidder that throws or has no amount passes'({ ada, bo, cy, interlude }) {
    const broken: Script = [['fail', 'no model']];
    const run = await ada.start(
      ['propose', 'unanimous', { [bo.id]: broken }],
      ['auction', 'sealedBidFirstPrice', { [ada.id]: [], [bo.id]: broken, [cy.id]: amount(7.5) }],
    );
    await interlude();
    assert.deepEqual(await run.result(), ['rejected', { winner: cy.id, price: 7 }]);
  },

  async 'Bidders outbid each other in an English auction, and sleep between turns'({ ada, bo, cy, interlude }) {
    const answers: Answers = { [bo.id]: amount(9), [cy.id]: [['approve'], ['say', 3]] };
    const run = await ada.start(['auction', 'english', answers]);
    const late = await cy.invitation();
    await late.waitsFor('approval');
    await interlude(ada, bo, cy);
    await late.approve();
    const [sale] = (await run.result()) as [{ winner: string; price: number }];
    assert.equal(sale.winner, bo.id);
    assert([3, 4].includes(sale.price), `The price is ${sale.price}.`);
  },

  async 'A cancelled call withdraws its proposal, which frees the locks of its voters'(scene) {
    const { stage, name, ada, bo, interlude } = scene;
    const run = await ada.start(['propose', 'unanimous', { [bo.id]: [['lock', name, [['wait']]]] }, { id: name }]);
    const voting = await bo.invitation();
    await voting.waitsFor('event');
    await interlude(ada, bo);
    await run.cancel();
    assert.equal(await stage.ask(async (mesh) => (await mesh.coordination.decision(name)).outcome), 'withdrawn');
    await voting.ends('cancelled');
    await ada.act(['lock', name, []]);
  },

  async 'A cancelled call sells nothing, and cancels its bidders'({ stage, name, ada, bo, cy, interlude }) {
    const answers: Answers = { [bo.id]: [['wait']], [cy.id]: amount(9) };
    const run = await ada.start(['auction', 'sealedBidFirstPrice', answers, { id: name }]);
    const bidding = await bo.invitation();
    await bidding.waitsFor('event');
    await interlude(ada, bo);
    await run.cancel();
    await bidding.ends('cancelled');
    assert.equal((await stage.ask((mesh) => mesh.coordination.inspectAuction(name))).result?.sold, false);
  },

  async 'A sealed bid counts although its bidder has gone to sleep'({ ada, bo, cy, interlude }) {
    const answers: Answers = { [bo.id]: amount(9), [cy.id]: [['wait'], ['say', 4]] };
    const run = await ada.start(['auction', 'sealedBidSecondPrice', answers]);
    await (await bo.invitation()).ends('done');
    const late = await cy.invitation();
    await interlude(ada, bo, cy);
    await late.go();
    assert.deepEqual(await run.result(), [{ winner: bo.id, price: 4 }]);
  },
};
