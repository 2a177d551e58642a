/**
 * One Restate server with one partition. Restate pushes work, and has no queue to take from. So a queue is as many
 * virtual objects as the concurrency, each held up by a first call until the work begins.
 */
import { EventEmitter } from 'node:events';
import { inParallel, until } from './loops.ts';
import {
  freePorts,
  ingressAt,
  loadSdk,
  missingForRestate,
  serveHandlers,
  startRestate,
  urlsOnceUp,
} from './restate-server.ts';
import type { Ball, Client, Input, System } from './system.ts';

interface Context {
  readonly key: string;
  get<Value>(name: string): Promise<Value | null>;
  set(name: string, value: unknown): void;
  run<Result>(name: string, code: () => Result): Promise<Result>;
  objectClient(definition: object, key: string): { relay(hops: number): Promise<number> };
  objectSendClient(definition: object, key: string): { hit(ball: Ball): void };
}

interface Lanes {
  readonly opened: PromiseWithResolvers<(input: Input) => void>;
  held: number;
  begun: number;
}

export const restate: System = {
  missing: missingForRestate,
  async serve(place) {
    const ports = await freePorts();
    startRestate(place, place.folder, ports);
    return (await urlsOnceUp(ports)).join();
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

async function deploy(admin: string, queues: ReadonlyMap<string, Lanes>): Promise<void> {
  const { object, workflow } = loadSdk();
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
  await serveHandlers(admin, services);
}

async function connect(urls: string): Promise<Client> {
  const [admin = '', ingress = ''] = urls.split(',');
  const queues = new Map<string, Lanes>();
  await deploy(admin, queues);
  const post = ingressAt(ingress);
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
