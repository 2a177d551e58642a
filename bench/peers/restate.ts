/**
 * One Restate server with one partition. Restate pushes work, and has no queue to take from. So a queue is as many
 * virtual objects as the concurrency, each held up by a first call until the work begins.
 */
import { EventEmitter, once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { createServer, connect as dial } from 'node:http2';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { freePort } from '../harness.ts';
import { firstMissing, folderOf, load } from './installed.ts';
import { hasOnlyLoopback } from './loopback.ts';
import { inParallel, until } from './loops.ts';
import type { Ball, Client, Input, System } from './system.ts';

interface Context {
  readonly key: string;
  get<Value>(name: string): Promise<Value | null>;
  set(name: string, value: unknown): void;
  run<Result>(name: string, code: () => Result): Promise<Result>;
  objectClient(definition: object, key: string): { relay(hops: number): Promise<number> };
  objectSendClient(definition: object, key: string): { hit(ball: Ball): void };
}

interface Library {
  object(definition: object): unknown;
  workflow(definition: object): unknown;
  createEndpointHandler(options: object): () => void;
}

interface Lanes {
  readonly opened: PromiseWithResolvers<(input: Input) => void>;
  held: number;
  begun: number;
}

const serverPackage = `@restatedev/restate-server-${process.platform}-${process.arch}`;

export const restate: System = {
  missing: () =>
    hasOnlyLoopback() ? firstMissing(['@restatedev/restate-sdk', serverPackage]) : 'a network namespace of its own',
  async serve(place) {
    const [fabric, admin, ingress] = [await freePort(), await freePort(), await freePort()];
    const settings = Object.entries({
      'base-dir': join(place.folder, 'data'),
      'node-name': 'peers',
      'listen-mode': 'tcp',
      'bind-ip': '127.0.0.1',
      'bind-port': fabric,
      'advertised-host': '127.0.0.1',
      'disable-telemetry': true,
      'disable-prometheus': true,
      'log-filter': 'error,octocrab=off',
      'default-num-partitions': 1,
      'admin.bind-address': `127.0.0.1:${admin}`,
      'admin.disable-web-ui': true,
      'ingress.bind-address': `127.0.0.1:${ingress}`,
      'log-server.rocksdb-disable-wal-fsync': false,
      'worker.invoker.inactivity-timeout': '10m',
    }).map(([name, value]) => `${name} = ${JSON.stringify(value)}\n`);
    writeFileSync(join(place.folder, 'restate.toml'), settings.join(''));
    place.start(join(folderOf(serverPackage), 'bin/restate-server'), ['--no-logo', '-c', 'restate.toml'], {
      env: { ...process.env, DO_NOT_TRACK: 'true' },
    });
    const urls = [admin, ingress].map((port) => `http://127.0.0.1:${port}`);
    await until('Restate', async () => (await fetch(`${urls[1]}/restate/health`)).ok);
    return urls.join();
  },
  connect,
};

const rallies = new EventEmitter<{ lastHit: [] }>();
const hits = async (context: Context): Promise<number> => (await context.get<number>('hits')) ?? 0;
const player = {
  name: 'player',
  handlers: {
    async hit(context: Context, { partner, left }: Ball): Promise<void> {
      context.set('hits', (await hits(context)) + 1);
      if (left === 0) rallies.emit('lastHit');
      else context.objectSendClient(player, partner).hit({ partner: context.key, left: left - 1 });
    },
    relay: async (context: Context, hops: number): Promise<number> =>
      hops === 0 ? 0 : 1 + (await context.objectClient(player, `link-${hops}`).relay(hops - 1)),
    hits,
  },
};

/** Serves the handlers, and tells Restate where they are. */
async function deploy(admin: string, queues: ReadonlyMap<string, Lanes>): Promise<void> {
  process.env['RESTATE_LOGGING'] = 'ERROR';
  const { object, workflow, createEndpointHandler } = load<Library>('@restatedev/restate-sdk');
  const lanesOf = ({ key }: Context): Lanes => queues.get(key.split('-')[0] as string) as Lanes;
  const handlers = {
    async hold(context: Context): Promise<void> {
      lanesOf(context).held++;
      await lanesOf(context).opened.promise;
    },
    async task(context: Context, input: Input): Promise<void> {
      lanesOf(context).begun++;
      (await lanesOf(context).opened.promise)(input);
    },
    end: async (): Promise<void> => undefined,
  };
  const run = async (context: Context, steps: number): Promise<number> => {
    let sum = 0;
    for (let n = 0; n < steps; n++) sum += await context.run(`step ${n}`, () => 1);
    return sum;
  };
  const add = async (context: Context): Promise<number> => {
    const count = ((await context.get<number>('count')) ?? 0) + (await context.run('one', () => 1));
    context.set('count', count);
    return count;
  };
  const addPlain = async (context: Context): Promise<number> => {
    const count = ((await context.get<number>('count')) ?? 0) + 1;
    context.set('count', count);
    return count;
  };
  const services = [
    object({ name: 'counter', handlers: { add, addPlain } }),
    object(player),
    object({ name: 'lane', handlers }),
    workflow({ name: 'steps', handlers: { run } }),
  ];
  const server = createServer(createEndpointHandler({ services })).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const body = JSON.stringify({ uri: `http://127.0.0.1:${(server.address() as AddressInfo).port}` });
  const request = { method: 'POST', headers: { 'content-type': 'application/json' }, body };
  await until('The deployment', async () => (await fetch(`${admin}/deployments`, request)).ok);
}

async function connect(urls: string): Promise<Client> {
  const [admin = '', ingress = ''] = urls.split(',');
  const queues = new Map<string, Lanes>();
  await deploy(admin, queues);
  // One HTTP/2 connection costs the client less than `fetch`.
  const session = dial(ingress);
  async function post(path: string, body: unknown = null): Promise<string> {
    const request = session.request({ ':method': 'POST', ':path': path, 'content-type': 'application/json' });
    const [[headers], answer] = await Promise.all([once(request.end(JSON.stringify(body)), 'response'), text(request)]);
    if (headers[':status'] >= 300) throw new Error(`Restate answered ${path} with ${headers[':status']}: ${answer}`);
    return answer;
  }
  await until('The first answer', () => post('/lane/ready/end').then(() => true));
  let runs = 0;
  return {
    async queue(name, count) {
      const lanes: Lanes = { opened: Promise.withResolvers(), held: 0, begun: 0 };
      queues.set(name, lanes);
      await inParallel(count, count, (n) => post(`/lane/${name}-${n}/hold/send`));
      await until('The first call of each object', () => lanes.held >= count);
      return {
        add: (inputs) => inParallel(inputs.length, 128, (n) => post(`/lane/${name}-${n % count}/task/send`, inputs[n])),
        work: async (handler) => lanes.opened.resolve(handler),
        // An object begins a call only when the end of the one before is stored.
        async done(isLast) {
          if (!isLast) return lanes.begun - count;
          await inParallel(count, count, (n) => post(`/lane/${name}-${n}/end`));
          return lanes.begun;
        },
      };
    },
    players(onLastHit) {
      rallies.on('lastHit', onLastHit);
      return {
        hit: (key, ball) => post(`/player/${key}/hit`, ball),
        hits: async (key) => Number(await post(`/player/${key}/hits`)),
        relay: async (hops) => Number(await post('/player/first/relay', hops)),
      };
    },
    counters: (method) => async (key) => Number(await post(`/counter/${key}/${method}`)),
    run: async (steps) => Number(await post(`/steps/run-${runs++}/run`, steps)),
  };
}
