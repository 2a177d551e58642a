/** Checks the arguments of `connect`, and assembles a client. */
import { QuorateError, readable } from '../base/errors.ts';
import type { Client, ClientOptions, ClientRun } from './client.ts';
import { Connection } from './connection.ts';
import { agentOf, callsOf, fieldsOf, loopOf, mapOf, queueOf, runOf, streamOf, variableOf } from './handles.ts';
import { takingPart } from './participant.ts';
import { Requests } from './requests.ts';
import { isToken } from './tokens.ts';

const invalid = (text: string): QuorateError => new QuorateError('INVALID_ARGUMENT', text);

function socketUrl(given: string | URL): string {
  // In a page, 'app.example' would pass for a relative path.
  const url = readable(
    () => new URL(given, `${given}`.startsWith('/') ? Reflect.get(globalThis, 'location').href : undefined),
  );
  if (url === undefined || !/^(http|ws)s?:$/.test(url.protocol))
    throw invalid(`'${given}' is not the address of a node. Write it like wss://app.example or ws://127.0.0.1:8080.`);
  const path = /^\/(v1\/?)?$/.test(url.pathname) ? '/v1/ws' : url.pathname;
  return `${url.protocol.replace('http', 'ws')}//${url.host}${path}${url.search}`;
}

/** Makes the call that `prepare` returns a moment after each event, since it may throw, or close the client. */
function listen(listeners: Set<() => void>, prepare: () => () => void): () => void {
  const tell = (): void => {
    const call = prepare();
    queueMicrotask(() => listeners.has(tell) && call());
  };
  listeners.add(tell);
  return () => void listeners.delete(tell);
}

/**
 * Returns a client at once. It connects to the first address that answers, and to the next when that is lost. An address
 * without a path gets `/v1/ws`. Throws `INVALID_ARGUMENT`.
 *
 * @remarks
 * The client leaves a node that hangs within five seconds, if another one answers. That may be behind the same address.
 * A call that cannot be repeated still gets its answer, if that node goes on within two heartbeats (30 s).
 *
 * The pauses between attempts grow from 0.1 s to about 5 s. Before the first connection, all requests fail once each
 * address was tried five times, so that a wrong address shows early. The client keeps trying.
 *
 * @example
 * const client = connect(['wss://a.example', 'wss://b.example'], { token: fetchToken });
 * await client.agents.get<Account>('account', 'ada').pay(5);
 */
export function connect(addresses: string | URL | readonly (string | URL)[], options: ClientOptions): Client {
  const urls = [addresses].flat().map(socketUrl);
  const { token, offlineMs = 30_000, keepTrying = false, failFast = false, ...others } = { ...options };
  const [other] = Object.keys(others);
  if (urls.length === 0) throw invalid('connect needs the address of at least one node.');
  if (other !== undefined)
    throw invalid(`connect has no option '${other}'. It has token, offlineMs, keepTrying and failFast.`);
  if (!(offlineMs > 0)) throw invalid('offlineMs must be above 0.');
  if (typeof keepTrying !== 'boolean') throw invalid('keepTrying must be true or false.');
  if (typeof failFast !== 'boolean') throw invalid('failFast must be true or false.');
  if (typeof token !== 'function' && !isToken(token))
    throw invalid("connect needs a token: the string of 'await mesh.access.grant(…)', or a function that fetches it.");
  const connection = new Connection(urls, token, { keepTrying, failFast });
  const requests = new Requests(connection, offlineMs);
  const close = (): void =>
    connection.close(new QuorateError('STOPPED', 'This client is closed. Create a new one.', { reason: 'closed' }));
  return {
    get status() {
      return connection.status;
    },
    get phase() {
      return connection.phase;
    },
    get subject() {
      return connection.terms?.subject;
    },
    get error() {
      return connection.error;
    },
    onStatus: (listener) =>
      listen(connection.listeners, () => listener.bind(undefined, connection.status, connection.error)),
    onRenew: (listener) => listen(connection.onAccepted, () => listener),
    // As the listener of an event, it gets that event.
    renew: (given) => connection.renew(typeof given === 'string' ? given : undefined),
    close,
    [Symbol.dispose]: close,
    ...callsOf(requests),
    ...takingPart(requests),
    ref: (id) => agentOf(requests, id, {}),
    agents: {
      get(kind, key) {
        if (typeof key !== 'string' || key === '')
          throw invalid("agents.get needs a kind and a key, such as ('chat', 'ada').");
        return agentOf(requests, `${kind}/${key}`, { id: `${kind}/${key}` });
      },
      watch: (agent, given) =>
        loopOf(given, async function* (signal) {
          for await (const { state } of requests.loop<{ state: never }>('agents/watch', { agent }, signal)) yield state;
        }),
    },
    streams: { get: (name) => streamOf(requests, name) },
    workflows: {
      start: async (workflow, input, given) =>
        runOf(
          requests,
          (await requests.ask<ClientRun>('workflows/start', { workflow, input, ...fieldsOf(given) }, given)).id,
        ),
      get: (id) => runOf(requests, id),
      list: (given) => requests.ask('workflows/list', fieldsOf(given), given),
    },
    tasks: (queue) => queueOf(requests, queue),
    map: (name) => mapOf(requests, name),
    variable: (name) => variableOf(requests, name),
    request: (route, args = {}, given = {}) => requests.ask(route, args, given),
    subscribe: (route, args = {}, given = {}) => loopOf(given, (signal) => requests.loop(route, args, signal)),
  };
}
