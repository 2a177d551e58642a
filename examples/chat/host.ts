// One of three equal processes. It hosts conversations, and pages connect to it.
import { once } from 'node:events';
import { createMesh } from 'quorate';
import { chat } from './agent.ts';

const networkKey = process.env['CHAT_KEY'];
if (networkKey === undefined) throw new Error('CHAT_KEY is not set. Run serve.ts, which starts three of these.');

await using mesh = await createMesh({
  mode: 'cluster',
  mesh: 'example-chat',
  networkKey,
  listen: ['/ip4/127.0.0.1/tcp/0', '/ip4/127.0.0.1/tcp/0/ws'],
});
mesh.agents.define('chat', (context) => chat(mesh, context), { idleMs: 30_000, initialState: {} });

// The rest is for the demonstration: the page's Kill button, and the process that started this one.
const kill = () => process.kill(process.pid, 'SIGKILL');
await mesh.registry.register(`process-${process.pid}`, kill, { capabilities: ['kill'] });
if (process.connected) {
  process.send?.(mesh.status().addresses.find((address) => address.includes('/ws')));
  await once(process, 'disconnect');
}
