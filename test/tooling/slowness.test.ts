import { expect, it, vi } from 'vitest';
import { defaultLogger } from '../../src/node/default-logger.ts';
import { withoutSlowness } from '../slowness.ts';

it('only the warnings of a node that waits for others are excused', () => {
  const write = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  defaultLogger.warn("This node is alone in mesh 'a', and keeps looking for others.", { part: 'membership' });
  defaultLogger.warn("This node is not alone any more: others of mesh 'a' answer.", { part: 'membership' });
  defaultLogger.warn('Waiting for process 7 on b: it is starting a node.', { part: 'node' });
  defaultLogger.warn('Cannot join by c.', { part: 'membership' });
  defaultLogger.error('Waiting for nothing.');
  const written = write.mock.calls.map(([line]) => line).join('');
  write.mockRestore();
  expect(withoutSlowness(written)).toBe(
    'quorate membership warn: Cannot join by c.\nquorate error: Waiting for nothing.\n',
  );
});
