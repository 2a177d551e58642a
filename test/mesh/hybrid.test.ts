import { expect, it } from 'vitest';
import { addressOf, node } from './mesh-nodes.ts';

const greeted = 'hello';

it('a message sent at once waits until the node has joined', async () => {
  const office = await node();
  await office.registry.register('office', () => greeted, { capabilities: ['greet'] });
  const till = await node({ mode: 'hybrid', zone: 'shop', bootstrap: [addressOf(office)] });
  const answers = await Promise.all([
    till.call('office', 1),
    till.call({ capabilities: 'greet' }, 1),
    till.registry.find('office').then((found) => found?.id),
    till.cast('office', 1),
  ]);
  expect(answers).toEqual([greeted, greeted, 'office', undefined]);
});

it('it does not wait when nobody answers', async () => {
  const till = await node({ mode: 'hybrid', zone: 'shop', bootstrap: ['/ip4/127.0.0.1/tcp/9'] });
  await expect(till.call('office', 1, { timeoutMs: 600_000 })).rejects.toMatchObject({ code: 'REJECTED' });
});
