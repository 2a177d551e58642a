/**
 * Stands in for the APIs that an agent calls: a railway, a bank and a model. They run outside the mesh, and record
 * every request, so the demo need not trust the mesh's own account of which steps ran.
 */
import { once } from 'node:events';
import { createServer, get, type IncomingMessage } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';

export interface Services {
  /** Resolves with the price. */
  reserve(agent: string): Promise<string>;
  /** Resolves with the receipt. */
  charge(agent: string): Promise<string>;
  model(agent: string, signal: AbortSignal): AsyncIterable<string>;
}

export interface ServedServices extends Disposable {
  readonly url: string;
  /** Returns the host of each request that the agent has made to the service. */
  callers(service: keyof Services, agent: string): readonly string[];
}

/** The model's first answer stalls here, so the kill comes in the middle of it on a machine of any speed. */
export const halfAnswer = 'Your seat is booked, and the ';
export const wholeAnswer = `${halfAnswer}train leaves at 9:04.`;

/** `wordMs` is how long the model takes for a word. */
export async function serveServices(wordMs: number): Promise<ServedServices> {
  const requests = new Map<string, string[]>();
  let answers = 0;
  const server = createServer(async ({ url = '', headers }, response) => {
    requests.set(url, [...(requests.get(url) ?? []), String(headers['x-caller'])]);
    if (!url.startsWith('/model/')) return void response.end(url.startsWith('/reserve/') ? '$89' : 'paid');
    const stalls = answers++ === 0;
    for (const word of (stalls ? halfAnswer : wholeAnswer).split(/(?<= )/)) {
      response.write(word);
      await sleep(wordMs);
    }
    if (!stalls) response.end();
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    callers: (service, agent) => requests.get(`/${service}/${agent}`) ?? [],
    [Symbol.dispose]: () => server.close().closeAllConnections(),
  };
}

/** Returns the services at `url`, for the host of that name. */
export function servicesAt(url: string, host: string): Services {
  const ask = (service: keyof Services, agent: string, signal?: AbortSignal): Promise<IncomingMessage> =>
    new Promise((resolve, reject) => {
      // Each request has its own connection, since the server may close an idle one just as it is used again.
      get(`${url}/${service}/${agent}`, { headers: { 'x-caller': host }, agent: false, signal }, resolve).on(
        'error',
        reject,
      );
    });
  return {
    reserve: async (agent) => text(await ask('reserve', agent)),
    charge: async (agent) => text(await ask('charge', agent)),
    async *model(agent, signal) {
      yield* (await ask('model', agent, signal)).setEncoding('utf8');
    },
  };
}
