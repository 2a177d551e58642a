/** Runs when the storage is full, and on validators that are not upgraded yet. */
import { describe, expect, it } from 'vitest';
import { encodePayload } from '../../../src/base/encoding/codec.ts';
import { createJournal } from '../../../src/features/journal.ts';
import type { Flow } from '../../../src/work/workflows/calls.ts';
import { MeshWorkflows } from '../../../src/work/workflows/mesh-workflows.ts';
import type { WorkflowRun } from '../../../src/work/workflows/workflows.ts';
import { SharedOrder, type TestStore } from '../../protocols/store/local-store.ts';
import { outcomeOf, until } from './waiting.ts';

const numbers = (count: number): number[] => [...Array(count).keys()];
const textOf = (step: number, bytes: number): string => `${step} `.padEnd(bytes, 'x');

/** Two nodes that define a workflow of `steps` results, and note what they do and undo. */
function setUp(shared: SharedOrder, steps: number, bytes: number) {
  const errors: unknown[] = [];
  const [performed, undone] = [[] as number[], [] as number[]];
  const store = [1, 2].map(() => ({ ...shared.node(), onError: (error: unknown) => void errors.push(error) }));
  const nodes = store.map((one) => new MeshWorkflows(one));
  const fill = async (flow: Flow): Promise<string> => {
    for (const step of numbers(steps)) {
      const undo = (text: string) => undone.push(Number.parseInt(text, 10));
      const work = (): string => {
        performed.push(step);
        return textOf(step, bytes);
      };
      await flow.step(`page ${step}`, work, { undo });
    }
    return 'done';
  };
  for (const node of nodes) node.define('fill', fill);
  const setQuota = async (quota: number) =>
    expect(await (store[0] as TestStore).client.submit({ kind: 'storage.quota', bytes: quota })).toMatchObject({
      ok: true,
    });
  return {
    workflows: nodes[0] as MeshWorkflows,
    ...{ errors, performed, undone, setQuota },
    resultOf: (run: WorkflowRun<unknown>) => outcomeOf(shared, run.result()),
    [Symbol.asyncDispose]: async () => void (await Promise.all(nodes.map((node) => node.stop()))),
  };
}

const full = { code: 'LIMIT_EXCEEDED', data: { what: 'storage' } };

describe.each([20_000, 100_000])('with results of %i bytes and a quota of 1 MiB', (bytes) => {
  it('a run ends in the reserve, while starts and signals are refused', async () => {
    const shared = new SharedOrder([createJournal()]);
    await using mesh = setUp(shared, 0, 0);
    await mesh.setQuota(1 << 20);
    let isFull = false;
    const { start } = mesh.workflows.define('work', async (flow) => {
      for (const step of numbers(1_200_000 / bytes)) await flow.step('page', () => textOf(step, bytes));
      const asked = flow.approve('end');
      isFull = true;
      return (await asked).approved;
    });
    const run = await start();
    await until(shared, () => isFull);
    await expect(start()).rejects.toMatchObject({ ...full, message: expect.stringContaining('storage is full') });
    await expect(run.signal('news', textOf(0, bytes))).rejects.toMatchObject(full);
    await run.approve('end', true);
    expect(await mesh.resultOf(run)).toBe(true);
    await run.delete(); // Its results are kept as long as it is.
    expect(await mesh.resultOf(await mesh.workflows.start('fill'))).toBe('done');
    expect(mesh.errors).toEqual([]);
  });

  async function stuck() {
    const shared = new SharedOrder([createJournal()]);
    const mesh = setUp(shared, 2_000_000 / bytes, bytes);
    await mesh.setQuota(1 << 20);
    const run = await mesh.workflows.start('fill');
    const began = shared.clock.now();
    const error = await mesh.resultOf(run);
    expect(shared.clock.now() - began).toBeLessThan(15_000);
    const last = mesh.performed.length - 1;
    expect(error).toMatchObject({
      code: 'LIMIT_EXCEEDED',
      data: { what: 'storage', state: 'stuck', was: `page ${last}` },
    });
    expect((error as Error).message).toMatch(/is stuck.*Resume it.*storage is full/);
    expect([(await run.status()).state, mesh.errors]).toMatchObject(['stuck', [full]]);
    return { mesh, run };
  }

  it('a run that has used up the reserve is stuck, and repeats no step when it is resumed', async () => {
    const { mesh, run } = await stuck();
    await using _ = mesh;
    await mesh.setQuota(4 << 20);
    await run.resume();
    expect(await mesh.resultOf(run)).toBe('done');
    expect(mesh.performed).toEqual(numbers(2_000_000 / bytes));
  });

  it('a stuck run can be cancelled, which also undoes the step that was not stored', async () => {
    const { mesh, run } = await stuck();
    await using _ = mesh;
    await run.cancel();
    expect(await mesh.resultOf(run)).toMatchObject({ data: { state: 'cancelled' } });
    expect(mesh.undone).toEqual(mesh.performed.toReversed());
    await run.delete();
    await expect(mesh.workflows.start('other')).resolves.toBeDefined();
  });
});

it('a run that is cancelled just as it gives up is undone', async () => {
  const shared = new SharedOrder([createJournal()]);
  await using mesh = setUp(shared, 100, 20_000);
  await mesh.setQuota(1 << 20);
  const run = await mesh.workflows.start('fill');
  await until(shared, () => mesh.errors.length > 0);
  // The cancellation is ordered right before its refusal.
  const apply = shared.apply.bind(shared);
  shared.apply = (command, client) => {
    if (Buffer.from(command).includes('holds')) {
      shared.apply = apply;
      apply(encodePayload({ kind: 'journal.tell', id: run.id, what: 'cancel' }, 1_000), client);
    }
    return apply(command, client);
  };
  expect(await mesh.resultOf(run)).toMatchObject({ data: { state: 'cancelled' } });
  expect(mesh.undone).toEqual(mesh.performed.toReversed());
});

it('a parent waits while its child is stuck for lack of room', async () => {
  const shared = new SharedOrder([createJournal()]);
  await using mesh = setUp(shared, 100, 20_000);
  await mesh.setQuota(1 << 20);
  const run = await mesh.workflows.define('parent', (flow) => flow.child('fill', 1, { id: 'child' })).start();
  await until(shared, () => mesh.performed.length > 0);
  const child = mesh.workflows.get('child');
  expect(await mesh.resultOf(child)).toMatchObject(full);
  await mesh.setQuota(4 << 20);
  await child.resume();
  expect(await mesh.resultOf(run)).toBe('done');
});
