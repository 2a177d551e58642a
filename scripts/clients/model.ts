/** A mock model. It holds each request until a scenario answers it, so a client can be kept in the middle of a turn. */
import { once } from 'node:events';
import { createServer, type IncomingHttpHeaders } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { record, takeFrom } from './programs.ts';

export interface Asked {
  readonly headers: IncomingHttpHeaders;
  readonly body: string;
  /** Answers with server-sent events. */
  answer(events: readonly object[]): void;
}

export interface Model {
  readonly url: string;
  /** Returns the oldest open request that matches, if there is one. */
  take(isIt: (asked: Asked) => boolean): Asked | undefined;
}

export async function startModel(): Promise<Model> {
  const open: Asked[] = [];
  const server = createServer(async (request, response) => {
    const body = await text(request);
    record('model', `${request.method} ${request.url} ${JSON.stringify(request.headers)} ${body}`);
    if (!/\/responses$|:streamGenerateContent/.test(request.url ?? '')) return void response.writeHead(404).end();
    const answer = (events: readonly object[]): void => {
      response.writeHead(200, { 'content-type': 'text/event-stream' });
      response.end(events.map((event) => `data: ${JSON.stringify(event)}\n\n`).join(''));
    };
    open.push({ headers: request.headers, body, answer });
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, take: (isIt) => takeFrom(open, isIt) };
}

/** A turn of a client, in which the scenario plays the model. */
export interface Turn {
  /** Makes the client replace the line `from` by `to`, and resolves with what the model is then told. */
  edit(path: string, from: string, to: string): Promise<string>;
  /** Calls the tool `claim_files`, and resolves with what the model is then told. */
  claim(path: string): Promise<string>;
  /** Gives the final answer, and resolves with all that the client has shown its user. */
  end(): Promise<string>;
}
