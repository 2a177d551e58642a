import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';

it('does not pass on what a function entered, also under --no-async-context-frame', async () => {
  const program = `
    import { AsyncLocalStorage } from 'node:async_hooks';
    import { OwnContext } from '${new URL('../../../src/base/runtime/own-context.ts', import.meta.url)}';
    const user = new AsyncLocalStorage();
    const context = user.run('nobody', () => new OwnContext());
    context.run(user.enterWith, user, 'ada');
    console.log(context.run(user.getStore, user));`;
  const flags = ['--no-async-context-frame', '--input-type=module', '--eval', program];
  expect((await promisify(execFile)(process.execPath, flags)).stdout).toBe('nobody\n');
});
