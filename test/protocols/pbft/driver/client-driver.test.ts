import { expect, it } from 'vitest';
import { createIdentity } from '../../../../src/base/identity/identity.ts';
import { seededRng } from '../../../../src/base/runtime/clock.ts';
import { ClientDriver } from '../../../../src/protocols/pbft/driver/client-driver.ts';
import { SignatureVerifier } from '../../../../src/protocols/pbft/driver/verifier.ts';
import { foundingGroup } from '../../../../src/protocols/pbft/group.ts';
import { createReplica } from '../../../../src/protocols/pbft/state.ts';
import { ManualClock } from '../../../manual-clock.ts';

function setUp(isBroken: () => boolean) {
  const { id, sign } = createIdentity();
  const parts = {
    self: id,
    sign: (bytes: Uint8Array): Uint8Array => {
      if (isBroken()) throw new Error('A fault.');
      return sign(bytes);
    },
  };
  const group = foundingGroup([id], 0);
  const nothing = (): Uint8Array => new Uint8Array(0);
  const application = { apply: nothing, query: nothing, snapshot: nothing, restore: () => undefined };
  const { context } = createReplica({ ...parts, name: 'x', founders: group, application });
  const sent: unknown[] = [];
  const client = new ClientDriver({
    ...parts,
    context,
    group,
    clock: new ManualClock(),
    rng: seededRng(1),
    verifier: new SignatureVerifier({ pool: false }),
    nameOf: String,
    send: (_, bytes) => void sent.push(bytes),
    onRefused: () => undefined,
    onGroup: () => undefined,
  });
  return { client, sent };
}

it('a fault reaches the caller, and does not end the process', async () => {
  let isBroken = true;
  const { client, sent } = setUp(() => isBroken);
  await expect(client.submit(new Uint8Array(1), { timeoutMs: 1_000 })).rejects.toThrow('A fault.');
  expect(client.pending).toBe(0);
  isBroken = false;
  client.submit(new Uint8Array(1), { timeoutMs: 1_000 }).catch(() => undefined);
  await expect.poll(() => sent.length).toBe(1);
  client.stop();
});

it('a command that is aborted in the turn in which it was submitted is not sent', async () => {
  const { client, sent } = setUp(() => false);
  const abort = new AbortController();
  const submitted = client.submit(new Uint8Array(1), { timeoutMs: 1_000, signal: abort.signal });
  abort.abort(new Error('Aborted.'));
  await expect(submitted).rejects.toThrow('Aborted.');
  await new Promise(setImmediate);
  expect(sent).toEqual([]);
  client.stop();
});
