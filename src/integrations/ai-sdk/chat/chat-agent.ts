/** Defines the agents of chats, and serves them to pages from any process. */
import { type ToolSet, UI_MESSAGE_STREAM_HEADERS, type UIMessage } from 'ai';
import * as v from 'valibot';
import { ignoring, warnUnless } from '../../../base/catching.ts';
import { checkCall, checked, functionOf, wholeFrom } from '../../../base/checks/arguments.ts';
import { type AgentContext, isQuorateError, type Mesh, type WorkflowRun } from '../../../index.ts';
import { readableOf, responseOf } from '../responses.ts';
import { chunksOf } from './chunks.ts';
import { type ChatState, conversation, type SettingsOf, textArgument } from './conversation.ts';
import { answerName, changesIn, changesName, follow } from './live.ts';
import { refusal, turnIn } from './requests.ts';
import { type Ending, idFrom, serverTurn, type Turn } from './turns.ts';
import type { ChatAgent, ChatAgentOptions, ChatContext, ChatSettings } from './types.ts';

const all = 2 ** 32;
const mebibyte = 1024 * 1024;
/** A stop is repeated each second, since a new host knows nothing of it. After so many, the runs are cancelled. */
const maxStops = 10;

const ofKind = v.optional(v.unknown());
const chatArguments = v.object({
  settings: functionOf(),
  promptTurns: v.optional(wholeFrom(0, all), all),
  maxMessageBytes: v.optional(wholeFrom(1, 32 * mebibyte), 4 * mebibyte),
  idleMs: ofKind,
  replace: ofKind,
  placement: ofKind,
  requires: ofKind,
});
const messagesArguments = v.object({ last: v.optional(wholeFrom(1, all), all) });
const requestArgument = v.object({
  request: v.custom(
    (given) => typeof (given as Request | undefined)?.headers?.get === 'function',
    'must be a Request of the Fetch API',
  ),
});

/**
 * Hosts a chat for each key, for the AI SDK's `useChat`. The mesh keeps the history, and another process finishes the
 * answer of one that dies. `settings` is called for each turn, and again when a turn is replayed.
 *
 * @example
 * const chats = chatAgent(mesh, 'chat', ({ key }) => ({ model, tools, instructions: `You help ${key}.` }));
 * const route = async (request: Request) => chats.respond(await userOf(request), request);
 * export { route as GET, route as POST, route as DELETE };
 */
