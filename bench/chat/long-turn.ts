/** One turn of 520 steps on three replicas, whose host is killed near its end, beside the AI SDK's loop alone. */
import { type ChildProcess, fork } from 'node:child_process';
import { join } from 'node:path';
import type { MeshOptions } from '../../src/index.ts';
import { medianAndRange } from '../harness.ts';
import { until } from '../peers/loops.ts';
import { Place } from '../peers/place.ts';
import type { ModelCall, News, Order } from './long-turn-server.ts';
import { validatorsIn } from './paced.ts';
import { machineNow } from './paced-model.ts';

type Figures = Record<string, number | null>;

const [steps, killAt] = [520, 510];
/** Each process first makes this many model calls, in short turns. */
const warmSteps = 300;

class Server {
  readonly child: ChildProcess;
  readonly ready: Promise<number>;
  /** By step. */
  calls = new Map<number, ModelCall>();
  callCount = 0;
  readonly #replies: PromiseWithResolvers<number>[] = [];

  constructor(place: Place, mesh?: MeshOptions) {
    this.child = place.own(fork(join(import.meta.dirname, 'long-turn-server.ts'), [JSON.stringify({ mesh })]));
    this.ready = this.#nextReply();
    this.child.on('message', (news: News) => {
      if ('id' in news) return this.#replies[news.id]?.resolve(news.reply);
      this.calls.set(news.step, news);
      this.callCount += 1;
    });
    this.child.once('exit', () => {
      for (const { reject } of this.#replies) reject(new Error('A server of the long turn has ended.'));
    });
  }

  order(order: Order): Promise<number> {
    this.child.send([this.#replies.length, order]);
    return this.#nextReply();
  }

  #nextReply(): Promise<number> {
    const reply = Promise.withResolvers<number>();
    this.#replies.push(reply);
    return reply.promise;
  }

  callAt(step: number): ModelCall {
    return this.calls.get(step) as ModelCall;
  }

  /** Means of the twenty steps around each mark. */
  get stepTimes(): Figures {
    const around = (mark: number, field: 'at' | 'cpuMs'): number =>
      (this.callAt(mark + 10)[field] - this.callAt(mark - 10)[field]) / 20;
    return {
      stepMsAt10: around(10, 'at'),
      stepMsAt500: around(500, 'at'),
      stepCpuMsAt10: around(10, 'cpuMs'),
      stepCpuMsAt500: around(500, 'cpuMs'),
    };
  }
}

async function warm(servers: readonly Server[]): Promise<void> {
  await Promise.all(servers.map(({ ready }) => ready));
  for (let n = 0; servers.some(({ callCount }) => callCount < warmSteps); n++) {
    if (n === 300) throw new Error('A replica has got too few of the chats.');
    const [server, key] = [servers[n % servers.length] as Server, `warm-${n}`];
    await server.order({ begin: { key, steps: 25, compacts: false } });
    if (servers.length > 1) await server.order({ read: key, outputs: -1 });
  }
  for (const server of servers) Object.assign(server, { calls: new Map(), callCount: 0 });
}

async function measureSdk(): Promise<Figures> {
  await using place = new Place();
  const server = new Server(place);
  await warm([server]);
  await server.order({ begin: { key: 'long', steps, compacts: false } });
  return server.stepTimes;
}

async function measureChat(compacts: boolean): Promise<Figures> {
  await using place = new Place();
  const servers = (await validatorsIn(place, 3)).map((mesh) => new Server(place, mesh));
  await warm(servers);
  const key = 'long';
  await servers[0]?.order({ begin: { key, steps, compacts, hangsAt: killAt } });
  const callerOf = (step: number, among: readonly Server[]) => among.find(({ calls }) => calls.has(step));
  await until('The first call', () => callerOf(0, servers) !== undefined, 1);
  const host = callerOf(0, servers) as Server;
  const others = servers.filter((server) => server !== host) as [Server, Server];
  const page = others[0].order({ read: key, outputs: -1 });
  await until('The last call of the first host', () => host.calls.has(killAt));

  const reloadedAt = machineNow();
  const reloadMsAt500 = (await others[1].order({ read: key, outputs: killAt })) - reloadedAt;
  const killedAt = machineNow();
  host.child.kill('SIGKILL');
  const endedAt = await page;
  const outputs = await others[1].order({ check: key });
  const callCount = servers.reduce((sum, server) => sum + server.callCount, 0);
  // The last answer has no tool call, and the call that hung is made again.
  if (outputs !== steps || callCount !== steps + 2)
    throw new Error(`A turn of ${steps} steps has ${outputs} outputs, and made ${callCount} calls of the model.`);
  const heir = callerOf(killAt, others) as Server;
  return {
    ...host.stepTimes,
    resumeMsAt500: heir.callAt(killAt).at - killedAt,
    reloadMsAt500,
    endMsAt500: endedAt - heir.callAt(steps).at,
  };
}

const prefixed = (prefix: string, figures: Figures): Figures =>
  Object.fromEntries(
    Object.entries(figures).map(([name, value]) => [prefix + name.charAt(0).toUpperCase() + name.slice(1), value]),
  );

export async function measureLongTurns(rounds: number): Promise<Figures> {
  const all: Figures[] = [];
  for (let round = 0; round < rounds; round++) {
    all.push({
      ...(await measureChat(true)),
      ...prefixed('uncompacted', await measureChat(false)),
      ...prefixed('sdk', await measureSdk()),
    });
  }
  const roundsOf = (name: string) => all.map((figures) => figures[name]);
  return Object.assign({}, ...Object.keys(all[0] ?? {}).map((name) => medianAndRange(name, roundsOf(name))));
}
