import { expect, test, vi } from 'vitest';
import { FailureDetector } from '../../../src/p2p/detector/detector.ts';
import { MembersWorld } from './members-world.ts';

test('the detector of an idle node sends five frames a second, and the timeouts of answered probes do not wake it', async () => {
  const mesh = new MembersWorld({ seed: 1 });
  const nodes = await mesh.formed(20);
  await mesh.world.run(20_000);
  const sent = (): number => nodes.reduce((sum, { membership }) => sum + membership.diagnostics().control.sent, 0);
  const before = sent();
  const step = vi.spyOn(FailureDetector.prototype, 'step');
  await mesh.world.run(20_000);
  const ticks = step.mock.calls.filter(([{ type }]) => type === 'tick').length;
  step.mockRestore();
  const perNodeAndSecond = 1 / nodes.length / 20;
  expect((sent() - before) * perNodeAndSecond).toBeCloseTo(5, 0);
  expect(ticks * perNodeAndSecond).toBeLessThanOrEqual(3.6);
  await mesh.stop();
  expect(mesh.errors).toEqual([]);
});
