import { expect, it, onTestFinished, vi } from 'vitest';
import { QuorateError } from '../../src/base/errors.ts';
import { agentOf } from '../../src/client/handles.ts';
import type { Requests } from '../../src/client/requests.ts';

it('sends a call with an extra argument to a node of release 0.2.0, which does not know the mark', async () => {
  const warn = vi.spyOn(console, 'warn').mockReturnValue();
  onTestFinished(() => warn.mockRestore());
  async function ask(_route: string, fields: { readonly message: unknown }) {
    if (!('extraArgument' in fields)) return { result: fields.message };
    throw new QuorateError('INVALID_ARGUMENT', 'The input is not valid.', { fields: { extraArgument: 'Invalid key' } });
  }
  async function* loop(...request: Parameters<typeof ask>) {
    yield (await ask(...request)).result;
  }
  type Echo = ((...given: unknown[]) => Promise<unknown>) & { stream(...given: unknown[]): AsyncIterable<unknown> };
  const { echo } = agentOf<{ echo: Echo }>({ ask, loop } as unknown as Requests, 'a', {});
  expect([await echo(1, 2), await Array.fromAsync(echo.stream(3, 4))]).toEqual([1, [3]]);
  expect(warn).toHaveBeenCalledOnce();
});
