import { expect, test } from 'vitest';
import { createIdentity } from '../../../../src/base/identity/identity.ts';
import { seededRng } from '../../../../src/base/runtime/clock.ts';
import { createMemoryLog } from '../../../../src/protocols/pbft/driver/write-ahead-log.ts';
import { defineGroup } from '../../../../src/protocols/store/group/definition.ts';
import type { GroupTools } from '../../../../src/protocols/store/group/traffic.ts';
import { ValidatorLifecycle } from '../../../../src/protocols/store/group/validator-lifecycle.ts';
import { CoordinationMachine } from '../../../../src/protocols/store/machine/machine.ts';
import { MemoryStores } from '../../../../src/testing/memory-files.ts';
import { ManualClock } from '../local-store.ts';

test('a validator that cannot read when it began reports that, and still announces itself', async () => {
  const identity = createIdentity();
  const errors: unknown[] = [];
  const claimed = Promise.withResolvers<unknown>();
  const failure = new Error('Too many open files.');
  const tools = {
    identity,
    sign: identity.sign,
    clock: new ManualClock(),
    rng: seededRng(1),
    traffic: {},
    replicateValues: () => ({ onReplaced: () => undefined, stop: () => undefined }),
    onError: errors.push.bind(errors),
  };
  const lifecycle = new ValidatorLifecycle({
    tools: tools as unknown as GroupTools,
    makeMachine: (tree) => new CoordinationMachine([], undefined, { tree }),
    openLog: async () => createMemoryLog(),
    stores: new MemoryStores(),
    pages: { fetch: async (hashes) => [...hashes] },
    validatorSince: () => Promise.reject(failure),
    trustChanges: false,
    announcements: { claim: claimed.resolve, withdraw: () => undefined },
    submit: async () => undefined,
    reconfigure: async () => undefined,
    client: () => undefined,
    onEvent: () => undefined,
  });
  await lifecycle.start(defineGroup('test', [identity.id], 0));
  expect(await claimed.promise).toMatchObject({ validators: [identity.id] });
  expect(errors).toContain(failure);
  await lifecycle.stop();
});
