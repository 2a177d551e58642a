import * as fc from 'fast-check';
import { expect, it, onTestFinished, vi } from 'vitest';
import { HostsReducer } from '../../../../src/agents/shared/guard/reducer.ts';
import { AgentRecords, type TakeOptions } from '../../../../src/agents/shared/states/agent-records.ts';
import { chainsSchema } from '../../../../src/agents/shared/states/commands.ts';
import { StateFolder } from '../../../../src/agents/shared/states/folder.ts';
import { askAgainMs, foldAfterMs } from '../../../../src/agents/shared/states/patch-rows.ts';
import { growthBetween, maxPatchedBytes } from '../../../../src/agents/shared/states/patching.ts';
import { StatesReducer } from '../../../../src/agents/shared/states/reducer.ts';
import { deletionMs } from '../../../../src/agents/shared/states/saves.ts';
import { descend } from '../../../../src/agents/shared/states/version-vector.ts';
import { encodeLarge, encodeValue } from '../../../../src/base/encoding/codec.ts';
import { snapshotOf } from '../../../../src/base/encoding/snapshot.ts';
import { QuorateError } from '../../../../src/base/errors.ts';
import { createIdentity } from '../../../../src/base/identity/identity.ts';
import type { NodeId } from '../../../../src/base/identity/node-id.ts';
import type { Value } from '../../../../src/base/value.ts';
import type { MachineStorage } from '../../../../src/protocols/store/machine/machine.ts';
import { Tables } from '../../../../src/protocols/store/machine/tables.ts';
import { parseReply, type Sent, unwrap } from '../../../../src/protocols/store/store.ts';
import { SharedOrder, settle } from '../../../protocols/store/local-store.ts';
import { runs } from '../../../simulation/seeds.ts';
import { watchSaves } from './watch-saves.ts';

const id = 'book/a';
const book = (views: number, length = 20_000) => ({ views, text: 'x'.repeat(length) });
const sizeOf = (state: unknown): number => encodeLarge('A state', state).length;

function scene(storage?: MachineStorage) {
  const shared = new SharedOrder(
    [new StatesReducer(), new HostsReducer(() => undefined)],
    undefined,
    undefined,
    storage,
  );
  const [validator, host] = [shared.node(), shared.node()];
  const folder = new StateFolder(validator);
  const records = new AgentRecords(host);
  const take = async (options?: TakeOptions) => {
    const taken = await records.take(id, 'book', options);
    if (taken.outcome !== 'taken') throw new Error(taken.outcome);
    return taken.record;
  };
  const pass = async (ms: number) => {
    await shared.clock.advance(ms);
    shared.tick();
    await shared.clock.advance(100);
  };
  /** Lets time pass until the work is done. */
  const run = async <T>(work: Promise<T>): Promise<T> => {
    const over = Promise.allSettled([work]);
    while ((await Promise.race([over, settle()])) === undefined) await shared.clock.advance(50);
    return work;
  };
  const ask = async <T>(query: Sent) => unwrap(await validator.client.query(query)) as T;
  const stored = async () => run((await records.peek(id, 'book', {})).load());
  const lastPatch = async () => parseReply(chainsSchema, await ask({ kind: 'states.chains' }))[0]?.[1];
  const demandFold = () => run(host.client.submit({ kind: 'states.demand', id }));
  const used = async () => (await ask<{ bytes: number }>({ kind: 'storage.usage' })).bytes;
  return { shared, validator, host, folder, records, take, pass, run, ask, stored, lastPatch, demandFold, used };
}

/** The stored state is `book(1)`, as a base and one patch. */
async function patchedScene(storage?: MachineStorage) {
  const parts = scene(storage);
  const saves = watchSaves();
  onTestFinished(() => saves[Symbol.dispose]());
  const record = await parts.take();
  for (const views of [0, 1]) await record.save(book(views));
  expect(saves.count('patch')).toBe(1);
  return { ...parts, record, saves };
}

