/** The JSON files stand for those that users keep. They must always verify, so never export them again. */
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { exitCodes } from '../../src/cli/exit-codes.ts';
import { run } from './ran.ts';

const file = join(import.meta.dirname, 'round-1.json');
const meshId = '983402c223e1195a0d5b0602d692a980ed508229e0e0eaabba4a19b4b2dbb58f';

it('quorate verify reads a stored round, and recomputes every built-in rule', async () => {
  const { code, out } = await run('verify', file, '--mesh', meshId);
  expect(code).toBe(exitCodes.ok);
  expect(out).toMatch(/^genuine, .* in the home shop\nrecomputed: majorityVote\n/);
  expect(out).toMatch(/judge\/shop\/cy +1 +failed/);
  expect(out).toContain('changed or refused 2 answers');
  const { decisions } = JSON.parse((await run('verify', file, '--mesh', meshId, '--json')).out);
  const rules = ['majorityVote', 'plurality', 'borda', 'schulze', 'medianScore'];
  expect(decisions).toMatchObject(rules.map((rule) => ({ rule, isRecomputed: true, outcome: { winner: 'b' } })));
});

it.each([
  [['--mesh', '0'.repeat(64)], exitCodes.failure, 'not from the mesh'],
  [['--mesh', 'prod'], exitCodes.usage, 'not its name'],
  [['--mesh', meshId, '--f', '1'], exitCodes.usage, '--mesh ID alone'],
  [[], exitCodes.usage, '--mesh ID alone'],
])('quorate verify refuses a round with %j', async (flags, code, why) => {
  expect(await run('verify', file, ...flags)).toMatchObject({ code, out: '', err: expect.stringContaining(why) });
});

const sealed = [
  join(import.meta.dirname, 'sealed-round-1.json'),
  '--mesh',
  '983402c223e1195a0d5b0602d692a980ed508229e0e0eaabba4a19b4b2dbb58f',
];
const acmeKey = '12D3KooWS77m4AA84ob7skh9rcvAgyJnBY3yiWSgfsiJCzMnSamt';
const boltKey = '12D3KooWRjX77CTqu4YyCgSCABfGyqk6bWKHQoNed512MKR8rmri';

it('quorate verify checks a stored sealed round against the keys of partners', async () => {
  const { code, out } = await run('verify', ...sealed, '--keys', `acme=${acmeKey},bolt=${boltKey}`);
  expect(code).toBe(exitCodes.ok);
  expect(out).toMatch(/\nconfirmed: the keys of 2 participants.*sealed.*\nunconfirmed: .* for delegate\/crux\n/);
});

it.each([
  [`acme=${boltKey}`, exitCodes.failure, "another key for 'acme'"],
  [`dart=${boltKey}`, exitCodes.failure, "no participant at 'dart'"],
  ['acme=', exitCodes.usage, 'the whole key'],
  [acmeKey, exitCodes.usage, 'each site once'],
])('quorate verify refuses a round with --keys %s', async (keys, code, why) => {
  expect(await run('verify', ...sealed, '--keys', keys)).toMatchObject({ code, err: expect.stringContaining(why) });
});
