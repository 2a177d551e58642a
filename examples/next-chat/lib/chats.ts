import { createMesh } from 'quorate';
import { type ChatContext, chatAgent } from 'quorate/ai-sdk';
import { assistant } from './assistant';

const settings = ({ key, alarms }: ChatContext) =>
  assistant(key, (name, delayMs, input) => alarms.set(name, { delayMs, method: 'send', input }));

// Next.js evaluates this file more than once. `reuse` keeps the node, and `replace` gives it the new code.
const mesh = await createMesh({ mode: 'cluster', mesh: 'next-chat', reuse: true });
export const chats = chatAgent(mesh, 'chat', settings, { replace: true, promptTurns: 20 });
