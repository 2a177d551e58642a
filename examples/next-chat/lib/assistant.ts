// The model, its instructions and its tools, as in any application of the AI SDK.
import { tool } from 'ai';
import * as z from 'zod';
import { model } from './model';

type Remind = (name: string, delayMs: number, prompt: string) => Promise<void>;

export const assistant = (user: string, remind: Remind) => ({
  model,
  instructions: `You are the travel assistant of ${user}. Be brief.`,
  tools: {
    book: tool({
      description: 'Books a hotel room',
      inputSchema: z.object({ city: z.string() }),
      execute({ city }) {
        console.log(`Booked a room in ${city} for ${user}.`);
        return `A room in ${city} is booked for ${user}.`;
      },
    }),
    remind: tool({
      description: 'Reminds the user of something later',
      inputSchema: z.object({ seconds: z.int().min(1), what: z.string() }),
      async execute({ seconds, what }, { toolCallId }) {
        await remind(toolCallId, seconds * 1_000, `The reminder is due: ${what}`);
        return `The reminder is set for ${seconds} seconds from now.`;
      },
    }),
  },
  toolApproval: { book: 'user-approval' as const },
  // Tells you which process to kill.
  ui: {
    messageMetadata: ({ part }: { part: { type: string } }) =>
      part.type === 'start-step' ? { pid: process.pid } : undefined,
  },
});
