// The application: an agent for each chat, its tools, and what a user may do.
import { type LanguageModel, tool } from 'ai';
import type { Mesh } from 'quorate';
import { type Chats, chatsOf, defineChat, stepOf, subAgent } from 'quorate/ai-sdk';
import * as z from 'zod';
import { chatList } from './chat-list.ts';
import { limits } from './limits.ts';
import { planner } from './planner.ts';
import { scriptedModel } from './scripted-model.ts';

/** The key of a chat is `USER/ID`. */
const ownerOf = (key: string) => key.split('/')[0]!;

export function hostChats(mesh: Mesh, model: LanguageModel): Chats {
  const chat = defineChat({
    name: 'chat',
    settings: ({ key }) => ({
      model,
      instructions: 'You are a travel assistant. Be brief.',
      tools: { bookRoom: bookRoom(mesh, ownerOf(key)), planTrip: planTrip(key) },
      toolApproval: { bookRoom: 'user-approval' },
      ui: { messageMetadata: showProcess },
    }),
    overlap: 'steer', // The model reads a message that comes during an answer in its next step.
    state: { isListed: false },
    async beforeTurn({ state, flow, key }, { text }) {
      if (state.isListed) return;
      const entry = { key, title: text.slice(0, 60).toWellFormed() || 'A file' };
      // The message carries the user's subject, so the list is exported and erased with them.
      await flow.send(chatList, ownerOf(key)).add(entry);
      state.isListed = true;
    },
  });
  mesh.agents.host(chat);
  mesh.agents.host(chatList);
  mesh.agents.host(planner);
  return chatsOf(mesh, chat);
}

/** `npx quorate check chat.ts` replays the open turns against this file. It calls no model. */
export default (mesh: Mesh) => hostChats(mesh, scriptedModel());

const bookRoom = (mesh: Mesh, user: string) =>
  tool({
    description: 'Books a hotel room',
    inputSchema: z.object({ city: z.string() }),
    async execute({ city }, options) {
      // After a crash this may run again, with the same key.
      const { key } = stepOf(options)!;
      await mesh.coordination.map('bookings').set(`${user}/${key}`, { city }, { subject: user });
      return `Your room in ${city} is booked.`;
    },
  });

const planTrip = (key: string) =>
  subAgent(planner, 'plan', {
    description: 'Plans a trip, and reserves it if the user agrees',
    inputSchema: z.object({ city: z.string() }),
    key, // It begins with the user's name, so the planner is erased with them.
    showProgress: true,
    askUser: { planner: ['reserve'] },
  });

/** A token that opens this user's chats, and nothing else in the mesh. */
export function tokenFor(mesh: Mesh, user: string): Promise<string> {
  return mesh.access.grant({
    subject: user,
    agents: [{ prefix: `chat/${user}/` }, `chats/${user}`],
    limits,
  });
}

/** The page shows which process writes an answer, so that you can try killing it. */
const showProcess = ({ part }: { part: { type: string } }) =>
  ['text-start', 'finish'].includes(part.type) ? { pid: process.pid } : undefined;
