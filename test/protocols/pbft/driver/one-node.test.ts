/** A client and a replica in one process. */
import { expect, it, onTestFinished, vi } from 'vitest';
import { createIdentity } from '../../../../src/base/identity/identity.ts';
import { seededRng } from '../../../../src/base/runtime/clock.ts';
import { ClientDriver } from '../../../../src/protocols/pbft/driver/client-driver.ts';
import { ReplicaDriver } from '../../../../src/protocols/pbft/driver/replica-driver.ts';
import { SignatureVerifier } from '../../../../src/protocols/pbft/driver/verifier.ts';
import { createMemoryLog, openLog } from '../../../../src/protocols/pbft/driver/write-ahead-log.ts';
import { isEncoded, type Packet } from '../../../../src/protocols/pbft/encoding.ts';
import { foundingGroup } from '../../../../src/protocols/pbft/group.ts';
import { createReplica } from '../../../../src/protocols/pbft/state.ts';
import { ManualClock } from '../../../manual-clock.ts';
import { CrashingFiles, idle } from './crashing-files.ts';

const options = { timeoutMs: 10_000 };
const nothing = () => undefined;

/** By default its log is durable at once, so only the driver lets the event loop run. */
function oneNode(commandMs = 0, log = createMemoryLog()) {
  const { id: self, sign } = createIdentity();
  const clock = new ManualClock();
  const apply = vi.fn((command: Uint8Array) => command);
  clock.now = () => apply.mock.calls.length * commandMs;
  clock.wallNow = () => 1_000;
  const application = {
    apply,
    query: (query: Uint8Array) => query,
    snapshot: () => new Uint8Array(),
    restore: nothing,
  };
  const setup = { self, sign, name: 'x', founders: foundingGroup([self], 0), application };
  const packets: Packet[] = [];
  const towards = (receiver: () => ClientDriver | ReplicaDriver) => ({
    clock,
    verifier: new SignatureVerifier({ pool: false }),
    onRefused: (_: unknown, verdict: string) => expect.unreachable(verdict),
    send(_: unknown, packet: Packet) {
      packets.push(packet);
      queueMicrotask(() => receiver().receive(self, packet));
    },
  });
  const replica: ReplicaDriver = new ReplicaDriver({
    ...towards(() => client),
    setup,
    log,
    onEvent: nothing,
    onFailed: ({ message }) => expect.unreachable(message),
  });
  const { context, group } = createReplica(setup);
  const client = new ClientDriver({
    ...towards(() => replica),
    self,
    sign,
    context,
    group,
    rng: seededRng(1),
    nameOf: String,
    onGroup: nothing,
    defer: queueMicrotask,
  });
  replica.start();
  onTestFinished(() => replica.stop());
  return { client, packets, apply };
}

it('encodes no message for a command or a read', async () => {
  const { client, packets } = oneNode();
  for (const opening of [1, 2]) await client.submit(Uint8Array.of(opening), options);
  packets.length = 0;
  expect([...(await client.submit(Uint8Array.of(3), options))]).toEqual([3]);
  expect([...(await client.read(Uint8Array.of(4), undefined, options))]).toEqual([4]);
  expect(packets.map((one) => isEncoded(one) || one.type)).toEqual(['request', 'reply', 'read', 'readReply']);
});

it('lets the event loop run between inputs that together take long', async () => {
  const { client, apply } = oneNode(10);
  const inFirstTurn = new Promise((resolve) => setImmediate(() => resolve(apply.mock.calls.length)));
  for (let n = 0; n < 20; n++) await client.submit(Uint8Array.of(n), options);
  expect([await inFirstTurn, apply.mock.calls.length]).toEqual([3, 20]);
});

it('answers a command when its own record is on disk, and no sooner', async () => {
  const files = new CrashingFiles();
  const opening = openLog(files, 'log', new Uint8Array(32), { reserveBytes: 0 });
  await files.settle();
  const { client, apply } = oneNode(0, await opening);
  const answered: number[] = [];
  const submit = async (command: number) => {
    void client.submit(Uint8Array.of(command), options).then(() => answered.push(command));
    await idle();
  };
  await submit(1);
  await files.settle();
  await submit(2);
  await submit(3);
  expect([apply.mock.calls.length, answered]).toEqual([3, [1]]);
  await files.step();
  expect(answered).toEqual([1, 2]);
  await files.step();
  expect(answered).toEqual([1, 2, 3]);
});
