import { expect, it } from 'vitest';
import { directory, node } from './mesh-nodes.ts';

it('an agent can be deleted as soon as its node has started', async () => {
  const dataDir = await directory();
  const start = async () => {
    const mesh = await node({ dataDir, coordination: { validators: ['self'] } });
    mesh.agents.define('chat', ({ save }) => ({ keep: (text: string) => save(text) }), { idleMs: 100 });
    return mesh;
  };
  const first = await start();
  await first.call('chat/ada', 'hello', { method: 'keep' });
  await first.stop();
  const { agents } = await start();
  expect([await agents.delete('chat/ada'), await Array.fromAsync(agents.saved())]).toEqual([true, []]);
});
