/** Serves chats to pages over HTTP, and to the code of a server, from any process. */
import { randomUUID } from 'node:crypto';
import { UI_MESSAGE_STREAM_HEADERS } from 'ai';
import * as v from 'valibot';
import { warnUnless } from '../../../base/catching.ts';
import { checkCall, checked } from '../../../base/checks/arguments.ts';
import { isQuorateError, isRateLimited, limitedForMs } from '../../../base/errors.ts';
import { type Surroundings, surroundings } from '../../../base/forwarding.ts';
import { userPatienceMs } from '../../../base/load/admission.ts';
import { overloadedForMs } from '../../../base/load/overloaded.ts';
import type { AgentDefinition, Mesh, StartedAgent } from '../../../index.ts';
import { readableOf } from '../reading.ts';
import { responseOf } from '../responses.ts';
import { configOf } from './config.ts';
import { checkedKey, textArgument } from './conversation.ts';
import { asWanted } from './file-references.ts';
import { fileResponse } from './files.ts';
import { changesName, countsBy, type Ending, follow, type OpenAnswer, type View } from './following.ts';
import { changesIn, tailsIn } from './live.ts';
import { openRuns } from './open-turns.ts';
import { idFrom, serverAction, serverMessage, serverTurn } from './opening.ts';
import { all, busyText, messagesArguments, startTurn, storeTurn } from './page-methods.ts';
import { bodyOf, bytesOfFiles, decisionArguments, refusal, turnOf, withoutHistory } from './requests.ts';
import type { ChatApi, Chats } from './types.ts';

const requestArgument = v.object({
  request: v.custom(
    (given) => typeof (given as Request | undefined)?.headers?.get === 'function',
    'must be a Request of the Fetch API',
  ),
});

const optionalText = v.optional(v.pipe(v.string('must be text'), v.nonEmpty('must not be empty')));
const subjectArguments = v.object({ subject: optionalText });
const addArguments = v.object({ ...textArgument.entries, subject: optionalText, idempotencyKey: optionalText });
const approveArguments = v.object({ ...decisionArguments, subject: optionalText });

type Chat = StartedAgent<ChatApi>;
/** The public type of a chat leaves this action out. */
const serverActionOf = (chat: Chat): Chat['turn'] => Reflect.get(chat, serverAction);

/**
 * Returns the chats of a definition, for the routes and the code of a server. This process need not host them.
 *
 * @example
 * const chats = chatsOf(mesh, chat);
 * const route = async (request: Request) => chats.respond(await userOf(request), request);
 */
