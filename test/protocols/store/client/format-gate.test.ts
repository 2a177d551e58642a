import { expect, test } from 'vitest';
import { decodePayload, encodePayload } from '../../../../src/base/encoding/codec.ts';
import { QuorateError } from '../../../../src/base/errors.ts';
import { seededRng } from '../../../../src/base/runtime/clock.ts';
import { CommandClient } from '../../../../src/protocols/store/client/client.ts';
import type { Ordering } from '../../../../src/protocols/store/client/ordering.ts';
import { defineRules } from '../../../../src/protocols/store/machine/formats.ts';
import type { ReadOptions } from '../../../../src/protocols/store/options.ts';
import { workRules } from '../../../../src/work/rules.ts';
import { ManualClock, settle } from '../local-store.ts';

/** A client of a group that knows a request from the format that the request names. */
function setUp(format: number) {
  const clock = new ManualClock();
  const world = { group: { format }, replicaFormat: Infinity, hasQuorum: true, sent: [] as string[] };
  const answer = async (bytes: Uint8Array, { consistency }: ReadOptions = {}): Promise<Uint8Array> => {
    const { kind, format: since = 8 } = (decodePayload(bytes) as { value: unknown }).value as {
      kind: string;
      format?: number;
    };
    if (!world.hasQuorum && consistency !== 'local') throw new QuorateError('NO_QUORUM', 'No quorum.');
    world.sent.push(kind);
    const value = kind === 'storage.ready' && world.group.format >= 9 ? world.group.format : kind;
    const known = Math.min(world.group.format, consistency === 'local' ? world.replicaFormat : Infinity);
    return encodePayload(since <= known ? [value] : ['INVALID_ARGUMENT', { reason: 'malformed' }], 256);
  };
  const ordering = { submit: answer, query: answer } as Ordering;
  const group = {
    get currentClient() {
      return world.group;
    },
    requireWritable: () => Promise.resolve(),
  };
  const client = new CommandClient({ ordering, clock, rng: seededRng(1), timeoutMs: 5_000, group });
  const pass = async (ms: number): Promise<void> => {
    for (let passed = 0; passed < ms; passed += 100) {
      await settle();
      clock.advance(100);
    }
  };
  return { client, world, pass };
}

test('all calls to a group share one read of its format, and another group is asked again', async () => {
  const { client, world } = setUp(11);
  await Promise.all([client.submit({ kind: 'a' }), client.query({ kind: 'b' })]);
  await client.submit({ kind: 'c' });
  world.group = { format: 11 };
  await client.submit({ kind: 'd' });
  expect(world.sent).toEqual(['storage.ready', 'a', 'b', 'c', 'storage.ready', 'd']);
});

test('calls wait for format 11 and keep their order, while declarations pass', async () => {
  const { client, world, pass } = setUp(10);
  const calls = [client.submit({ kind: 'a' })];
  await pass(900);
  calls.push(client.submit({ kind: 'b' }, { timeoutMs: 2_000 }));
  await client.submit({ kind: 'machines.declare', format: 5 });
  world.group.format = 11;
  await pass(600);
  await Promise.all(calls);
  expect(world.sent.filter((kind) => kind !== 'storage.ready')).toEqual(['machines.declare', 'a', 'b']);
});

test('a call that waits ends with its own timeout or signal, and is not sent', async () => {
  const { client, world, pass } = setUp(10);
  const abort = new AbortController();
  const ended: unknown[] = [];
  for (const options of [{}, { timeoutMs: 1_000 }, { signal: abort.signal }]) {
    client.submit({ kind: 'a' }, options).catch((error: unknown) => ended.push(error));
  }
  abort.abort('enough');
  await pass(1_500);
  expect(ended).toMatchObject(['enough', { code: 'NO_QUORUM', data: { reason: 'not-converted' } }]);
  expect(world.sent).not.toContain('a');
});

test('a local read needs no quorum, even as the first call', async () => {
  const { client, world } = setUp(11);
  world.hasQuorum = false;
  expect(await client.query({ kind: 'a' }, { consistency: 'local' })).toEqual({ ok: true, value: 'a' });
});

test('the group answers a local read for which its replica is too far behind', async () => {
  const { client, world } = setUp(12);
  expect(await client.hasFormat(12)).toBe(true);
  world.replicaFormat = 11;
  expect(await client.query({ kind: 'a', format: 12 }, { consistency: 'local' })).toEqual({ ok: true, value: 'a' });
  expect(await client.query({ kind: 'a', format: 13 }, { consistency: 'local' })).toMatchObject({ ok: false });
});

test('so it does in the middle of an upgrade', async () => {
  const { client, world } = setUp(11);
  expect(await client.hasFormat(11)).toBe(true);
  world.replicaFormat = 10;
  const ask = (format: number) => client.query({ kind: 'a', format }, { consistency: 'local' });
  expect(await ask(11)).toEqual({ ok: true, value: 'a' });
  await expect(ask(12)).rejects.toMatchObject({ code: 'WRONG_VERSION' });
});

test('a command that needs the newest format fails with advice in format 11', async () => {
  const { client, world } = setUp(11);
  expect([await client.hasFormat(11), await client.hasFormat(12)]).toEqual([true, false]);
  const refusal = { code: 'WRONG_VERSION', data: { kind: 'a', reason: 'not-upgraded' } };
  await expect(client.submit({ kind: 'a', format: 12 })).rejects.toMatchObject(refusal);
  world.group.format = 12;
  expect(await client.submit({ kind: 'a', format: 12 })).toMatchObject({ ok: true });
  expect(await client.submit({ kind: 'a', format: 13 })).toMatchObject({ code: 'INVALID_ARGUMENT' });
});

test('the question for a feature waits until a new group has its format, which one answer tells', async () => {
  const { client, world, pass } = setUp(5);
  const asked = client.supports(workRules.debts);
  await pass(200);
  world.group.format = 11;
  world.sent = [];
  await pass(600);
  expect([await asked, client.isKnownToSupport(workRules.debts), world.sent]).toEqual([true, true, ['storage.ready']]);
});

test('a client that only asks its memory learns of an upgrade, with few reads', async () => {
  const { newest } = defineRules({ newest: 12 });
  const { client, world, pass } = setUp(11);
  expect(await client.supports(newest)).toBe(false);
  world.sent = [];
  for (let n = 0; n < 100; n++) expect(client.isKnownToSupport(newest)).toBe(false);
  await pass(600);
  expect(world.sent).toHaveLength(1);
  world.group.format = 12;
  client.isKnownToSupport(newest);
  await settle();
  expect(client.isKnownToSupport(newest)).toBe(true);
});
