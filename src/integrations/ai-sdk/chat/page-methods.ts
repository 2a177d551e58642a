/** What a page may do with its chat, through `respond` or as a client. A client may send these methods any value. */
import * as v from 'valibot';
import { agentInIds, agentOfRun } from '../../../base/access/owned-ids.ts';
import { ignoring } from '../../../base/catching.ts';
import { checked, wholeFrom } from '../../../base/checks/arguments.ts';
import { type DurableMethod, isQuorateError, type Mesh, type QueryContext, type WorkflowRun } from '../../../index.ts';
import { chunksOf } from './chunks.ts';
import { type ChatState, type Conversation, checkedKey } from './conversation.ts';
import type { Ending, LatestAnswer, OpenAnswer, PageMethods } from './following.ts';
import { answerName } from './live.ts';
import { turnOf } from './requests.ts';
import { idFrom, serverTurn, type Turn } from './turns.ts';

export const all = 2 ** 32;
/** Runs that have not ended so long after a stop are cancelled. */
const stopMs = 10_000;

export const messagesArguments = v.object({ last: v.optional(wholeFrom(1, all), all) });
const submitArguments = v.object({ body: v.string(), key: v.string() });
const haltArguments = v.object({ run: v.string() });

const openAnswer = (chat: string, run: string): OpenAnswer => ({ run, stream: `${chat}/${answerName(run)}` });

interface Turns {
  readonly id: string;
  readonly turn: { start(turn: Turn, options: { idempotencyKey: string }): Promise<{ readonly id: string }> };
}

export async function startTurn(chat: Turns, turn: Turn): Promise<OpenAnswer> {
  const run = await chat.turn.start(turn, { idempotencyKey: checkedKey(turn.id + (turn.subject ?? '')) });
  // The run is another chat's if a breaker has sent the turn to a fallback.
  const taker = agentOfRun(run.id) ?? chat.id;
  return openAnswer(taker === agentInIds(chat.id) ? chat.id : taker, run.id);
}

type PageContext = QueryContext<ChatState, Conversation>;
type PageQueries = {
  readonly [Name in keyof PageMethods]: (
    context: PageContext,
    asked: Parameters<PageMethods[Name]>[0],
  ) => ReturnType<PageMethods[Name]>;
};

/** They are queries, because they must answer while a turn runs. Only turns change the history. */
export function pageMethods({ workflows }: Mesh, maxMessageBytes: number): PageQueries {
  /** Oldest first. */
  async function openRuns(id: string): Promise<WorkflowRun<Ending>[]> {
    const open = await workflows.list({ agent: id, open: true });
    return open.map((run) => workflows.get<Ending>(run.id)).reverse();
  }

  async function lastAnswer(chat: Conversation): Promise<LatestAnswer> {
    const latest = await chat.latest();
    if (latest === undefined) return null;
    return [{ type: 'start', messageId: latest.message.id }, ...chunksOf(latest.message), latest.ending];
  }

  return {
    async submit({ agents, kind, key: own, subject }, asked) {
      const { body, key } = checked(submitArguments, { body: asked?.body, key: asked?.key });
      const turn = turnOf(body, key, maxMessageBytes);
      if ('refused' in turn) return turn;
      return startTurn(agents.get<{ turn: DurableMethod<Turn, Ending> }>(kind, own), { ...turn, subject });
    },
    async view({ id, local: chat }, asked) {
      const { last } = checked(messagesArguments, { last: asked?.last });
      // The runs are read first, so that a turn which ends meanwhile is in the history.
      const runs = (await openRuns(id)).filter((run) => chat.isTurn(run.id));
      const open = (await Promise.all(runs.map(turnsOf))).flat();
      const messages = [...(await chat.messages({ last, open }))];
      return { messages, answer: runs[0] === undefined ? await lastAnswer(chat) : openAnswer(id, runs[0].id) };
    },
    async halt({ id, local: chat }, asked) {
      const { run: wanted } = checked(haltArguments, { run: asked?.run });
      const open = await openRuns(id);
      const runs = open.slice(0, open.findIndex((run) => run.id === wanted) + 1);
      chat.stop(runs.map((run) => run.id));
      const [end] = await Promise.allSettled([runs.at(-1)?.result({ timeoutMs: stopMs })]);
      if (end.status === 'fulfilled') return;
      if (isQuorateError(end.reason, 'STOPPED')) throw end.reason;
      // A run that is stuck or paused would hold up its chat for ever.
      await Promise.all(runs.map((run) => run.cancel().catch(ignoring('NOT_PERMITTED', 'NOT_FOUND'))));
    },
  };
}

/** Returns the turn of a run, or none if the run is gone or its input is too large to be shown. */
async function turnsOf(run: WorkflowRun<Ending>): Promise<Turn[]> {
  const input: unknown = (await run.history({ first: 1 }).catch(ignoring('NOT_FOUND')))?.[0]?.value;
  if (typeof input === 'string') return [serverTurn(idFrom(run.id), input)];
  return input === undefined ? [] : [input as Turn];
}
