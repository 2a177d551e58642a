/** Strong agents that save notes. Only a rollback may lose a save that was acknowledged: no split or lost disk may. */
import type { AgentContext, Mesh } from '../../../../src/index.ts';
import * as quorate from '../../../../src/index.ts';
import { type Record, seconds } from '../record.ts';
import type { Payloads } from './payloads.ts';
import { patience, type Workload } from './workload.ts';

interface Save {
  readonly id: string;
  readonly note: number;
  readonly at: number;
}

function notebooks(record: Record, payloads: Payloads, kind: 'strong' | 'sleeping'): Workload {
  const sleeps = kind === 'sleeping';
  const ids = sleeps ? ['sleeping/a', 'sleeping/b'] : ['strong'];
  const saves: Save[] = [];
  let notes = 0;
  const promisedBy = (id: string) => saves.filter((one) => one.id === id && !record.wasAtRisk(one.at, 'rollback'));

  /** The answer must have all that was acknowledged before the call. */
  async function call(mesh: Mesh, id: string, note: number, options: { timeoutMs: number; signal?: AbortSignal }) {
    const promised = promisedBy(id);
    const kept = await mesh.call<number[]>(id, note, { method: 'add', ...options });
    saves.push({ id, note, at: record.now });
    const lost = promised.filter((one) => !kept.includes(one.note));
    for (const { note, at } of lost) {
      const first = `first note ${note}, saved at ${seconds(at)}`;
      record.violated('fenced saves', `the agent ${id} lost ${lost.length} of ${promised.length} saves: ${first}`);
    }
    if (new Set(kept).size < kept.length) record.violated('fenced saves', `the agent ${id} handled a note twice`);
  }

  return {
    isRecent: true,
    isMissing: sleeps && quorate.defineAgent === undefined,
    run({ name, mesh, signal, rng, repeat }) {
      const notesIn = (text: string): number[] => JSON.parse(payloads.unwrap(text));
      const begin = (id: string, text: string): number[] => {
        const kept = notesIn(text);
        record.detail(`${name} runs the agent ${id}, with ${kept.length} notes`);
        if (sleeps && kept.length > 0) record.count('wakes with a state');
        return kept;
      };
      const factory = ({ id, state = '[]', save }: AgentContext<string>) => {
        let kept = begin(id, state);
        return {
          async add(note: number) {
            kept = [...kept, note];
            await save(payloads.wrap(JSON.stringify(kept)));
            return kept;
          },
        };
      };
      if (sleeps) {
        const notebook = quorate.defineAgent({
          name: kind,
          // About the pause between two calls, so that some arrive while the agent falls asleep.
          idleMs: 200,
          state: { text: '[]' },
          local: ({ id, state }) => void begin(id, state.text),
          actions: {
            add({ state }, note: number) {
              record.count('durable calls accepted');
              const kept = [...notesIn(state.text), note];
              state.text = payloads.wrap(JSON.stringify(kept));
              return kept;
            },
          },
        });
        mesh.agents.host(notebook);
      } else mesh.agents.define(kind, factory, { consistency: 'strong' });
      let isStarted = sleeps;
      repeat(300, async () => {
        const [id, note] = [ids[rng.below(ids.length)]!, ++notes];
        if (!isStarted) await mesh.agents.start(kind, { id, signal });
        isStarted = true;
        await call(mesh, id, note, { timeoutMs: 25_000, signal });
        return `${id} saved note ${note}`;
      });
    },
    async verify({ mesh }) {
      for (const id of ids.filter((one) => promisedBy(one).length > 0)) {
        // The spec of an agent may go with a disk. Its state may not.
        if (!sleeps) await mesh.agents.start(kind, { id, ...patience });
        await call(mesh, id, ++notes, patience);
      }
    },
    async clear({ mesh }) {
      for (const id of ids) await mesh.agents.delete(id);
    },
  };
}

export const strong = (record: Record, payloads: Payloads): Workload => notebooks(record, payloads, 'strong');
export const sleeping = (record: Record, payloads: Payloads): Workload => notebooks(record, payloads, 'sleeping');
