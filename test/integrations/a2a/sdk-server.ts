/** The SDK's own request handler on loopback, with an agent that a test writes. */
import { once } from 'node:events';
import { createServer, type IncomingHttpHeaders, type RequestListener, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { AgentCard, Message, Part, Task, TaskArtifactUpdateEvent, TaskStatusUpdateEvent } from '@a2a-js/sdk';
import { LegacyJsonRpcTransportHandler } from '@a2a-js/sdk/compat/v0_3/server';
import {
  AgentEvent,
  type AgentExecutor,
  DefaultRequestHandler,
  type ExecutionEventBus,
  InMemoryTaskStore,
  JsonRpcTransportHandler,
  ServerCallContext,
} from '@a2a-js/sdk/server';
import { onTestFinished } from 'vitest';

export async function listen(answer: RequestListener) {
  const server = createServer(answer).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const stop = () => {
    server.close();
    server.closeAllConnections();
  };
  onTestFinished(stop);
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    stop,
    cut: () => server.closeAllConnections(),
  };
}

export interface Turn {
  taskId: string;
  parts: object[];
  metadata: Record<string, unknown> | undefined;
  continues: boolean;
  begin(): void;
  status(state: string, said?: string): void;
  chunk(part: object): void;
  say(part: object): void;
}
export type Agent = (turn: Turn) => unknown;
export type Server = Awaited<ReturnType<typeof sdkServer>>;

function executorOf(agent: Agent, cancelled: string[]): AgentExecutor {
  const status = (bus: ExecutionEventBus, ids: object, state: string, said?: string) => {
    const message = said && { messageId: crypto.randomUUID(), role: 'ROLE_AGENT', parts: [{ text: said }], ...ids };
    const event = TaskStatusUpdateEvent.fromJSON({ ...ids, status: { state: `TASK_STATE_${state}`, message } });
    bus.publish(AgentEvent.statusUpdate(event));
  };
  return {
    async execute({ taskId, contextId, userMessage, task }, bus) {
      const ids = { taskId, contextId };
      const fresh = Task.fromJSON({ id: taskId, contextId, status: { state: 'TASK_STATE_WORKING' } });
      await agent({
        taskId,
        parts: userMessage.parts.map((part) => Part.toJSON(part) as object),
        metadata: userMessage.metadata,
        continues: task !== undefined,
        begin: () => bus.publish(AgentEvent.task(task ?? fresh)),
        status: (state, said) => status(bus, ids, state, said),
        chunk: (part) => {
          const event = { ...ids, append: true, artifact: { artifactId: 'a', parts: [part] } };
          bus.publish(AgentEvent.artifactUpdate(TaskArtifactUpdateEvent.fromJSON(event)));
        },
        say: (...parts) =>
          bus.publish(AgentEvent.message(Message.fromJSON({ messageId: 'm', role: 'ROLE_AGENT', contextId, parts }))),
      });
    },
    async cancelTask(taskId, bus) {
      cancelled.push(taskId);
      status(bus, { taskId }, 'CANCELED');
    },
  };
}

export async function sdkServer(agent: Agent, { streaming = true, legacy = false, card = {} } = {}) {
  const seen = {
    requests: [] as { method: string; headers: IncomingHttpHeaders }[],
    cancelled: [] as string[],
    /** Answers in place of the SDK if it returns true. */
    intercept: (_method: string, _response: ServerResponse): unknown => false,
    count: (method: string) => seen.requests.filter((request) => request.method === method).length,
  };
  const server = await listen(async (request, response) => {
    const body = request.method === 'POST' ? JSON.parse(await text(request)) : { method: request.url };
    seen.requests.push({ method: body.method, headers: request.headers });
    if (seen.intercept(body.method, response)) return response;
    if (request.method === 'GET') return response.end(JSON.stringify(legacy ? legacyCard : json));
    const result = await transport.handle(body, new ServerCallContext({ requestedVersion: '1.0' }));
    if (!(Symbol.asyncIterator in result)) return response.end(JSON.stringify(result));
    response.setHeader('content-type', 'text/event-stream');
    const send = (event: unknown) => response.write(`data: ${JSON.stringify(event)}\n\n`);
    try {
      for await (const event of result) send(event);
    } catch (error) {
      send({ jsonrpc: '2.0', id: body.id, error: JsonRpcTransportHandler.mapToJSONRPCError(error) });
    }
    return response.end();
  });
  const json = {
    name: 'Travel Guide',
    description: 'Knows places',
    version: '2.1.0',
    supportedInterfaces: [{ url: `${server.url}/rpc`, protocolBinding: 'JSONRPC', protocolVersion: '1.0' }],
    capabilities: { streaming },
    defaultInputModes: ['text/plain'],
    defaultOutputModes: ['text/plain'],
    skills: [{ id: 'plan', name: 'Plan', description: 'Plans a trip', tags: ['travel', 'maps'] }],
    ...card,
  };
  const legacyCard = { ...json, supportedInterfaces: undefined, url: `${server.url}/rpc`, protocolVersion: '0.3.0' };
  const executor = executorOf(agent, seen.cancelled);
  const handler = new DefaultRequestHandler(AgentCard.fromJSON(json), new InMemoryTaskStore(), executor);
  const transport = legacy ? new LegacyJsonRpcTransportHandler(handler) : new JsonRpcTransportHandler(handler);
  return Object.assign(seen, server);
}
