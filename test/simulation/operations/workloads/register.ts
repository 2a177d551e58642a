/** One key of a map, which is read, written and swapped. Its whole history must be linearizable. */
import { checkHistory } from '../../../linearizability/checker.ts';
import { explain } from '../../../linearizability/explain.ts';
import { type HistoryEvent, HistoryRecorder, historyFromEvents } from '../../../linearizability/history.ts';
import { minimise } from '../../../linearizability/minimise.ts';
import { type RegisterInput, type RegisterOutput, registerModel } from '../../../linearizability/models/register.ts';
import type { Record } from '../record.ts';
import type { Payloads } from './payloads.ts';
import type { Client, Workload } from './workload.ts';

const model = registerModel();

async function perform(
  { mesh, signal }: Client,
  key: string,
  input: RegisterInput,
  payloads: Payloads,
): Promise<RegisterOutput> {
  const map = mesh.coordination.map<string>('registers');
  if (input.type === 'read') {
    const entry = await map.get(key, { signal });
    return { type: 'read', value: entry ? payloads.unwrap(entry.value) : null, version: entry?.version ?? 0 };
  }
  const value = payloads.wrap(input.value!);
  if (input.type === 'write') return { type: 'write', ...(await map.set(key, value, { signal })) };
  const { ok, version } = await map.compareAndSet(key, input.expected.version!, value, { signal });
  return { type: 'cas', swapped: ok, version };
}

export function register(record: Record, payloads: Payloads): Workload {
  const events: HistoryEvent<RegisterInput, RegisterOutput>[] = [];
  const recorder = new HistoryRecorder<RegisterInput, RegisterOutput>(
    () => record.now,
    (event) => events.push(event),
  );
  let values = 0;
  let version = 0;

  async function ask(client: Client, input: RegisterInput, thread = client.name): Promise<string> {
    // A rollback ends the history of a key, so a new key takes over.
    const key = `key-${record.rollbacks}`;
    const invocation = recorder.invoke(`${thread}/${client.process.pid}`, key, input);
    try {
      const output = await perform(client, key, input, payloads);
      invocation.ok(output);
      version = output.version ?? version;
      return JSON.stringify({ ...input, ...output });
    } catch (error) {
      invocation.info();
      throw error;
    }
  }

  return {
    run(client) {
      client.repeat(100, () => {
        const value = `v${++values}`;
        const writes = [
          { type: 'write', value },
          { type: 'cas', value, expected: { version } },
        ] as const;
        return ask(client, writes[client.rng.below(5)] ?? { type: 'read' });
      });
    },
    async verify(client) {
      await ask(client, { type: 'read' }, 'the last read');
      for (const { key, operations, verdict } of checkHistory(model, historyFromEvents(events)).keys) {
        if (verdict.kind === 'linearizable') continue;
        const contradiction = verdict.kind === 'violation' ? minimise(model, operations) : undefined;
        record.violated('register', contradiction ? explain(model, contradiction) : `${key}: ${verdict.kind}`);
      }
    },
    async clear({ mesh }) {
      for (let index = 0; index <= record.rollbacks; index++)
        await mesh.coordination.map('registers').delete(`key-${index}`);
    },
  };
}
