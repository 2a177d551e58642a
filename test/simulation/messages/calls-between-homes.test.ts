/** The tree of calls across an office and two shops. */
import { expect, it } from 'vitest';
import { defineAgent } from '../../../src/index.ts';
import { twoHomes } from '../homes/two-homes.ts';

it('results, errors and cancellations cross homes, also for a kind that nobody hosts yet', async () => {
  const undone: string[] = [];
  const relay = defineAgent({
    name: 'relay',
    home: 'byKey',
    actions: {
      async pass({ flow, key }, [next = 'answer', ...rest]: string[]): Promise<string> {
        await flow.step('work', () => key, { undo: (work) => undone.push(work) });
        if (next === 'throw') throw new RangeError('Sold out.');
        if (next === 'wait') return flow.event('never');
        return next === 'answer' ? key : flow.call(relay, next).pass(rest);
      },
    },
  });
  let early: Promise<unknown> | undefined;
  await using scene = await twoHomes('byKey', relay, {
    before(office) {
      const { start } = office.workflows.define('ask', (flow, path: string[]) => flow.call(relay, 'east/1').pass(path));
      early = start(['west/1', 'east/2']).then((run) => run.result());
    },
  });
  const { sim, office, west } = scene;
  const ask = (...path: string[]) => office.workflows.start('ask', path);
  expect(await early).toBe('east/2');
  await expect((await ask('throw')).result()).rejects.toMatchObject({ cause: { cause: expect.any(RangeError) } });

  undone.length = 0;
  const cancelled = await ask('west/1', 'east/2', 'wait');
  await sim.advance(2_000);
  sim.partition([west]);
  await cancelled.cancel();
  await sim.advance(5_000);
  expect(undone).toEqual([]);
  sim.heal();
  await sim.advance(30_000);
  expect(undone).toEqual(['east/2', 'west/1', 'east/1']);

  undone.length = 0;
  const orphaned = await ask('west/1', 'wait');
  await sim.advance(2_000);
  await office.agents.delete('relay/east/1');
  await expect(orphaned.result()).rejects.toMatchObject({ cause: { cause: { code: 'NOT_FOUND' } } });
  await sim.advance(2_000);
  expect(undone).toEqual(['west/1']);
});
