/** Two agents that save notes, one with `merge` and one without. Saves are kept as docs/agents.md says. */
import { type Record, type Risk, seconds } from '../record.ts';
import { type Client, patience, type Workload } from './workload.ts';

interface Kind {
  readonly options: { merge?(state: number[] | undefined, other: number[]): number[] };
  /** When it may lose a save. */
  readonly risks: readonly Risk[];
}

const kinds: { [name: string]: Kind } = {
  plain: { options: {}, risks: ['split', 'lost-disk', 'rollback'] },
  merging: {
    options: { merge: (state = [], other) => [...new Set([...state, ...other])] },
    risks: ['lost-disk', 'rollback'],
  },
};

export function agents(record: Record): Workload {
  const saves: { readonly kind: string; readonly note: number; readonly at: number }[] = [];
  /** When each agent was started. One client does that: two starts on hosts that have not met would be a split. */
  const startedAt = new Map<string, number>();
  const starters = new Map<string, Client>();
  let notes = 0;

  async function save(client: Client, kind: string): Promise<string> {
    const { mesh, signal } = client;
    const since = startedAt.get(kind);
    if (since === undefined || record.wasAtRisk(since, 'lost-disk', 'rollback')) {
      const starter = starters.get(kind);
      if (starter !== client && starter?.process.isAlive) return `leaves the start of ${kind} to ${starter.name}`;
      starters.set(kind, client);
      await mesh.agents.start(kind, { id: kind, signal });
      startedAt.set(kind, record.now);
    }
    const note = ++notes;
    const host = await mesh.call(kind, note, { method: 'add', timeoutMs: 25_000, signal });
    saves.push({ kind, note, at: record.now });
    return `${kind} saved note ${note} on ${host}`;
  }

  return {
    run(client) {
      for (const [kind, { options }] of Object.entries(kinds)) {
        client.mesh.agents.define<{ add(note: number): Promise<string>; read(): number[] }, number[]>(
          kind,
          (agent) => {
            let state = agent.state ?? [];
            record.detail(`${client.name} runs the agent ${kind}, with ${state.length} notes`);
            return {
              async add(note) {
                state = [...state, note];
                await agent.save(state);
                return client.name;
              },
              read: () => state,
            };
          },
          options,
        );
        client.repeat(300, () => save(client, kind));
      }
    },
    async verify({ mesh }) {
      for (const [kind, { risks }] of Object.entries(kinds)) {
        const promised = saves.filter((one) => one.kind === kind && !record.wasAtRisk(one.at, ...risks));
        if (promised.length === 0) continue;
        const kept = await mesh.call<number[]>(kind, null, { method: 'read', ...patience });
        const lost = promised.filter(({ note }) => !kept.includes(note));
        for (const { note, at } of lost) {
          const first = `first note ${note}, saved at ${seconds(at)}`;
          record.violated('saves', `the ${kind} agent lost ${lost.length} of ${promised.length} saves: ${first}`);
        }
      }
    },
  };
}
