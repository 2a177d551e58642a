/** What an open run does for its own subject is counted, but not refused. */
import { randomBytes } from 'node:crypto';
import { expect, it } from 'vitest';
import { redacted } from '../../src/base/access/redact.ts';
import { defineAgent } from '../../src/index.ts';
import { simulateMesh } from '../../src/testing.ts';

const notes = defineAgent({
  name: 'notes',
  state: { text: '' },
  actions: { write: ({ state }, text: string) => void Object.assign(state, { text }) },
});

it.each([
  { host: 0, bytes: 10 },
  { host: 1, bytes: 10 },
  { host: 1, bytes: 100_000 },
] as const)('a run goes beyond the limits of its own subject only: %o', async ({ host, bytes }) => {
  await using sim = await simulateMesh({ nodes: 2 });
  const [{ access, agents, coordination, streams, workflows }] = sim.nodes;
  const text = () => randomBytes(bytes).toString('hex');
  const waiting = await workflows.start('elsewhere');
  let round = 0;
  async function writeAll(subject: string): Promise<string[]> {
    const name = `${subject}/${++round}`;
    const ends = await Promise.allSettled([
      agents.get(notes, name).write(text(), { subject }),
      agents.get(notes, name).write.start(text(), { subject }),
      workflows.start('elsewhere', text(), { subject }),
      waiting.signal('news', text(), { subject }),
      coordination.tasks('jobs').add({ input: text(), subject }),
      coordination.map('bookings').set(name, text(), { subject }),
      coordination.counter(name).add(1, { subject }),
      streams.get(name).append(text(), { subject }),
    ]);
    return ends.map((end) => (end.status === 'rejected' ? Reflect.get(redacted(end.reason), 'code') : 'stored'));
  }
  const ended = Promise.withResolvers<void>();
  let late: Promise<string[]> | undefined;
  const desk = defineAgent({
    name: 'desk',
    actions: {
      async work({ flow }) {
        await flow.event('limited');
        return flow.step('write', async () => {
          late = ended.promise.then(() => writeAll('ada'));
          return [await writeAll('ada'), await writeAll('bob')];
        });
      },
    },
  });
  agents.host(desk);
  sim.nodes[host].agents.host(notes);
  await sim.advance(2_000);
  const run = await agents.get(desk, 'ada').work.start(undefined, { subject: 'ada' });
  for (const subject of ['ada', 'bob']) {
    const client = await access.verify(await access.grant({ subject, limits: { storedBytes: 1, openWork: 1 } }));
    await access.gate.stateLimits(client, { verb: 'call', resource: 'agents', name: 'desk/ada' });
  }
  const [stored, refused] = ['stored', 'LIMIT_EXCEEDED'].map((end) => Array(8).fill(end));
  expect(await writeAll('ada')).toEqual(refused);
  await run.signal('limited');
  expect(await run.result()).toEqual([stored, refused]);
  await sim.advance(1_000);
  ended.resolve();
  expect(await late).toEqual(refused);

  const types = new Set(await Array.fromAsync(access.export('ada'), ({ type }) => type));
  expect(types).toEqual(new Set(['agent', 'run', 'signal', 'task', 'entry', 'counter', 'stream']));
});