it('knows by how much a state grows without encoding it', async () => {
  const value = fc.anything({ key: fc.constantFrom('a', 'b', '1'), withMap: true, withBigInt: false, maxDepth: 2 });
  const state = fc.record({
    value,
    list: fc.array(fc.oneof(fc.nat(300), fc.double()), { maxLength: 40, size: 'max' }),
  });
  const property = fc.property(state, state, (first, second) => {
    const before = snapshotOf(first);
    expect(growthBetween(before, snapshotOf(second, before))).toBe(sizeOf(second) - sizeOf(first));
  });
  await fc.assert(property, { numRuns: 300 });
});

it.each([1_000, maxPatchedBytes])('stores a state of %i characters whole', async (length) => {
  const { take, run, lastPatch } = scene();
  const record = await take();
  for (const views of [0, 1]) await run(record.save(book(views, length)));
  expect(await lastPatch()).toBeUndefined();
});

it('adds a patch without touching the row of the base', async () => {
  const { record } = await patchedScene();
  using keys = vi.spyOn(Tables.prototype, 'textOf');
  using ranges = vi.spyOn(Tables.prototype, 'range');
  await record.save(book(2));
  const tables = [...keys.mock.calls, ...ranges.mock.calls].map(([{ name }]) => name);
  expect(tables).toContain('states.patch');
  expect(tables).not.toContain('states.save');
});

it('patches after each wake, and stores the whole before the patches outweigh it', async () => {
  const { record, take, saves, stored } = await patchedScene();
  await record.release();
  for (let wakes = 0; wakes < 100; wakes++) {
    const woken = await take();
    const state = woken.open()[1] as { views: number };
    state.views += 1;
    await woken.save(state);
    await woken.release();
  }
  expect([await stored(), saves.count('whole')]).toEqual([book(101), 2]);
});

it('refuses patches beyond what fits into an answer with the base', async () => {
  const { take, host, lastPatch, stored } = scene();
  const record = await take();
  for (const views of [0, 1]) await record.save(book(views, 32_000));
  const answers = [];
  for (const letter of 'abc') {
    const after = (await lastPatch()) as number;
    const save = { after, savedAt: after + 1, size: 32_000, patch: encodeValue([0, ['text'], letter.repeat(32_000)]) };
    answers.push(await host.client.submit({ kind: 'states.write', id, token: record.token, save, need: 'open' }));
  }
  expect(answers).toMatchObject([{ ok: true }, { ok: true }, { code: 'REJECTED' }]);
  expect(await stored()).toEqual({ views: 1, text: 'b'.repeat(32_000) });
});

it('sends the whole if a save has failed that was stored after all', async () => {
  const { record, host, saves, stored } = await patchedScene();
  vi.spyOn(host.client, 'repeat').mockImplementationOnce(async (command) => {
    await host.client.submit(command);
    throw new Error('unheard');
  });
  await expect(record.save({ ...book(2), extra: true })).rejects.toThrow('unheard');
  await record.save(book(3));
  expect([await stored(), saves.count('whole')]).toEqual([book(3), 2]);
});

it('gives no base to a reader that knows no patches, and folds for its take', async () => {
  const { record, host, records, run } = await patchedScene();
  await record.release();
  for (const kind of ['states.get', 'states.peek'])
    expect(await host.client.query({ kind, id })).toMatchObject({ code: 'NO_QUORUM', data: { reason: 'not-folded' } });
  const taken = await run(records.hold({ id, of: 'book', mode: 'supervised' }, {}));
  expect(taken).toMatchObject({ saves: [{ state: encodeLarge('', book(1)) }] });
});

it('asks again for a fold that nobody has heard of, and then stores a rarely saved state whole', async () => {
  const { shared, validator, record, pass, lastPatch } = await patchedScene();
  shared.deafen(validator.self);
  await pass(foldAfterMs);
  expect(await lastPatch()).toBeDefined();
  shared.undeafen(validator.self, { gap: false });
  await pass(30_000);
  expect(await lastPatch()).toBeUndefined();
  await record.save(book(2));
  expect(await lastPatch()).toBeUndefined();
});

