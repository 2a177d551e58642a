/** Nodes in the workers of `node:cluster`, as a web server or `pm2 -i` has them. */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { nextMessage } from '../next-message.ts';
import { execArgv } from '../programs.ts';

it('each worker has a port of its own, and they find each other', async () => {
  const program = fork(join(import.meta.dirname, 'cluster-worker.ts'), { execArgv });
  const [first, second] = await nextMessage<{ address: string; alive: number }[]>(program);
  await once(program, 'exit');
  const portOf = (node: { address: string } | undefined) => node?.address.split('/')[4];
  expect(portOf(first)).not.toBe(portOf(second));
  expect(second?.alive).toBe(2);
});
