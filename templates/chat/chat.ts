// The application: an agent for each user, its tools, and what a user may do.
import { type LanguageModel, tool } from 'ai';
import type { Mesh } from 'quorate';
import { type ChatAgent, chatAgent, stepOf } from 'quorate/ai-sdk';
import * as z from 'zod';
import { scriptedModel } from './scripted-model.ts';

export function defineChat(mesh: Mesh, model: LanguageModel): ChatAgent {
  return chatAgent(mesh, 'chat', ({ key: user }) => ({
    model,
    instructions: `You are the travel assistant of ${user}. Be brief.`,
    tools: { bookRoom: bookRoom(mesh, user) },
    toolApproval: { bookRoom: 'user-approval' },
    ui: { messageMetadata: showProcess },
  }));
}

/** `npx quorate check chat.ts` replays the open turns against this file. It calls no model. */
export default (mesh: Mesh) => defineChat(mesh, scriptedModel());

const bookRoom = (mesh: Mesh, user: string) =>
  tool({
    description: 'Books a hotel room',
    inputSchema: z.object({ city: z.string() }),
    async execute({ city }, options) {
      // After a crash this may run again, with the same key.
      const { key } = stepOf(options)!;
      await mesh.coordination.map('bookings').set(key, { user, city });
      return `Your room in ${city} is booked.`;
    },
  });

/** A token that opens this user's chat, and nothing else in the mesh. */
export function tokenFor(mesh: Mesh, user: string): Promise<string> {
  return mesh.access.grant({ subject: user, agents: [`chat/${user}`] });
}

/** The page shows which process writes an answer, so that you can try killing it. */
const showProcess = ({ part }: { part: { type: string } }) =>
  ['text-start', 'finish'].includes(part.type) ? { pid: process.pid } : undefined;
