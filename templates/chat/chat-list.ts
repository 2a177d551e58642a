// The agent `chats/USER` lists a user's chats, newest first. The page watches what it publishes.
import { defineAgent } from 'quorate';

interface Entry {
  key: string;
  title: string;
}

export const chatList = defineAgent({
  name: 'chats',
  eager: true, // Saves commits. Remove it if an action has side effects outside of flow.step.
  state: { entries: [] as Entry[] },
  publish: ({ entries }) => entries,
  actions: {
    add({ state }, entry: Entry) {
      if (!state.entries.some(({ key }) => key === entry.key)) state.entries.unshift(entry);
    },
    async drop({ state, flow, agents }, key: string) {
      await flow.step('delete', async () => {
        await agents.delete(`chat/${key}`);
        await agents.delete(`planner/${key}`);
      });
      state.entries = state.entries.filter((entry) => entry.key !== key);
    },
  },
  queries: {
    // A user whose storage is full cannot call actions, and must still be able to make room.
    async remove({ state, agents, key: user }, key: string): Promise<void> {
      if (state.entries.some((entry) => entry.key === key)) await agents.get(chatList, user).drop(key);
    },
  },
  clients: ['remove'],
});
