/** A host of `bench/agents.ts`. It runs beside a build of the package, and tells its parent its memory when asked. */
import { setTimeout as delay } from 'node:timers/promises';
import type * as Quorate from '../../src/index.ts';

process.on('disconnect', () => process.exit());
const { createMesh, defineAgent }: typeof Quorate = await import(new URL('dist/index.js', import.meta.url).href);
const mesh = await createMesh(JSON.parse(process.argv[2] ?? '') as Quorate.MeshOptions);
const streams = Number(process.argv[3]);

const user = defineAgent({
  name: 'user',
  idleMs: 1_000,
  eager: true,
  state: { text: '' },
  actions: { write: ({ state }, text: string) => void Object.assign(state, { text }) },
  queries: { read: ({ state }) => state.text },
});
mesh.agents.host(user);

const counter = ({ state = 0, save }: Quorate.AgentContext<number>) => ({
  async add() {
    const count = ++state;
    await save(count);
    return { count, node: mesh.id };
  },
});
mesh.agents.define('strong', counter, { consistency: 'strong' });

const awake = defineAgent({
  name: 'awake',
  idleMs: 600_000,
  eager: true,
  state: { count: 0 },
  actions: { add: ({ state }) => ({ count: ++state.count, node: mesh.id }) },
});
mesh.agents.host(awake);

function speaker() {
  let gate = Promise.withResolvers<void>();
  async function* twoItems() {
    const opened = gate.promise;
    yield 1;
    await opened;
    yield 2;
  }
  async function* tokens(count: number) {
    for (let token = 0; token < count; token++) {
      await delay(20);
      yield Number(process.hrtime.bigint());
    }
  }
  return {
    twoItems,
    writeTokens: (count: number) => mesh.streams.get('tokens').pipeFrom(tokens(count)),
    /** Returns at once. A stream that fails is missing from the reader's count. */
    writeMany(count: number) {
      const all = Array.from({ length: count }, (_, n) => mesh.streams.get(`many/${n}`).pipeFrom(twoItems()));
      Promise.all(all).catch((error: unknown) => console.error(`A writer failed: ${error}`));
    },
    /** Lets each open stream have its second item. */
    proceed() {
      gate.resolve();
      gate = Promise.withResolvers();
    },
  };
}
mesh.agents.define('speaker', speaker, { concurrency: streams + 1, mailboxSize: streams + 1 });

process.on('message', () => process.send?.(process.memoryUsage.rss() / 1e6));
process.send?.(mesh.id);
