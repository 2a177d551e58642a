/** What a page may do with its chat, through `respond` or as a client. A client may send these methods any value. */
import * as v from 'valibot';
import { isLimitReached } from '../../../base/access/limit-reached.ts';
import { agentInIds, agentOfRun } from '../../../base/access/owned-ids.ts';
import { ignoring } from '../../../base/catching.ts';
import { checked, wholeFrom } from '../../../base/checks/arguments.ts';
import { userPatienceMs } from '../../../base/load/admission.ts';
import { overloadedForMs } from '../../../base/load/overloaded.ts';
import { type DurableMethod, isQuorateError, type WorkflowRun, type Workflows } from '../../../index.ts';
import { chunksOf } from './chunks.ts';
import { type Conversation, checkedKey } from './conversation.ts';
import { asWanted } from './file-references.ts';
import type { Ending, LatestAnswer, OpenAnswer, PageMethods, Refusal } from './following.ts';
import { answerName } from './live.ts';
import { turnOf } from './requests.ts';
import { stopError } from './stopping.ts';
import { idFrom, questionOf, serverTurn, type Turn } from './turns.ts';

export const all = 2 ** 32;
/** After a stop, turns have this long to end in good order. */
const stopMs = 10_000;
/** Then they have this long to store what they have, before they are cancelled. */
const overdueMs = 5_000;

export const messagesArguments = v.object({ last: v.optional(wholeFrom(1, all), all) });
const submitArguments = v.object({ body: v.string(), key: v.string() });
const haltArguments = v.object({ run: v.string() });

const openAnswer = (chat: string, run: string): OpenAnswer => ({ run, stream: `${chat}/${answerName(run)}` });

interface Turns {
  readonly id: string;
  readonly turn: {
    start(turn: Turn, options: { idempotencyKey: string; subject?: string }): Promise<{ readonly id: string }>;
  };
}

export async function startTurn(chat: Turns, turn: Turn, subject?: string): Promise<OpenAnswer> {
  const run = await chat.turn.start(turn, {
    idempotencyKey: checkedKey(turn.id + (turn.subject ?? '')),
    ...(subject !== undefined && { subject }),
  });
  // The run is another chat's if a breaker has sent the turn to a fallback.
  const taker = agentOfRun(run.id) ?? chat.id;
  return openAnswer(taker === agentInIds(chat.id) ? chat.id : taker, run.id);
}

/** Oldest first. The calls of the chat's other actions are none of a page's business. */
export async function openTurns(workflows: Workflows, chat: string): Promise<WorkflowRun<Ending>[]> {
  const open = await workflows.list({ agent: chat, open: true });
  const turns = open.filter(({ workflow }) => /\.(turn|send)$/.test(workflow));
  return turns.map(({ id }) => workflows.get<Ending>(id)).reverse();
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
  async submit({ context: { agents, kind, key: own }, config, node, files }, asked, subject) {
    const { body, key } = checked(submitArguments, { body: asked?.body, key: asked?.key });
    const turn = turnOf(body, key, config.maxMessageBytes);
    if ('refused' in turn) return turn;
    const chat = agents.get<{ turn: DurableMethod<Turn, Ending> }>(kind, own);
    const start = (stored?: object) => startTurn(chat, { ...turn, ...stored, subject }, subject);
    // The call would be refused too, but only after its files are stored.
    const retryAfterMs = node.load?.retryAfterMs(userPatienceMs);
    if (retryAfterMs !== undefined) return busy(retryAfterMs);
    const given = questionOf(turn);
    if (given !== undefined && !files.ownsAllOf(given))
      return { status: 400, refused: 'The message refers to a file of another chat. Attach the file again.' };
    return (given ? files.store(given, subject, (question) => start({ question })) : start()).catch(refusalOfLimit);
  },
  async view(chat, asked) {
    const { context, node, config } = chat;
    const { last } = checked(messagesArguments, { last: asked?.last });
    // The runs are read first, so that a turn which ends meanwhile is in the history.
    const runs = (await openTurns(node.workflows, context.id)).filter((run) => chat.isShown(run.id));
    const messages = await chat.messages(last, (await Promise.all(runs.map(turnsOf))).flat());
    const answer = runs[0] === undefined ? await lastAnswer(chat) : openAnswer(context.id, runs[0].id);
    if (asked?.loadsFiles !== true) return asWanted(node.streams, { messages, answer, wantsDataUrls: true });
    return { messages, answer, wantsDataUrls: config.files === 'data-urls' };
  },
  async halt(chat, asked) {
    const { run: wanted } = checked(haltArguments, { run: asked?.run });
    const open = await openTurns(chat.node.workflows, chat.context.id);
    const runs = open.slice(0, open.findIndex((run) => run.id === wanted) + 1);
    const stops = runs.map((run) => chat.stopOf(run.id));
    for (const { asked } of stops) asked.abort(stopError());
    if (await endWithin(runs, stopMs)) return;
    for (const { overdue } of stops) overdue.abort(stopError());
    if (await endWithin(runs, overdueMs)) return;
    // A run that is stuck or paused would hold up its chat for ever.
    await Promise.all(runs.map((run) => run.cancel().catch(ignoring('NOT_PERMITTED', 'NOT_FOUND'))));
  },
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

async function lastAnswer(chat: Conversation): Promise<LatestAnswer> {
  const { ending } = chat.context.state;
  const [message] = await chat.messages(1, []);
  if (message === undefined || ending === undefined) return null;
  return [{ type: 'start', messageId: message.id }, ...chunksOf(message), { ...ending }];
}

/** Returns the turn of a run, or none if the run is gone or its input is too large to be shown. */
async function turnsOf(run: WorkflowRun<Ending>): Promise<Turn[]> {
  const input: unknown = (await run.history({ first: 1 }).catch(ignoring('NOT_FOUND')))?.[0]?.value;
  if (typeof input === 'string') return [serverTurn(idFrom(run.id), input)];
  return input === undefined ? [] : [input as Turn];
}
