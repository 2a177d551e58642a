/** Each option of a vote, auction or barrier changes what happens, is refused, or causes a warning. */
import { describe, expect, it } from 'vitest';
import { defineAgent, type Mesh, type MeshFlow, type QuorateError } from '../../../src/index.ts';
import { auctionNames } from '../../../src/protocols/coordination/primitives/auctions/ordered-auctions.ts';
import { barrierNames } from '../../../src/protocols/coordination/primitives/barrier/ordered-barriers.ts';
import { proposeNames } from '../../../src/protocols/coordination/primitives/proposals/terms.ts';
import { simulateMesh } from '../../../src/testing.ts';

const ballots: Record<string, unknown> = {
  yes: true,
  no: false,
  unsure: { accept: true, confidence: 0.5 },
  contrary: { accept: false, value: 1 },
  wordy: { accept: true, reason: 'x'.repeat(200) },
};
const member = defineAgent({
  name: 'm',
  vote({ key, flow }, proposal) {
    if (key === 'limited') return flow.step('judge', () => Promise.reject(new Error('429 Too Many Requests')));
    return (key === 'echo' ? proposal : ballots[key]) as boolean;
  },
  bid: ({ key }, resource) => (key === 'echo' ? resource : Number(key)),
});
const silent = { subject: 'silent' };

type Call = (flow: MeshFlow, mesh: Mesh, options: never) => Promise<object>;

/** Resolves with the result or the error of a call, the seconds that it took, and the warnings. */
async function observe(call: Call, options: object) {
  const warnings: string[] = [];
  const quiet = () => {};
  const logger = { debug: quiet, info: quiet, warn: (text: string) => void warnings.push(text), error: quiet };
  const sim = await simulateMesh({ nodes: [{}, { logger }], validators: 1, latency: 5 });
  await using _ = { [Symbol.asyncDispose]: () => sim.stop() };
  const mesh = sim.nodes[1] as Mesh;
  mesh.agents.host(member);
  await mesh.registry.register('plain', () => {});
  mesh.coordination.bidder('plain', () => 10);
  let result = {};
  const workflow = mesh.workflows.define('try', async (flow) => {
    result = await call(flow, mesh, options as never).catch(({ name, code }: QuorateError) => ({ name, code }));
  });
  const run = await workflow.start(undefined);
  await run.result();
  const { startedAt, endedAt = 0 } = await run.status();
  return { ...result, seconds: Math.round((endedAt - startedAt) / 1_000), warnings: [...warnings] };
}

/** The first option of a row is the one that it tests. */
type Row = readonly [options: object, expected: object];
const warns = (text: string) => ({ warnings: [expect.stringContaining(text)] });
const refused = { code: 'INVALID_ARGUMENT' };
const aborts: Row = [{ signal: AbortSignal.abort() }, { name: 'AbortError' }];
const invalidScope: Row = [{ scope: 'nowhere' }, refused];

const vote = { participants: ['m/yes'], proposal: true, deadlineMs: 5_000 };
const heavy = { accepted: true, tally: { total: 11 } };
const voteRows: Row[] = [
  [{ id: 'chosen' }, { id: 'chosen' }],
  [{ proposal: false, participants: ['m/echo'] }, { outcome: 'rejected' }],
  [{ rule: { quorum: 1 }, participants: ['m/yes', 'm/no'] }, { accepted: true }],
  [{ zones: ['z'], participants: ['m/yes', 'm/echo', { id: 'm/no', zone: 'z' }] }, refused],
  [
    {
      zones: ['z'],
      participants: [
        { id: 'm/yes', zone: 'y', weight: 9 },
        { id: 'm/no', zone: 'z' },
      ],
    },
    { accepted: false },
  ],
  [
    { deadlineMs: 2_000, participants: [silent] },
    { outcome: 'expired', seconds: 2 },
  ],
  [{ participants: [{ agent: 'm/yes', weight: 10 }, 'm/no'] }, heavy],
  [{ participants: [{ id: 'm/yes', kind: 'm', capacity: {}, weight: 10 }, 'm/no'] }, heavy],
  [{ participants: [{ ...silent, weight: 10 }, 'm/no'] }, { outcome: 'expired', tally: { total: 11 } }],
  [
    {
      participants: [
        { id: 'm/yes', weight: 3 },
        { id: 'm/no', weight: 2.5 },
      ],
    },
    refused,
  ],
  [{ participants: [{ id: 'm/yes', wieght: 3 }] }, refused],
  [{ participants: [{ ...silent, node: 'any' }] }, refused],
  [{ participants: [{ id: 'm/yes', weight: 3 }], rule: { quorum: 1 } }, refused],
  [{ participants: ['m/unsure'] }, warns("'confidence'")],
  [{ participants: ['m/contrary'] }, warns('ballot that rejects')],
  [{ participants: ['m/wordy'] }, warns('128 characters')],
  [{ timeoutMs: 1 }, refused],
  aborts,
  invalidScope,
];

