import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { directory } from '../mesh/mesh-nodes.ts';
import { QuorateProcess } from './quorate-process.ts';

it('quorate up stays alive when it is replaced, and doctor says why', async () => {
  const root = await directory();
  const on = (name: string, ...args: string[]) => {
    const started = new QuorateProcess(args, join(root, `run-${name}`), { QUORATE_STATE_DIR: join(root, name) });
    onTestFinished(() => started.destroy());
    return started;
  };
  const up = ['up', '--archive', join(root, 'archive'), '--take-over', '--json'];
  const old = on('old', ...up);
  await old.json({ event: 'ready' });
  const next = on('new', ...up);
  await next.json({ event: 'ready' });
  await old.line((line) => line.includes('Another node takes over') || undefined);
  expect(await on('old', 'doctor').ended).toMatchObject({ code: 1, out: expect.stringContaining('has taken over') });
  for (const node of [old, next]) {
    node.kill('SIGTERM');
    expect(await node.ended).toMatchObject({ code: 0 });
  }
});
