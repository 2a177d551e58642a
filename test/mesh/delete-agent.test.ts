import { expect, it } from 'vitest';
import { defineAgent } from '../../src/index.ts';
import { directory, node } from './mesh-nodes.ts';

const chat = defineAgent({
  name: 'chat',
  idleMs: 100,
  state: { text: '' },
  actions: { keep: ({ state }, text: string) => void Object.assign(state, { text }) },
});

it('an agent can be deleted as soon as its node has started', async () => {
  const dataDir = await directory();
  const start = async () => {
    const mesh = await node({ dataDir, coordination: { validators: ['self'] } });
    mesh.agents.host(chat);
    return mesh;
  };
  const first = await start();
  await first.call('chat/ada', 'hello', { method: 'keep' });
  await first.stop();
  const { agents } = await start();
  expect([await agents.delete('chat/ada'), await Array.fromAsync(agents.saved())]).toEqual([true, []]);
});
