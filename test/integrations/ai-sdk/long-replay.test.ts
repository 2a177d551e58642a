/** A replay waits for no I/O, so only a real event loop shows whether it lets other work run. */
import { isStepCount, tool } from 'ai';
import { expect, it } from 'vitest';
import * as z from 'zod';
import { chatsOf, defineChat } from '../../../src/ai-sdk.ts';
import { createMesh } from '../../../src/index.ts';
import { refused } from './chat-world.ts';
import { calls, says, scripted } from './scripted.ts';

it('the replay of a long turn lets the event loop run', async () => {
  const rounds = 80;
  let made = 0;
  // The refusal causes the replay.
  const model = scripted(() => {
    if (++made === rounds + 1) throw refused(400);
    return made <= rounds ? calls(['read', {}]) : says('Done.');
  });
  const tools = { read: tool({ inputSchema: z.object({}), execute: () => 'x'.repeat(100) }) };
  const hadTurned: boolean[] = [];
  let hasTurned = false;
  function prepareStep({ stepNumber }: { stepNumber: number }): undefined {
    if (stepNumber === 0) {
      hasTurned = false;
      setImmediate(() => (hasTurned = true));
    }
    if (stepNumber === rounds - 1) hadTurned.push(hasTurned);
  }
  await using mesh = await createMesh();
  const chat = defineChat({
    name: 'chat',
    settings: () => ({ model, tools, prepareStep, stopWhen: isStepCount(100) }),
  });
  mesh.agents.host(chat);
  const chats = chatsOf(mesh, chat);
  expect(await (await chats.send('ada', 'Read all.')).result()).toEqual({ type: 'finish', finishReason: 'stop' });
  expect(hadTurned).toEqual([true, true]);
});
