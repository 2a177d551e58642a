/** Uses of each part of a mesh under a new name. Each deletes its data, or gives it a short retention. */
import { connect } from '../../../src/client.ts';
import { type AgentContext, defineAgent, type Mesh } from '../../../src/index.ts';
import type { RowTree } from '../../../src/storage/tree/row-tree.ts';
import { keepMs, kilobyte } from './load.ts';

export type Uses = Readonly<Record<string, (name: string) => Promise<unknown>>>;

/** Yields the table of each row. */
export function* tablesOfRows(tree: RowTree): Generator<string> {
  for (let row = tree.ceiling(''); row !== undefined; row = tree.ceiling(`${row[0]}\0`))
    yield row[0].slice(0, row[0].indexOf(' '));
}

const soon = { timeoutMs: 30_000 };

const member = defineAgent({
  name: 'member',
  capabilities: ['member'],
  state: { note: '' },
  metadata: ({ note }) => ({ note }),
  publish: (state) => state,
  vote: () => true,
  bid: () => 1,
  actions: {
    async write({ state, flow, lists, alarms }, note: string) {
      lists.get(note).push(await flow.step(note, kilobyte));
      await alarms.set('ring', { delayMs: 86_400_000 });
      state.note = note;
    },
    ring() {},
  },
  queries: { read: ({ state }) => state.note },
  clients: ['write'],
});

export function usesOfAgents(mesh: Mesh): Uses {
  const { agents, registry, workflows } = mesh;
  const members = agents.host(member, { keepMs, idleMs: 5_000 });
  agents.define('keeper', ({ save }: AgentContext<string>) => save, { consistency: 'eventual' });
  workflows.define('child', (flow) => flow.sleep(10), { keepMs });
  const meeting = workflows.define(
    'meeting',
    async (flow, name: string) => {
      const team = [`member/${name}`];
      await flow.lock(name);
      await flow.arrive(name, { participants: 1 });
      await flow.propose(name, { participants: team, proposal: name });
      await flow.auction(name, { bidders: team, resource: name, mechanism: 'sealedBidSecondPrice', bidMs: 20_000 });
      await flow.child('child', name);
      await flow.event(name);
    },
    { keepMs },
  );
  return {
    async agent(name) {
      await members.get(name).write(name, { idempotencyKey: name });
      await members.get(name).read();
      for await (const _ of members.watch(name)) break;
      await agents.find({ custom: { note: name } });
      await agents.delete(`member/${name}`);
    },
    async supervised(name) {
      await agents.start('keeper', { id: name });
      await mesh.call(name, name, soon);
      await agents.delete(name);
    },
    async registered(name) {
      await using _agent = await registry.register(name, () => null, { capabilities: [name] });
      using _breaker = mesh.infrastructure.circuitBreaker({ agent: name });
      await mesh.call(name, name, { idempotencyKey: name });
    },
    async meeting(name) {
      const run = await meeting.start(name, { id: name });
      await run.signal(name);
      await run.result(soon);
      await agents.delete(`member/${name}`);
    },
  };
}

export function usesOfWork({ coordination, documents, schedules, streams, workflows }: Mesh): Uses {
  return {
    async workflow(name) {
      await using workflow = workflows.define(name, (flow) => flow.step(name, kilobyte), { keepMs });
      const run = await workflow.start(undefined, { id: name });
      await run.result(soon);
    },
    async queue(name) {
      const queue = coordination.tasks<string, number>(name, { keepDoneMs: keepMs, keepFailedMs: keepMs });
      await queue.add({ key: name, group: name, input: kilobyte() });
      const done = new AbortController();
      const working = queue.work(({ input }) => input.length, { signal: done.signal });
      await Promise.all([working, queue.result(name, soon).finally(() => done.abort())]);
    },
    async schedule(name) {
      await schedules.set(name, { everyMs: 3_600_000, workflow: 'child' });
      await schedules.trigger(name);
      await schedules.delete(name);
    },
    async stream(name) {
      const stream = streams.get<string>(name, { keepMs });
      await stream.pipeFrom([kilobyte(), kilobyte()]);
      await Array.fromAsync(stream.items());
    },
    async topic(name) {
      const topic = streams.get<string>(name, { keepMs });
      await topic.append(kilobyte());
      for await (const _ of topic.items({ as: name })) break;
      await topic.delete();
    },
    async document(name) {
      {
        await using document = await documents.open(name, { durable: true });
        document.getText('body').insert(0, kilobyte());
        await document.saved();
      }
      await documents.delete(name);
    },
  };
}

export function usesOfCoordination({ coordination, infrastructure, variables }: Mesh): Uses {
  return {
    async lock(name) {
      await using _lock = await coordination.lock(name, soon);
      await using _claim = await coordination.claim([name], { purpose: name });
      await using _leadership = await coordination.election(`${name}/leader`).campaign();
    },
    async barrier(name) {
      const barrier = await coordination.barrier({ id: name, participants: 1 });
      await barrier.arrive(soon);
    },
    async map(name) {
      const map = coordination.map<string>(name);
      await map.set(name, kilobyte().repeat(100));
      for await (const _ of map.watch()) break;
      await map.delete(name);
    },
    async limiter(name) {
      using shared = infrastructure.rateLimiter({ id: name, requestsPerSecond: 100 });
      using strict = infrastructure.rateLimiter({ id: `${name}-strict`, requestsPerSecond: 100, strict: true });
      await shared.acquire({ key: name });
      await strict.acquire();
    },
    async variable(name) {
      using variable = variables.float(name, { min: 0, max: 100, default: 0 });
      using monitor = infrastructure.monitor({ id: name, metric: name, aggregation: 'p95' });
      monitor.record(1);
      await variable.set(1);
      variable[Symbol.dispose]();
      await variables.forget(name);
    },
  };
}

export function usesOfClients({ access }: Mesh, url: string): Uses {
  return {
    async client(subject) {
      const token = await access.grant({
        subject,
        agents: [`member/${subject}`],
        maps: [{ name: subject, can: ['read', 'write'] }],
      });
      {
        using client = connect(url, { token });
        await client.agents.get<typeof member>('member', subject).write(subject);
        await client.map(subject).set(subject, kilobyte());
      }
      await access.erase(subject);
    },
  };
}
