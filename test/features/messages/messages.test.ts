/** A sender whose validators have not all been upgraded. */
import { expect, it, vi } from 'vitest';
import { createReducers } from '../../../src/agents/reducers.ts';
import { newestFormat } from '../../../src/protocols/store/machine/formats.ts';
import { MeshWorkflows } from '../../../src/work/workflows/mesh-workflows.ts';
import { SharedOrder } from '../../protocols/store/local-store.ts';
import { outcomeOf, until } from '../../work/workflows/waiting.ts';

it('a message waits for the upgrade, and its run can be cancelled meanwhile', async () => {
  const reducers = createReducers(() => true, []);
  const shared = new SharedOrder(reducers, undefined, undefined, { format: 8 });
  const errors: unknown[] = [];
  const store = { ...shared.node(), onError: (error: unknown) => void errors.push(error) };
  // The client of a single process assumes the newest format.
  vi.spyOn(store.client, 'isKnownToSupport').mockReturnValue(false);
  const workflows = new MeshWorkflows(store);
  const { start } = workflows.define('job', (flow) => flow.send<{ add(item: number): void }>('log', 'a').add(1));
  const kept = await start();
  const cancelled = await start();
  await until(shared, () => errors.length >= 2);
  expect(errors).toMatchObject([{ code: 'WRONG_VERSION' }, { code: 'WRONG_VERSION' }]);
  await cancelled.cancel();
  expect(await outcomeOf(shared, cancelled.result())).toMatchObject({ data: { state: 'cancelled' } });
  shared.machine['convert'](newestFormat, reducers, {});
  expect(await outcomeOf(shared, kept.result())).toBeUndefined();
  expect(await store.client.query({ kind: 'channels.held' })).toMatchObject({ value: { backlog: 1 } });
  await workflows.stop();
});