it('names a fold that keeps failing, until the state is folded', async () => {
  const { validator, folder, pass, lastPatch } = await patchedScene();
  const submit = vi.spyOn(validator.client, 'submit').mockRejectedValue(new QuorateError('NO_QUORUM', 'No upload.'));
  await pass(foldAfterMs);
  expect([submit.mock.calls.length, folder.findings()]).toEqual([1, []]);
  for (let asked = 0; asked < 3; asked++) await pass(askAgainMs);
  expect(folder.findings()).toMatchObject([
    { check: 'erasure', found: expect.stringContaining(id), advice: expect.stringContaining('No upload.') },
  ]);
  submit.mockRestore();
  await pass(2 * askAgainMs);
  expect([await lastPatch(), folder.findings()]).toEqual([undefined, []]);
});

it('merges a patched state with an eventual save that conflicts, and replaces both', async () => {
  const { record, host, take, ask } = await patchedScene();
  await record.release();
  const { savedAt, lineage } = descend({ state: undefined, savedAt: 0 }, undefined, { branch: 1, claim: 1 }, 5);
  const save = { kind: 'book', savedAt, lineage, state: encodeValue(10) };
  unwrap(await host.client.submit({ kind: 'states.save', id, save, need: 'new' }));
  const next = await take({ merge: (own, other) => book((own as { views: number }).views + (other as number)) });
  await next.save(next.open()[1]);
  expect(await ask({ kind: 'states.get', id })).toMatchObject([{ state: encodeLarge('', book(11)) }]);
});

it('takes a fold only from validators, and from most of them if they may not host the kind', async () => {
  const { shared, host, lastPatch, stored } = await patchedScene();
  unwrap(await host.client.submit({ kind: 'hosts.set', of: 'book', nodes: [host.self] }));
  const validators = Array.from({ length: 3 }, () => createIdentity().id) as [NodeId, NodeId, NodeId];
  const savedAt = await lastPatch();
  const offer = (client: NodeId, state: Value) => {
    const command = encodeValue({ kind: 'states.fold', id, savedAt, state: encodeLarge('', state) });
    shared.machine.apply(command, { seq: 100, time: shared.clock.wallNow(), client, validators });
  };
  for (const forger of [host.self, validators[0], validators[0]]) offer(forger, book(666));
  offer(validators[1], book(1));
  expect(await lastPatch()).toBe(savedAt);
  offer(validators[2], book(1));
  expect([await lastPatch(), await stored()]).toEqual([undefined, book(1)]);
});

it('charges the payer of the state, who can save at the limit, and stops when another subject writes', async () => {
  const { take, host, ask, pass, lastPatch } = scene();
  const record = await take();
  // A host of 0.6.0 names the subject in the write. Otherwise it is that of the run which ends.
  const repeat = host.client.repeat.bind(host.client);
  async function write(subject: string, state: Value): Promise<void> {
    using _ = vi.spyOn(host.client, 'repeat').mockImplementation((sent, how) => repeat({ ...sent, subject }, how));
    await record.save(state);
  }
  const use = () => ask({ kind: 'subjects.use', of: 'a' });
  const none = await use();
  await write('a', book(0));
  const whole = await use();
  await write('a', book(1));
  expect(await use()).not.toEqual(whole);
  unwrap(await host.client.submit({ kind: 'states.demand', id }));
  await pass(0);
  expect(await use()).toEqual(whole);
  await write('b', book(2));
  expect(await use()).toEqual(none);
  await write('a', book(3));
  unwrap(await host.client.submit({ kind: 'subjects.limit', of: 'a', storedBytes: 1 }));
  await write('a', book(4));
  expect(await lastPatch()).toBeUndefined();
  await expect(write('a', book(4, 20_100))).rejects.toMatchObject({ code: 'LIMIT_EXCEEDED' });
});

