import { expect, it } from 'vitest';
import { StreamsReducer } from '../../../src/agents/streams/reducer.ts';
import { Sender } from '../../../src/agents/streams/sender.ts';
import { SharedOrder } from '../../protocols/coordination/local-tools.ts';
import { Rig } from './rig.ts';

it('opens streams without their work while the validators are in format 6', async () => {
  const part = { name: 'a', writer: 1, graceMs: 1, work: ['task', 1] as ['task', number] };
  expect(new Rig(undefined, 6).do('open', part)).toBe('INVALID_ARGUMENT');
  const shared = new SharedOrder([new StreamsReducer()], undefined, undefined, { format: 6 });
  const sender = new Sender(shared.node(), queueMicrotask);
  const opened = [sender.send('open', part), sender.send('open', { name: 'b', writer: 2, graceMs: 1 })];
  expect(await Promise.all(opened)).toEqual([true, true]);
});
