/** Up to format 6, today's rules of proposals and barriers compute what the reducers of 40d65591 compute. */
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { encodeValue } from '../../../src/base/encoding/codec.ts';
import { MemoryBarriers } from '../../../src/migrate/format-6/barriers.ts';
import { MemoryProposals } from '../../../src/migrate/format-6/proposals.ts';
import { CoordinationMachine } from '../../../src/protocols/store/machine/machine.ts';
import { outcomeOf, type Step, traffic, verify } from '../../migrate/format-6/vote-traffic.ts';
import { node, openCommand } from '../../protocols/coordination/primitives/proposals/table.ts';
import { costly, seeds } from '../../simulation/seeds.ts';
import { sourcesOf } from '../sources.ts';

const sources = sourcesOf('40d65591', 'src', 'package.json');
afterAll(() => sources[Symbol.dispose]());
const load = (file: string) => createRequire(import.meta.url)(join(sources.folder, 'src/protocols/coordination', file));

/** Runs each step on the release and on today's code. */
class Pair {
  readonly released: CoordinationMachine;
  readonly today: CoordinationMachine;
  #seq = 0;

  constructor(maxBytes?: number) {
    const [barrier, proposals] = [load('primitives/barrier/reducer.ts'), load('primitives/proposals/reducer.ts')];
    const released = [new barrier.BarrierReducer(verify), new proposals.ProposalsReducer()];
    this.released = new (load('machine/machine.ts').CoordinationMachine)(released, maxBytes);
    this.today = new CoordinationMachine([new MemoryBarriers(verify), new MemoryProposals()], maxBytes);
  }

  run(step: Step): string {
    const [expected = '', found] = [this.released, this.today].map((machine) =>
      [...outcomeOf(machine, step), machine.work, machine.nextDeadline()].join(),
    );
    if (found !== expected) expect(found).toBe(expected);
    return expected;
  }

  send(client: number, command: object, time = 1_000): string {
    return this.run({
      command,
      context: { seq: ++this.#seq, time, client: node(client), validators: [] },
      queries: [],
    });
  }

  expectSameSnapshots(): void {
    expect(Buffer.compare(this.today.snapshot(), this.released.snapshot())).toBe(0);
  }
}

const rare = [
  ...['barrier-bytes', 'proposal-bytes', 'PAYLOAD_TOO_LARGE', 'ALREADY_EXISTS', 'voted-already', 'not-the-proposer'],
  ...['accepted', 'rejected', 'expired', 'withdrawn', 'name-in-use', 'all-arrived', 'zone-not-expected', 'moved'],
  ...['below-minimum', 'forgotten', 'absent', 'not-a-validator', 'future-generation'],
];

test.each(seeds(costly(3)))('the same answers, events, work and snapshots (seed %i)', (seed) => {
  const missed = new Set(rare);
  for (const maxBytes of [undefined, 2_500, 5_000]) {
    const pair = new Pair(maxBytes);
    for (const step of traffic(seed + (maxBytes ?? 0), 4_000, pair.released)) {
      const outcome = pair.run(step);
      for (const word of missed) if (outcome.includes(word)) missed.delete(word);
      if (step.context.seq % 10 === 0) pair.expectSameSnapshots();
      if (step.context.seq % 130 === 0) pair.today.restore(pair.released.snapshot());
    }
  }
  expect([...missed]).toEqual([]);
});

test('the same limits of proposals', () => {
  const [many, large] = [new Pair(), new Pair()];
  const open = (id: string, proposal = 'plan') => openCommand({ id, participants: ['ann@0'], proposal });
  const refusals = new Set<string | undefined>();
  const note = (outcome: string) => refusals.add(/LIMIT_EXCEEDED.*?(proposal[a-z-]*?)elimit/s.exec(outcome)?.[1]);
  for (let n = 0; n < 10_020; n++) note(many.send(Math.floor(n / 1_001), open(`p${n}`)));
  // All expire, and one more decision evicts the oldest.
  many.send(0, open('last'), 2_000);
  many.send(0, { kind: 'proposals.vote', id: 'last', agent: 'ann', accept: true, value: encodeValue(1) }, 2_000);
  for (let n = 0; n < 1_000; n++)
    note(large.send(Math.floor(n / 280), open(`p${n}`, 'x'.repeat(30_000)), n < 800 ? 1 : 2e3));
  expect([...refusals]).toEqual([
    undefined,
    'proposals-per-node',
    'proposals',
    'proposal-bytes-per-node',
    'proposal-bytes',
  ]);
  for (const pair of [many, large]) pair.expectSameSnapshots();
});

test.each([1, 1_024])('the same limits of barriers for %i, and the same charges for a crowd', (count) => {
  const pair = new Pair();
  const who = { kind: 'zones', zones: [['z', count]] };
  const terms = { who, strategy: 'flat', onLost: 'proceed', deadlineMs: null, minimum: 1, leaseMs: 1_000 };
  const open = (id: string) =>
    pair.send(0, { kind: 'barrier.open', id, terms, nonce: new Uint8Array(16), homes: Array(count).fill('') });
  let opened = 0;
  while (!open(`b${opened}`).includes('LIMIT_EXCEEDED')) opened += 1;
  expect(opened).toBe(count === 1 ? 10_000 : 48);
  const at = { id: 'b0', epoch: 1, generation: 1 };
  for (let n = 0; n < 2_200; n++) pair.send(1, { kind: 'barrier.withdraw', at, as: `${n}`, attempt: 1 });
  for (let n = 0; n < 2_200; n++)
    pair.send(1, { kind: 'barrier.arrive', at, as: `${n}`, zone: 'z', attempt: 2 }, 1_000 + 2 * n);
  pair.expectSameSnapshots();
});
