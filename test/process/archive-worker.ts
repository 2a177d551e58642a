/** What each node of archive.test.ts loads. */
import { type AgentContext, defineAgent, type Mesh } from 'quorate';

const user = defineAgent({
  name: 'user',
  idleMs: 100,
  state: { text: '' },
  actions: { write: ({ state }, text: string) => void Object.assign(state, { text }) },
  queries: { read: ({ state }) => state.text },
});

export default async function load(mesh: Mesh): Promise<void> {
  const note = ({ state, save }: AgentContext<string>) => ({ write: (text: string) => save(text), read: () => state });
  mesh.agents.host(user);
  mesh.agents.define('keeper', note, { consistency: 'eventual' });
  // Answers with the time before which this validator says that the archive has everything.
  await mesh.registry.register(`archived/${mesh.id}`, () => {
    const now = Date.now();
    const { lagMs = now, earliest } = mesh.status().coordination.archive ?? {};
    return earliest === undefined ? 0 : now - lagMs;
  });
}
