import { spawn } from 'node:child_process';
import { expect, it } from 'vitest';
import { nextMessage } from '../next-message.ts';

it('returns the last message of a child, and rejects when and after the child ends', async () => {
  const program = `process.send('last', () => process.exit(1))`;
  const child = spawn(process.execPath, ['-e', program], { stdio: ['ignore', 'ignore', 'inherit', 'ipc'] });
  expect(await nextMessage(child)).toBe('last');
  await expect(nextMessage(child)).rejects.toThrow('ended without a message');
  await expect(nextMessage(child)).rejects.toThrow('ended without a message');
});
