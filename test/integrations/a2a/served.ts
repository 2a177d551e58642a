/** The official client, and what it makes of a stream. */
import {
  ListTasksRequest,
  type Part,
  SendMessageRequest,
  type StreamResponse,
  type Task,
  TaskState,
} from '@a2a-js/sdk';
import {
  ClientFactory,
  DefaultAgentCardResolver,
  JsonRpcTransportFactory,
  RestTransportFactory,
} from '@a2a-js/sdk/client';

export const token = 'secret';

export async function clientOf(url: string, binding = 'JSONRPC', send = (request: Request) => fetch(request)) {
  const fetchImpl: typeof fetch = (input, init) => {
    const request = new Request(input, init);
    request.headers.set('authorization', `Bearer ${token}`);
    return send(request);
  };
  const Transport = binding === 'JSONRPC' ? JsonRpcTransportFactory : RestTransportFactory;
  const cardResolver = new DefaultAgentCardResolver({ fetchImpl });
  const client = await new ClientFactory({ transports: [new Transport({ fetchImpl })], cardResolver }).createFromUrl(
    url,
  );
  return {
    card: () => client.getAgentCard(),
    send: (...request: Parameters<typeof message>) => client.sendMessage(message(...request)) as Promise<Task>,
    stream: (...request: Parameters<typeof message>) => client.sendMessageStream(message(...request)),
    get: (id: string) => client.getTask({ id, tenant: '' }),
    subscribe: (id: string) => client.resubscribeTask({ id, tenant: '' }),
    cancel: (id: string) => client.cancelTask({ id, tenant: '', metadata: {} }),
    list: (request: object) => client.listTasks(ListTasksRequest.fromJSON(request)),
  };
}

function message(content: string | object[], fields = {}, configuration = {}) {
  const parts = typeof content === 'string' ? [{ text: content }] : content;
  const sent = { messageId: crypto.randomUUID(), role: 'ROLE_USER', parts, ...fields };
  return SendMessageRequest.fromJSON({ message: sent, configuration });
}

export const stateOf = ({ status }: Pick<Task, 'status'>) => TaskState[status?.state ?? 0]?.replace('TASK_STATE_', '');
export const valuesOf = (holder?: { parts: Part[] }) => (holder?.parts ?? []).map(({ content }) => content?.value);
export const resultsOf = ({ artifacts }: Task) => artifacts.flatMap(valuesOf);
export const outcomeOf = (task: Task) => [stateOf(task), ...valuesOf(task.status?.message)];

/** Applies events as the specification says. */
export class View {
  id = '';
  states: unknown[] = [];
  #artifacts = new Map<string | undefined, unknown[]>();

  get text() {
    return [...this.#artifacts.values()].flat().join('');
  }

  async read(events: AsyncIterable<StreamResponse> | StreamResponse[], isEnough = (_: View) => false) {
    for await (const { payload } of events) {
      if (payload?.$case === 'artifactUpdate') {
        const { artifact, append } = payload.value;
        if (!append) this.#artifacts.set(artifact?.artifactId, []);
        this.#artifacts.get(artifact?.artifactId)?.push(...valuesOf(artifact));
      }
      if (payload?.$case === 'task') {
        this.id = payload.value.id;
        this.#artifacts = new Map(payload.value.artifacts.map((artifact) => [artifact.artifactId, valuesOf(artifact)]));
      }
      if (payload?.$case === 'task' || payload?.$case === 'statusUpdate') this.states.push(stateOf(payload.value));
      if (isEnough(this)) break;
    }
    return this;
  }
}
