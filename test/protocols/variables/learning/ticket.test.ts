import { expect, it } from 'vitest';
import { type Rng, seededRng } from '../../../../src/base/runtime/clock.ts';
import { randomId } from '../../../../src/protocols/variables/learning/sums/events.ts';
import { Ledger } from '../../../../src/protocols/variables/learning/sums/ledger.ts';
import { maxNonce, readTicket, type Ticket, writeTicket } from '../../../../src/protocols/variables/learning/ticket.ts';

const texts = ['pt', 'a.b', '日本語', '"\n', 'constructor', '7', '🙂'];

function ticketOf(rng: Rng): Ticket {
  const pick = <T>(all: readonly T[]): T => all[rng.below(all.length)] as T;
  const setting = () => [pick(['', ...texts]), pick([...texts, true, false, 0, -1e300, rng.float()])] as const;
  return {
    variable: pick(texts),
    isBounded: pick([true, false]),
    point: Object.fromEntries(Array.from({ length: 1 + rng.below(8) }, setting)),
    context: pick(['', ...texts]),
    at: 1 + rng.below(2 ** 52),
    by: rng.below(2 ** 32),
    nonce: 1 + rng.below(maxNonce),
  };
}

it('a ticket reads back whole, is safe in a URL and on a command line, and is refused if cut or extended', () => {
  for (let seed = 1; seed <= 500; seed++) {
    const rng = seededRng(seed);
    const ticket = ticketOf(rng);
    const id = writeTicket(ticket);
    expect(id, `seed ${seed}`).toMatch(/^\w[\w-]+$/);
    for (const whole of [id, `${id}.seal`]) expect(readTicket(whole), `seed ${seed}`).toEqual(ticket);
    for (const broken of [id.slice(0, rng.below(id.length)), `${id}AA`, ` ${id}`])
      expect(readTicket(broken), `seed ${seed}`).toBeUndefined();
  }
});

it('a damaged ticket is refused, or gives a rating that other nodes can read', () => {
  let accepted = 0;
  for (let seed = 1; seed <= 3_000; seed++) {
    const rng = seededRng(seed);
    const bytes = Buffer.from(writeTicket(ticketOf(rng)), 'base64url');
    for (let left = 1 + rng.below(3); left > 0; left--) bytes[rng.below(bytes.length)] = rng.below(256);
    const ticket = readTicket(bytes.toString('base64url'));
    if (ticket === undefined) continue;
    accepted += 1;
    const [here, there] = [new Ledger(1), new Ledger(2)];
    here.rate({ ...ticket, id: ticket.nonce, score: 1, ratedAt: ticket.at });
    for (const segment of here.segments()) there.take(segment.bytes);
    expect(there.cells(), `seed ${seed}`).toMatchObject([{ rated: 1 }]);
  }
  expect(accepted).toBeGreaterThan(100);
});

it('refuses other types, and fields that the sums cannot hold', () => {
  const changes = [{ nonce: 0 }, { point: { '': Number.NaN } }, { point: { '': 'x'.repeat(5_000) } }, { at: 0.5 }];
  const ids = changes.map((change) => writeTicket({ ...ticketOf(seededRng(1)), ...change }));
  for (const id of [undefined, 7, {}, '', 'A'.repeat(1e6), ...ids]) expect(readTicket(id)).toBeUndefined();
});

it('nonces do not repeat in a simulation, where one would replace the rating of another trial', () => {
  const rng = seededRng(1);
  expect(new Set(Array.from({ length: 300_000 }, () => randomId(rng))).size).toBe(300_000);
});
