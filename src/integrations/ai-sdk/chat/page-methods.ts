/** What a page may do with its chat, through `respond` or as a client. A client may send these methods any value. */
import * as v from 'valibot';
import { isLimitReached } from '../../../base/access/limit-reached.ts';
import { agentInIds, agentOfRun } from '../../../base/access/owned-ids.ts';
import { ignoring } from '../../../base/catching.ts';
import { checked, wholeFrom } from '../../../base/checks/arguments.ts';
import { userPatienceMs } from '../../../base/load/admission.ts';
import { overloadedForMs } from '../../../base/load/overloaded.ts';
import { type DurableMethod, isQuorateError, type WorkflowRun } from '../../../index.ts';
import { stopRelays } from './background.ts';
import { chunksOf, jsonOf } from './chunks.ts';
import { type Conversation, checkedKey } from './conversation.ts';
import { decide } from './deciding.ts';
import type { Ending, LatestAnswer, OpenAnswer, PageMethods, Refusal } from './following.ts';
import { answerName } from './live.ts';
import { questionOf, serverAction, type Turn } from './opening.ts';
import { turnOf } from './requests.ts';
import { stopError } from './stopping.ts';
import { withoutNote } from './stored-message.ts';
import type { SubAgentStatus } from './sub-agent-status.ts';
import { withoutRuns } from './sub-agents.ts';

export const all = 2 ** 32;
/** After a stop, turns have this long to end in good order. */
const stopMs = 10_000;
/** Then they have this long to store what they have, before they are cancelled. */
const overdueMs = 5_000;

export const messagesArguments = v.object({ last: v.optional(wholeFrom(1, all), all) });
const submitArguments = v.object({ body: v.string(), key: v.string() });
const haltArguments = v.object({ run: v.string() });

const openAnswer = (chat: string, run: string): OpenAnswer => ({ run, stream: `${chat}/${answerName(run)}` });

type Start = (turn: Turn, options: { idempotencyKey: string; subject?: string }) => Promise<WorkflowRun<Ending>>;

/** Stores a turn with one of the chat's actions. */
export const storeTurn = (action: { readonly start: Start }, turn: Turn, options = {}): Promise<WorkflowRun<Ending>> =>
  action.start(turn, {
    ...options,
    idempotencyKey: checkedKey(turn.id + (turn.subject ?? '')),
    ...(turn.subject !== undefined && { subject: turn.subject }),
  });

export async function startTurn(
  chat: { readonly id: string; readonly turn: { readonly start: Start } },
  turn: Turn,
): Promise<OpenAnswer> {
  const run = await storeTurn(chat.turn, turn);
  // The run is another chat's if a breaker has sent the turn to a fallback.
  const taker = agentOfRun(run.id) ?? chat.id;
  return openAnswer(taker === agentInIds(chat.id) ? chat.id : taker, run.id);
}

type PageQueries = {
  readonly [Name in keyof PageMethods]: (
    chat: Conversation,
    asked: Parameters<PageMethods[Name]>[0],
    subject?: string,
  ) => ReturnType<PageMethods[Name]>;
};

