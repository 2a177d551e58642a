/** Two agents that save notes, one with `merge` and one without. Saves are kept as `consistency` says. */
import { type Record, type Risk, seconds } from '../record.ts';
import type { Payloads } from './payloads.ts';
import { type Client, patience, type Workload } from './workload.ts';

interface Kind {
  readonly merges: boolean;
  /** When it may lose a save. */
  readonly risks: readonly Risk[];
}

const kinds: { [name: string]: Kind } = {
  plain: { merges: false, risks: ['split', 'lost-disk', 'rollback'] },
  merging: { merges: true, risks: ['lost-disk', 'rollback'] },
};

export function agents(record: Record, payloads: Payloads): Workload {
  const saves: { readonly kind: string; readonly note: number; readonly at: number }[] = [];
  /** When each agent was started. One client does that: two starts on hosts that have not met would be a split. */
  const startedAt = new Map<string, number>();
  const starters = new Map<string, Client>();
  let notes = 0;

  const stateOf = (all: readonly number[]): string => payloads.wrap(JSON.stringify(all));
  const notesIn = (state = '[]'): number[] => JSON.parse(payloads.unwrap(state));
  const merge = (state: string | undefined, other: string) =>
    stateOf([...new Set([...notesIn(state), ...notesIn(other)])]);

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
      for (const [kind, { merges }] of Object.entries(kinds)) {
        client.mesh.agents.define<{ add(note: number): Promise<string>; read(): number[] }, string>(
          kind,
          (agent) => {
            let state = notesIn(agent.state);
            record.detail(`${client.name} runs the agent ${kind}, with ${state.length} notes`);
            return {
              async add(note) {
                state = [...state, note];
                await agent.save(stateOf(state));
                return client.name;
              },
              read: () => state,
            };
          },
          merges ? { merge } : { consistency: 'eventual' },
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
    async clear({ mesh }) {
      for (const kind of Object.keys(kinds)) await mesh.agents.delete(kind);
    },
  };
}