export function chatsOf(mesh: Mesh, definition: AgentDefinition<ChatApi>): Chats {
  const chatOf = (key: string): Chat => mesh.agents.get(definition, key);
  const { maxMessageBytes, overlap } = configOf(definition);
  const node: Surroundings<unknown, unknown> | undefined = Reflect.get(mesh.agents, surroundings);
  // With a key, a call is sent again if the host dies.
  const repeated = (subject?: string) => ({ idempotencyKey: randomUUID(), ...(subject !== undefined && { subject }) });
  const view = async (chat: Chat, last: number, options = {}): Promise<View> =>
    asWanted(mesh.streams, (await chat.view({ last, loadsFiles: true }, options)) as View);
  const messages = async (chat: Chat, last: number) => (await view(chat, last)).messages;

  async function stop(chat: Chat): Promise<void> {
    const latest = (await openRuns(mesh.workflows, chat.id)).at(-1);
    await chat.halt({ run: latest?.id ?? '' }, repeated());
  }

  const subAgents = async (chat: Chat) => ((await chat.view({ last: 1, subAgents: true })) as View).subAgents ?? [];

  const answerOf = ({ run, stream }: OpenAnswer, isResumed: boolean): Response =>
    responseOf((left) =>
      follow(mesh.workflows.get<Ending>(run), mesh.streams.get(stream), tailsIn(mesh), isResumed, left),
    );

  async function resume(chat: Chat): Promise<Response> {
    const { answer } = await view(chat, 1, repeated());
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
    if (query.has('file')) return fileResponse(mesh.streams, chat.id, query.get('file') ?? '');
    if (query.has('subAgents')) return Response.json(await subAgents(chat));
    if (!query.has('messages')) return resume(chat);
    const last = Number(query.get('messages') || all);
    if (!v.is(messagesArguments, { last })) return refusal(400, '`messages` must be empty, or a whole number above 0.');
    return Response.json(await messages(chat, last));
  }

  async function post(chat: Chat, request: Request, subject: string | undefined): Promise<Response> {
    const [body, key] = [await bodyOf(request), randomUUID()];
    if (body instanceof Response) return body;
    const turn = turnOf(body, key, maxMessageBytes);
    if ('refused' in turn) return refusal(turn.status, turn.refused);
    // Only the chat's host stores its files, knows its sub-agents, and can interrupt a turn at once.
    const started = await ('approved' in turn || bytesOfFiles(turn) > 0 || overlap === 'interrupt'
      ? chat.submit({ body: 'approved' in turn ? body : withoutHistory(body), key }, repeated(subject))
      : startTurn(chat, { ...turn, ...(subject !== undefined && { subject }) }));
    if ('retryAfterMs' in started) return tooBusy(Number(started.retryAfterMs));
    return 'refused' in started ? refusal(started.status, started.refused) : answerOf(started, false);
  }

  async function serve(chat: Chat, request: Request, subject: string | undefined): Promise<Response> {
    switch (request.method) {
      case 'GET':
        return get(chat, new URL(request.url).searchParams);
      case 'POST':
        return post(chat, request, subject);
      case 'DELETE':
        await stop(chat);
        return new Response(null, { status: 204 });
      default:
        return refusal(405, 'A chat takes GET, POST and DELETE.', { allow: 'GET, POST, DELETE' });
    }
  }

  /** Under overload most requests are refused, so that comes before any other work. */
  function serveUnlessBusy(key: string, request: Request, subject?: string): Response | Promise<Response> {
    const retryAfterMs = request.method === 'POST' ? node?.load?.retryAfterMs(userPatienceMs) : undefined;
    if (retryAfterMs !== undefined) return tooBusy(retryAfterMs);
    const chat = chatOf(key);
    return serve(chat, request, subject).catch((error: unknown) => failureOf(chat, error));
  }

  return {
    async respond(key, request, given) {
      checked(requestArgument, { request });
      const { subject } = checkCall('respond', subjectArguments, given);
      const response = await serveUnlessBusy(key, request, subject);
      // All users share one address, and a proxy that compresses would hold the text back.
      response.headers.set('cache-control', 'no-store, no-transform');
      return response;
    },
    messages: async (key, given) => messages(chatOf(key), checkCall('messages', messagesArguments, given).last),
    async send(key, text, { subject, ...given } = {}) {
      checked(addArguments, { text, subject });
      const { idempotencyKey = randomUUID() } = given;
      // The input of `send` has no room for an author.
      if (subject !== undefined)
        return storeTurn(
          chatOf(key).turn,
          { ...serverTurn(idFrom(`${subject} ${idempotencyKey}`), text), subject },
          given,
        );
      return chatOf(key).send.start(text, { ...given, idempotencyKey: checkedKey(idempotencyKey) });
    },
    async add(key, text, given) {
      const { subject, idempotencyKey = randomUUID() } = checkCall('add', addArguments, given, { text });
      const id = idFrom(`add ${subject} ${idempotencyKey}`);
      await storeTurn(serverActionOf(chatOf(key)), { id, kind: 'add', message: serverMessage(id, text), subject });
    },
    async approve(key, id, decision, given) {
      const { approved, reason } =
        typeof decision === 'object' && decision !== null ? decision : { approved: decision };
      const { subject } = checkCall('approve', approveArguments, given, { id, approved, reason });
      const body = JSON.stringify({ approval: { id, approved, reason } });
      const reply = await chatOf(key).submit({ body, key: '' }, repeated(subject));
      return countsBy(reply);
    },
    subAgents: async (key) => subAgents(chatOf(key)),
    stop: async (key) => stop(chatOf(key)),
  };
}

const tooBusy = (retryAfterMs: number): Response =>
  refusal(503, busyText, { 'retry-after': `${Math.ceil(retryAfterMs / 1_000)}` });

function failureOf({ id }: Chat, error: unknown): Response {
  if (!isQuorateError(error)) throw error;
  if ([error, error.cause].some((one) => isQuorateError(one, 'UNSUPPORTED_VALUE')))
    return refusal(400, 'The message has a value that cannot be stored.');
  const busyMs = overloadedForMs(error);
  if (busyMs !== undefined) return tooBusy(busyMs);
  if (isRateLimited(error)) {
    const seconds = Math.ceil((limitedForMs(error) ?? 0) / 1_000);
    return refusal(429, 'The chat has too many requests. Please try again later.', { 'retry-after': `${seconds}` });
  }
  warnUnless(`The chat '${id}'`, 'STOPPED')(error);
  return refusal(503, `The chat is not available (${error.code}). Please try again later.`);
}
