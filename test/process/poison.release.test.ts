/** A run that kills its worker between two steps, with a supervisor that starts a new worker each time. */
import { type ChildProcess, fork } from 'node:child_process';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { createMesh } from '../../src/control/create-mesh.ts';
import { execArgv } from '../programs.ts';

it('fails and is undone, and its neighbour finishes', async () => {
  const name = `poison-${process.pid}`;
  const coordination = { validators: ['self'], durable: false } as const;
  await using mesh = await createMesh({ mode: 'cluster', mesh: name, discover: false, coordination });
  const [poison, mail] = [await mesh.workflows.start('poison'), await mesh.workflows.start('mail')];
  const tooMany = new AbortController();
  let worker: ChildProcess | undefined;
  let deaths = 0;
  const start = (): void => {
    worker = fork(join(import.meta.dirname, 'poison-worker.ts'), [name, ...mesh.status().addresses], { execArgv });
    worker.once('exit', () => (++deaths < 24 ? start() : tooMany.abort(new Error('It has killed 24 workers.'))));
  };
  start();
  try {
    const { signal } = tooMany;
    const message = expect.stringMatching(/16 processes in a row .* outside of any step/);
    await expect(poison.result({ signal })).rejects.toMatchObject({ message, data: { state: 'failed' } });
    expect(await poison.steps()).toMatchObject([{ name: 'charge', state: 'undone' }]);
    await mail.signal('sent', true);
    expect(await mail.result({ signal })).toBe(true);
  } finally {
    worker?.removeAllListeners('exit').kill('SIGKILL');
  }
});