const auction = { bidders: ['m/50', 'm/90'], resource: 0 };
const sealed = { mechanism: 'sealedBidSecondPrice', bidMs: 5_000 };
const english = { mechanism: 'english', bidMs: 2_000, bidders: ['m/90', silent] };
const dutch = { mechanism: 'dutch', startPrice: 100, stepBy: 20, stepMs: 1_000 };
const over = (base: object, option: object) => ({ ...option, ...base, ...option });
const auctionRows: Row[] = [
  [over(sealed, { id: 'chosen' }), { id: 'chosen', price: 50 }],
  [over(sealed, { mechanism: 'sealedBidFirstPrice' }), { price: 90 }],
  [over(sealed, { resource: 70, bidders: ['m/echo', 'm/90'] }), { price: 70 }],
  [over(sealed, { reserve: 60 }), { price: 60 }],
  [over(sealed, { bidMs: 2_000, bidders: [silent] }), { sold: false, seconds: 2 }],
  [over(sealed, { revealMs: 1, bidders: ['plain'] }), { unrevealed: [{ agent: 'plain' }] }],
  [over(sealed, { bidders: [{ id: 'm/50', budget: 10 }] }), refused],
  [over(sealed, { bidders: ['m/0.95'] }), warns('rounds each bid down')],
  [over(sealed, { increment: 5 }), refused],
  [over(english, { startPrice: 95 }), { sold: false }],
  [over(english, { increment: 100, startPrice: 10, bidders: ['m/50', 'm/90'] }), { price: 10 }],
  [over(english, { quietMs: 6_000 }), { seconds: 6 }],
  [over(english, { hardEndMs: 4_000, quietMs: 6_000 }), { seconds: 4 }],
  [over(english, { revealMs: 1_000 }), refused],
  [over(dutch, { stepBy: 30 }), { price: 70 }],
  [over(dutch, { stepMs: 3_000 }), { seconds: 3 }],
  [over(dutch, { bidMs: 3_000 }), refused],
  [over(sealed, aborts[0]), aborts[1]],
  [over(sealed, invalidScope[0]), refused],
];

const pair = { participants: 2, deadlineMs: 2_000 };
const barrierRows: Row[] = [
  [{ participants: 1 }, { arrived: 1 }],
  [{ participants: [{ id: 'a', weight: 2 }], as: 'a' }, refused],
  [{ as: 'b', participants: ['a'] }, { code: 'NOT_PERMITTED' }],
  [{ perZone: { default: 1 } }, { arrived: 1 }],
  [over(pair, { deadlineMs: 3_000 }), { code: 'BARRIER_BROKEN', seconds: 3 }],
  [over(pair, { onLost: 'proceed' }), { arrived: 1, missingUnnamed: 1 }],
  [over(pair, { minimum: 2, onLost: 'proceed' }), { code: 'BARRIER_BROKEN' }],
  [over(pair, { minimum: 1 }), refused],
  [over(pair, { timeoutMs: 1_000 }), { code: 'TIMED_OUT', seconds: 1 }],
  [over(pair, { id: 'other' }), refused],
  [over(pair, { create: false }), refused],
  [{ leaseMs: 1_000, participants: 1 }, warns("'leaseMs'")],
  [{ strategy: 'hierarchical', participants: 1 }, warns("'strategy'")],
  [over(pair, aborts[0]), aborts[1]],
  [over(pair, invalidScope[0]), refused],
];

const propose: Call = (flow, _, options) => flow.propose('v', options);
const sell: Call = async (_, mesh, options) => {
  const opened = await mesh.coordination.auction(options);
  return { id: opened.id, ...(await opened.result()) };
};
const calls: [name: string, call: Call, names: object, base: object, rows: Row[]][] = [
  ['flow.propose', propose, proposeNames, vote, voteRows],
  ['coordination.propose', (_, mesh, options) => mesh.coordination.propose(options), proposeNames, vote, voteRows],
  [
    'flow.auction',
    (flow, _, options) => flow.auction('a', options),
    auctionNames,
    auction,
    [...auctionRows, [over(sealed, { timeoutMs: 1_000 }), refused]],
  ],
  [
    'coordination.auction',
    sell,
    auctionNames,
    auction,
    [...auctionRows, [over(sealed, { timeoutMs: 1 }), { code: 'UNKNOWN_OUTCOME' }]],
  ],
  ['flow.arrive', (flow, _, options) => flow.arrive('b', options), barrierNames, {}, barrierRows],
];

describe.each(calls)('%s', (_, call, names, base, rows) => {
  it('has a row for each option', () => {
    const tested = rows.map(([options]) => Object.keys(options)[0]);
    expect(Object.keys(names).filter((name) => !tested.includes(name))).toEqual([]);
  });

  it.each(rows)('heeds %j', async (options, expected) => {
    expect(await observe(call, { ...base, ...options })).toMatchObject({ warnings: [], ...expected });
  });
});

it('coordination.barrier refuses a weight', async () => {
  const open: Call = (_, mesh, options) => mesh.coordination.barrier(options);
  expect(await observe(open, { id: 'b', participants: [{ id: 'a', weight: 2 }] })).toMatchObject(refused);
});

it("a vote whose step fails gives that step's own error as its reason", async () => {
  expect(await observe(propose, { ...vote, participants: ['m/limited'] })).toMatchObject({
    votes: [{ reason: 'Its vote failed: 429 Too Many Requests' }],
  });
});