it('at a full quota a state can change but not grow, and one that shrinks frees its room at once', async () => {
  const { record, host, used, stored } = await patchedScene({ quotaBytes: 100_000 });
  const save = { kind: 'filler', savedAt: 1, state: encodeValue('x'.repeat(30_000)) };
  for (const other of 'abc') unwrap(await host.client.submit({ kind: 'states.save', id: other, save, need: 'open' }));
  await expect(record.save(book(2, 21_000))).rejects.toMatchObject({ code: 'LIMIT_EXCEEDED' });
  await record.save(book(3));
  expect(await stored()).toEqual(book(3));
  const before = await used();
  await record.save(book(3, 5_000));
  expect(before - (await used())).toBeGreaterThanOrEqual(15_000);
});

it('at a full quota a large value is stored whole, because its fold might find no room', async () => {
  const { take, host, stored, lastPatch } = scene({ quotaBytes: 200_000 });
  const record = await take();
  for (const views of [0, 1]) await record.save(book(views, 40_000));
  expect(await lastPatch()).toBeDefined();
  const save = { kind: 'filler', savedAt: 1, state: encodeValue('x'.repeat(30_000)) };
  for (const other of 'abcdef')
    unwrap(await host.client.submit({ kind: 'states.save', id: other, save, need: 'open' }));
  await record.save(book(2, 40_000));
  expect([await stored(), await lastPatch()]).toEqual([book(2, 40_000), undefined]);
});

it('a fold has the bytes that the host would have stored, also of classes that only the host knows', async () => {
  class DeclinedError extends Error {
    override name = 'DeclinedError';
    code = 7;
  }
  class Price {
    cents = 5;
    get euros(): number {
      return this.cents / 100;
    }
  }
  const { record, demandFold, pass, ask, saves } = await patchedScene();
  const more = { error: new DeclinedError('no'), price: new Price(), at: new Date(1), map: new Map([[1n, -0]]) };
  await record.save({ ...book(2), ...more } as never);
  await demandFold();
  await pass(0);
  const [folded] = await ask<{ state: Uint8Array }[]>({ kind: 'states.get', id });
  expect([folded?.state, saves.count('fold')]).toEqual([encodeLarge('', record.snapshot), 1]);
});

it('has the last saved state, whatever is lost, repeated, replaced or folded, and leaves nothing behind', async () => {
  using saves = watchSaves();
  const step = fc.record({
    // All edits but the last are replaced in the queue.
    edits: fc.array(fc.tuple(fc.nat(5), fc.nat(1), fc.nat(3_000)), { minLength: 1, maxLength: 3 }),
    fault: fc.constantFrom(undefined, 'before', 'after', 'later'),
    next: fc.constantFrom('nothing', 'wake', 'fold', 'late fold', 'late commands', 'delete'),
  });
  const steps = fc.array(step, { minLength: 5, maxLength: 20 });
  const property = fc.property(fc.constantFrom(3_000, 30_000, 60_000), steps, async (length, all) => {
    const { shared, validator, host, demandFold, records, take, pass, run, stored, used } = scene();
    const state = { ...book(0, length), notes: [] as string[] };
    const remove = async () => {
      await records.delete(id);
      await pass(deletionMs);
      return used();
    };
    await (await take()).save(1);
    const empty = await remove();
    let record = await take();
    for (const { edits, fault, next } of all) {
      if (fault !== undefined) shared.fail(host.self, fault);
      const saving = edits.map(([at, removed, added]) => {
        state.notes.splice(at, removed, String(++state.views).padEnd(added));
        return record.save(state);
      });
      await run(Promise.all(saving));
      if (next === 'late fold') shared.fail(validator.self, 'later');
      if (next.endsWith('fold')) await demandFold();
      if (next === 'late commands') shared.runLate();
      await pass(0);
      expect([await stored(), (await records.get(id))?.bytes]).toEqual([state, sizeOf(state)]);
      if (next !== 'wake' && next !== 'delete') continue;
      await (next === 'wake' ? record.release() : records.delete(id));
      record = await run(take());
      expect(record.open()[1]).toEqual(next === 'wake' ? state : undefined);
    }
    expect(await remove()).toBe(empty);
  });
  await fc.assert(property, { numRuns: runs(50) });
  expect(Math.min(saves.count('patch'), saves.count('fold'))).toBeGreaterThan(3);
});
