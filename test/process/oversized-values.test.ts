import { fork } from 'node:child_process';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { nextMessage } from '../next-message.ts';
import { execArgv } from '../programs.ts';

it('refuses a value whose copy would fill the heap, wherever it is passed, and goes on serving', async () => {
  const child = fork(join(import.meta.dirname, 'oversized-values-worker.ts'), {
    execArgv: [...execArgv, '--max-old-space-size=160'],
  });
  onTestFinished(() => void child.kill('SIGKILL'));
  const { codes, calls } = await nextMessage<{ codes: Record<string, string>; calls: number }>(child);
  expect(Object.entries(codes).filter(([, code]) => code !== 'PAYLOAD_TOO_LARGE')).toEqual([]);
  expect([Object.keys(codes).length, calls]).toEqual([29, 1]);
}, 120_000);
