import { createMesh } from 'quorate';
import { chatsOf, defineChat } from 'quorate/ai-sdk';
import { assistant } from './assistant';

const chat = defineChat({
  name: 'chat',
  promptTurns: 20,
  settings: ({ key, alarms }) =>
    assistant(key, (name, delayMs, input) => alarms.set(name, { delayMs, method: 'send', input })),
});

// Next.js evaluates this file more than once. `reuse` keeps the node, and `replace` gives it the new code.
const mesh = await createMesh({ mode: 'cluster', mesh: 'next-chat', reuse: true });
mesh.agents.host(chat, { replace: true });
export const chats = chatsOf(mesh, chat);
