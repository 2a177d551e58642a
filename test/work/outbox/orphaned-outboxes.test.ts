import { beforeEach, expect, test } from 'vitest';
import { QuorateError } from '../../../src/base/errors.ts';
import { createIdentity } from '../../../src/base/identity/identity.ts';
import type { NodeId } from '../../../src/base/identity/node-id.ts';
import type { Lock } from '../../../src/protocols/coordination/primitives/locks/locks.ts';
import { ownerOf } from '../../../src/protocols/sharing/owner.ts';
import type { MeshOutbox } from '../../../src/work/outbox/mesh-outbox.ts';
import { OrphanedOutboxes, type OrphanedOutboxesParts } from '../../../src/work/outbox/orphaned-outboxes.ts';
import { ManualClock } from '../../manual-clock.ts';

const [self, idle] = [createIdentity().id, createIdentity().id];
const minute = 60_000;
let reported: unknown[];
beforeEach(() => {
  reported = [];
});
const failing = (error: Error) => () => Promise.reject(error);

/** What node `self` sends for others, after so many minutes in which these outboxes had something in them. */
async function takenAfter(
  minutes: number,
  left: readonly NodeId[],
  overrides: Partial<OrphanedOutboxesParts['coordination']> = {},
): Promise<readonly NodeId[]> {
  const clock = new ManualClock();
  const taken: NodeId[] = [];
  const tasks = { waiting: 0, ready: 1, running: 0, asking: 0, done: 0, failed: 0, cancelled: 0 };
  const lock = { signal: new AbortController().signal, release: async () => undefined } as unknown as Lock;
  const parts: OrphanedOutboxesParts = {
    coordination: {
      queues: async () => left.map((node) => ({ queue: `zone/z/outbox/${node}`, tasks })),
      lock: async () => lock,
      ...overrides,
    },
    store: { self, zone: 'z', clock, onError: (error) => reported.push(error) },
    entries: { nodes: () => [self, idle], onNodes: () => () => undefined, zoneOf: () => 'z' },
    make: (node) => {
      taken.push(node);
      return {
        start: () => undefined,
        finish: async () => undefined,
        stop: async () => undefined,
      } as unknown as MeshOutbox;
    },
  };
  const outboxes = new OrphanedOutboxes(parts);
  for (let passed = 0; passed < minutes; passed++) {
    clock.turn(minute);
    await new Promise(setImmediate);
  }
  await outboxes.stop();
  return taken;
}

const lostOf = (owner: NodeId): NodeId => {
  for (;;) {
    const { id } = createIdentity();
    if (ownerOf(id, [self, idle]) === owner) return id;
  }
};

test('a node that does nothing holds up what a device has left for a minute', async () => {
  const [ours, other] = [lostOf(self), lostOf(idle)];
  expect(await takenAfter(10, [ours, other])).toEqual([]);
  expect(await takenAfter(11, [ours, other])).toEqual([ours]);
  expect(await takenAfter(12, [ours, other])).toEqual([ours, other]);
});

test('one node sends at a time', async () => {
  expect(await takenAfter(20, [lostOf(self)], { lock: failing(new QuorateError('TIMED_OUT', 'held')) })).toEqual([]);
  expect(reported).toEqual([]);
});

test.each(['queues', 'lock'])('a failure of %s is reported, unless the zone has no quorum', async (call) => {
  await takenAfter(11, [lostOf(self)], { [call]: failing(new QuorateError('NO_QUORUM', 'none')) });
  expect(reported).toEqual([]);
  const full = new QuorateError('LIMIT_EXCEEDED', 'full');
  await takenAfter(11, [lostOf(self)], { [call]: failing(full) });
  expect(new Set(reported)).toEqual(new Set([full]));
});

test('outboxes of invented nodes take little room', async () => {
  const invented = Array.from({ length: 300 }, () => createIdentity().id);
  expect(await takenAfter(20, invented)).toHaveLength(64);
});