/** They are queries, because they must answer while a turn runs. Only turns change the history. */
export const pageMethods: PageQueries = {
  async submit(conversation, asked, subject) {
    const { context, config, node, files } = conversation;
    const { body, key } = checked(submitArguments, { body: asked?.body, key: asked?.key });
    const turn = turnOf(body, key, config.maxMessageBytes);
    if ('refused' in turn) return turn;
    const chat = context.agents.get<Record<'turn' | typeof serverAction, DurableMethod<Turn, Ending>>>(
      context.kind,
      context.key,
    );
    if ('approved' in turn) {
      const deciding = decide(conversation, turn, subject, (reply) => storeTurn(chat[serverAction], reply));
      return deciding.then((counts) => (counts ? decided : notOpen), refusalOfLimit);
    }
    const start = async (stored?: object): Promise<OpenAnswer> => {
      const started = await startTurn(chat, { ...turn, ...stored, subject });
      if (config.overlap === 'interrupt') void conversation.answering?.look();
      return started;
    };
    // The call would be refused too, but only after its files are stored.
    const retryAfterMs = node.load?.retryAfterMs(userPatienceMs);
    if (retryAfterMs !== undefined) return busy(retryAfterMs);
    const given = questionOf(turn);
    if (given !== undefined && !files.ownsAllOf(given))
      return { status: 400, refused: 'The message refers to a file of another chat. Attach the file again.' };
    return (given ? files.store(given, subject, (question) => start({ question })) : start()).catch(refusalOfLimit);
  },
  async view(chat, asked) {
    const { context, config } = chat;
    const { last } = checked(messagesArguments, { last: asked?.last });
    if (asked?.subAgents === true) return { messages: [], answer: null, subAgents: await subAgentsOf(chat) };
    const { history, run } = await chat.shown();
    const messages = (await history.slice(Math.max(0, history.length - last))).map(withoutNote);
    const answer = run === undefined ? await lastAnswer(chat) : openAnswer(context.id, run);
    const more = chat.relays.length > 0 && { hasBackground: true };
    return { messages, answer, wantsDataUrls: config.files === 'data-urls', ...more };
  },
  async halt(chat, asked) {
    const { run: wanted } = checked(haltArguments, { run: asked?.run });
    const { workflows } = chat.node;
    const open = await chat.openTurns.list(() => true);
    const turns = open.slice(0, open.findIndex(({ status }) => status.id === wanted) + 1);
    // A message that is only added has nothing to stop, and must not be cancelled.
    const runs = turns.flatMap(({ status, turn }) => (turn?.kind === 'add' ? [] : workflows.get<Ending>(status.id)));
    await stopTurns(chat, runs);
    await stopRelays(workflows, chat.relays);
  },
};

async function stopTurns(chat: Conversation, runs: readonly WorkflowRun<Ending>[]): Promise<void> {
  const stops = runs.map((run) => chat.stopOf(run.id));
  for (const { asked } of stops) asked.abort(stopError());
  if (await endWithin(runs, stopMs)) return;
  for (const { overdue } of stops) overdue.abort(stopError());
  if (await endWithin(runs, overdueMs)) return;
  // A run that is stuck or paused would hold up its chat for ever.
  await Promise.all(runs.map((run) => run.cancel().catch(ignoring('NOT_PERMITTED', 'NOT_FOUND'))));
}

/** A question may hold what JSON lacks, and pages get it as JSON in an answer too. */
const subAgentsOf = async (chat: Conversation): Promise<SubAgentStatus[]> =>
  JSON.parse(jsonOf(withoutRuns(await chat.sightings())));

const decided: Refusal = { status: 204, refused: '' };
const notOpen: Refusal = {
  status: 404,
  refused: 'This approval is not open. It has been decided, or the chat has gone on.',
};

export const busyText = 'The server is busy. Please try again later.';

/** Pages take any other status for a mistake in their message. */
const busy = (retryAfterMs: number): Refusal & { readonly retryAfterMs: number } => ({
  status: 429,
  refused: busyText,
  retryAfterMs,
});

function refusalOfLimit(error: unknown): Refusal {
  const busyMs = overloadedForMs(error);
  if (busyMs !== undefined) return busy(busyMs);
  if (!isLimitReached(error)) throw error;
  return { status: 429, refused: error.message };
}

async function endWithin(runs: readonly WorkflowRun<Ending>[], timeoutMs: number): Promise<boolean> {
  const [end] = await Promise.allSettled([runs.at(-1)?.result({ timeoutMs })]);
  if (end.status === 'rejected' && isQuorateError(end.reason, 'STOPPED')) throw end.reason;
  return end.status === 'fulfilled';
}

async function lastAnswer({ context, history }: Conversation): Promise<LatestAnswer> {
  const { ending } = context.state;
  const [message] = await history.slice(-1);
  if (message?.role !== 'assistant' || ending === undefined) return null;
  return [{ type: 'start', messageId: message.id }, ...chunksOf(message), { ...ending }];
}