export function chatAgent<Tools extends ToolSet = ToolSet>(
  mesh: Mesh,
  kind: string,
  settings: (context: ChatContext) => ChatSettings<Tools> | PromiseLike<ChatSettings<Tools>>,
  options: ChatAgentOptions = {},
): ChatAgent {
  const { promptTurns, maxMessageBytes } = checkCall('chatAgent', chatArguments, options, { settings });
  const { promptTurns: _turns, maxMessageBytes: _bytes, idleMs = 60_000, ...kindOptions } = options;
  const agents = mesh.agents.define(
    kind,
    (context: AgentContext<ChatState>) => conversation(context, settings as unknown as SettingsOf, promptTurns),
    { ...kindOptions, idleMs, initialState: {} },
  );
  type Chat = ReturnType<typeof agents.get>;

  /** Oldest first. */
  async function openRuns(chat: Chat): Promise<WorkflowRun<Ending>[]> {
    const open = await mesh.workflows.list({ agent: chat.id, open: true });
    return open.map(({ id }) => mesh.workflows.get<Ending>(id)).reverse();
  }

  async function messages(chat: Chat, last: number): Promise<UIMessage[]> {
    // The runs are read first, so that a turn which ends meanwhile is in the history.
    const open = (await Promise.all((await openRuns(chat)).map(turnsOf))).flat();
    return (await chat.messages({ last, open })) as UIMessage[];
  }

  async function stop(chat: Chat): Promise<void> {
    const runs = await openRuns(chat);
    const latest = runs.at(-1);
    if (latest === undefined) return;
    for (let stops = 0; stops < maxStops; stops++) {
      await chat.stop(runs.map(({ id }) => id));
      const [end] = await Promise.allSettled([latest.result({ timeoutMs: 1_000 })]);
      if (end.status === 'fulfilled') return;
      if (!isQuorateError(end.reason, 'TIMED_OUT')) break;
    }
    // A run that is stuck or paused would hold up its chat for ever.
    await Promise.all(runs.map((run) => run.cancel().catch(ignoring('NOT_PERMITTED', 'NOT_FOUND'))));
  }

  const answerOf = (chat: Chat, run: WorkflowRun<Ending>, isResumed: boolean): Response =>
    responseOf((left) => follow(run, mesh.streams.get(`${chat.id}/${answerName(run.id)}`), isResumed, left));

  async function resume(chat: Chat): Promise<Response> {
    const [run] = await openRuns(chat);
    if (run !== undefined) return answerOf(chat, run, true);
    // The turn may have ended since the page read the history, or while it was offline.
    const latest = await chat.latest();
    if (latest === undefined) return new Response(null, { status: 204 });
    return responseOf(async function* () {
      yield { type: 'start', messageId: latest.message.id };
      yield* [...chunksOf(latest.message), latest.ending];
    });
  }

  async function get(chat: Chat, query: URLSearchParams): Promise<Response> {
    if (query.has('changes')) {
      const events = readableOf((left) => changesIn(mesh.streams.get(`${chat.id}/${changesName}`), left));
      return new Response(events.pipeThrough(new TextEncoderStream()), { headers: UI_MESSAGE_STREAM_HEADERS });
    }
    if (!query.has('messages')) return resume(chat);
    const last = Number(query.get('messages') || all);
    if (!v.is(messagesArguments, { last })) return refusal(400, '`messages` must be empty, or a whole number above 0.');
    return Response.json(await messages(chat, last));
  }

  async function serve(chat: Chat, request: Request): Promise<Response> {
    switch (request.method) {
      case 'GET':
        return get(chat, new URL(request.url).searchParams);
      case 'POST': {
        const turn = await turnIn(request, maxMessageBytes);
        if (turn instanceof Response) return turn;
        return answerOf(chat, await chat.turn.start(turn, { idempotencyKey: turn.id }), false);
      }
      case 'DELETE':
        await stop(chat);
        return new Response(null, { status: 204 });
      default:
        return refusal(405, 'A chat takes GET, POST and DELETE.', { allow: 'GET, POST, DELETE' });
    }
  }

  return {
    async respond(key, request) {
      checked(requestArgument, { request });
      const chat = agents.get(key);
      const response = await serve(chat, request).catch((error: unknown) => {
        if (!isQuorateError(error)) throw error;
        if (error.code === 'UNSUPPORTED_VALUE') return refusal(400, 'The message has a value that cannot be stored.');
        warnUnless(`The chat '${chat.id}'`, 'STOPPED')(error);
        return refusal(503, `The chat is not available (${error.code}). Please try again later.`);
      });
      // All users share one address, and a proxy that compresses would hold the text back.
      response.headers.set('cache-control', 'no-store, no-transform');
      return response;
    },
    messages: async (key, given) => messages(agents.get(key), checkCall('messages', messagesArguments, given).last),
    send: async (key, text, given) => agents.get(key).send.start(checked(textArgument, { text }).text, given),
    stop: async (key) => stop(agents.get(key)),
    [Symbol.asyncDispose]: async () => agents[Symbol.asyncDispose](),
  };
}

/** Returns the turn of a run, or none if the run is gone or its input is too large to be shown. */
async function turnsOf(run: WorkflowRun<Ending>): Promise<Turn[]> {
  const input: unknown = (await run.history({ first: 1 }).catch(ignoring('NOT_FOUND')))?.[0]?.value;
  if (typeof input === 'string') return [serverTurn(idFrom(run.id), input)];
  return input === undefined ? [] : [input as Turn];
}
