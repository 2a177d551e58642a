/** Defines the agents of chats, and serves them to pages from any process. */
import { randomUUID } from 'node:crypto';
import { type ToolSet, UI_MESSAGE_STREAM_HEADERS, type UIMessage } from 'ai';
import * as v from 'valibot';
import { warnUnless } from '../../../base/catching.ts';
import { checkCall, checked, functionOf, wholeFrom } from '../../../base/checks/arguments.ts';
import { lenient } from '../../../base/forwarding.ts';
import { defineAgent, isQuorateError, type Mesh } from '../../../index.ts';
import { readableOf } from '../reading.ts';
import { responseOf } from '../responses.ts';
import { type ChatState, checkedKey, conversation, type SettingsOf, textArgument } from './conversation.ts';
import { changesName, type Ending, follow, type LatestAnswer, type OpenAnswer } from './following.ts';
import { changesIn } from './live.ts';
import { all, messagesArguments, pageMethods, startTurn } from './page-methods.ts';
import { refusal, turnIn } from './requests.ts';
import type { Turn } from './turns.ts';
import type { ChatAgent, ChatAgentOptions, ChatContext, ChatSettings } from './types.ts';

const mebibyte = 1024 * 1024;

const ofKind = v.optional(v.unknown());
const chatArguments = v.object({
  settings: functionOf(),
  promptTurns: v.optional(wholeFrom(0, all), all),
  maxMessageBytes: v.optional(wholeFrom(1, 32 * mebibyte), 4 * mebibyte),
  idleMs: ofKind,
  home: ofKind,
  replace: ofKind,
  placement: ofKind,
  requires: ofKind,
});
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
 * @remarks
 * **Turns** run one at a time. The page's history is ignored, and only its last message counts: a user's text, metadata
 * and files as data URLs, a decision on a waiting call, or the output of a tool without `execute`.
 *
 * **An approval ends the turn**, so the agent can sleep until any tab answers. The first decision counts. A new
 * message, even from an alarm, denies the calls that still wait.
 *
 * **A failed turn** keeps its question and its finished steps. The page gets a reason, also after a reload, and the log
 * gets the error. Its run is `done`, with the result `{ type: 'error', errorText }`. Until the next turn, `rerun`
 * continues from the first step that failed. A cancelled run keeps nothing. After a crash, only the model call or tool
 * that was running starts again, and the new text replaces the old in the page.
 *
 * **Clients** with a grant for the agent may do what `respond` allows. Grant `methods: ['view']` for reading only.
 * The methods `turn` and `send` are only for servers.
 *
 * **A dev server** evaluates your module again after each edit, so pass `replace: true` here, and `reuse: true` to
 * `createMesh`. Next.js also needs `serverExternalPackages: ['quorate']`. The process must keep running between
 * requests, which rules out serverless functions.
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
  const definition = defineAgent({
    name: kind,
    state: {} as ChatState,
    local: (context) => conversation(context, settings as unknown as SettingsOf, promptTurns),
    actions: {
      turn: (call, turn: Turn) => call.local.turn(call, turn),
      send: (call, text: string) => call.local.send(call, text),
    },
    queries: pageMethods(mesh, maxMessageBytes),
    clients: ['submit', 'view', 'halt'],
    // `settings` runs outside of steps, and may call agents.
    ...{ [lenient]: true },
  });
  const agents = mesh.agents.host(definition, { ...kindOptions, idleMs });
  type Chat = ReturnType<typeof agents.get>;

  const messages = async (chat: Chat, last: number) => (await chat.view({ last })).messages as UIMessage[];

  async function stop(chat: Chat): Promise<void> {
    const [latest] = await mesh.workflows.list({ agent: chat.id, open: true });
    // With a key, the call is sent again if the host dies.
    if (latest !== undefined) await chat.halt({ run: latest.id }, { idempotencyKey: randomUUID() });
  }

  const answerOf = ({ run, stream }: OpenAnswer, isResumed: boolean): Response =>
    responseOf((left) => follow(mesh.workflows.get<Ending>(run), mesh.streams.get(stream), isResumed, left));

  async function resume(chat: Chat): Promise<Response> {
    const answer = (await chat.view({ last: 1 }, { idempotencyKey: randomUUID() })).answer as LatestAnswer;
    if (answer === null) return new Response(null, { status: 204 });
    if ('run' in answer) return answerOf(answer, true);
    return responseOf(async function* () {
      yield* answer;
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
        return answerOf(await startTurn(chat, turn), false);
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
        if (error.data['reason'] === 'rate-limited') {
          const seconds = Math.ceil(Number(error.data['retryAfterMs'] ?? 0) / 1_000);
          return refusal(429, 'The chat has too many requests. Please try again later.', {
            'retry-after': `${seconds}`,
          });
        }
        warnUnless(`The chat '${chat.id}'`, 'STOPPED')(error);
        return refusal(503, `The chat is not available (${error.code}). Please try again later.`);
      });
      // All users share one address, and a proxy that compresses would hold the text back.
      response.headers.set('cache-control', 'no-store, no-transform');
      return response;
    },
    messages: async (key, given) => messages(agents.get(key), checkCall('messages', messagesArguments, given).last),
    send: async (key, text, given) =>
      agents.get(key).send.start(checked(textArgument, { text }).text, {
        ...given,
        idempotencyKey: checkedKey(given?.idempotencyKey ?? randomUUID()),
      }),
    stop: async (key) => stop(agents.get(key)),
    [Symbol.asyncDispose]: async () => agents[Symbol.asyncDispose](),
  };
}
