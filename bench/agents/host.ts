/** A host of `bench/agents.ts`. It runs beside a build of the package, and tells its parent its memory when asked. */
import { setTimeout as delay } from 'node:timers/promises';
import type * as Quorate from '../../src/index.ts';

process.on('disconnect', () => process.exit());
const { createMesh }: typeof Quorate = await import(new URL('dist/index.js', import.meta.url).href);
const mesh = await createMesh(JSON.parse(process.argv[2] ?? '') as Quorate.MeshOptions);
const streams = Number(process.argv[3]);

const user = ({ state, save }: Quorate.AgentContext<string>) => ({
  write: (text: string) => save(text),
  read: () => state,
});
mesh.agents.define('user', user, { idleMs: 1_000 });

const counter = ({ state = 0, save }: Quorate.AgentContext<number>) => ({
  async add() {
    const count = ++state;
    await save(count);
    return { count, node: mesh.id };
  },
});
mesh.agents.define('strong', counter, { consistency: 'strong' });
mesh.agents.define('awake', counter, { idleMs: 600_000 });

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
