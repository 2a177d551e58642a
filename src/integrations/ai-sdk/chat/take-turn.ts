/**
 * A turn is an action, which adds its question and its answer to the history. It returns even if it fails. If it threw,
 * the history would lose its question, and the tools that it has run.
 */
import { isToolUIPart, type ToolSet, type UIMessage } from 'ai';
import * as v from 'valibot';
import { ignoring, whenSettled } from '../../../base/catching.ts';
import { checked } from '../../../base/checks/arguments.ts';
import { nextSlice } from '../../../base/run-scope.ts';
import { Deadline, untilAborted } from '../../../base/runtime/waiting.ts';
import { type ActionContext, isQuorateError, QuorateError } from '../../../index.ts';
import { type Answer, answer, Declined } from './answer.ts';
import { messageAfter } from './chunks.ts';
import { type ChatState, type Conversation, hasCheckedKey } from './conversation.ts';
import type { Ending } from './following.ts';
import { answerName, LiveAnswer, retention } from './live.ts';
import { type Prompt, promptOf, type StoredMessage, withoutNote } from './prompt.ts';
import { resultIn, TurnRecord } from './record.ts';
import { type Stop, stopError, stoppable } from './stopping.ts';
import { controlOf, recordedOr, TurnJournal, take } from './turn-journal.ts';
import { stalled, TurnSteps } from './turn-steps.ts';
import { idFrom, type Opening, openingOf, type Turn } from './turns.ts';
import type { ChatSettings, ChatTurn, EndedChatTurn } from './types.ts';
import { type ChatWait, waitType } from './wait.ts';

type Call = ActionContext<ChatState>;

interface OpenTurn {
  readonly chat: Conversation;
  readonly call: Call;
  readonly turn: ChatTurn;
  readonly before: UIMessage;
  readonly prompt: Prompt;
  readonly journal: TurnJournal;
  readonly live: LiveAnswer;
  readonly stop: Stop;
  readonly seedOf: (round: number) => string;
  /** Those of the settings, once they are known. */
  tools?: ToolSet | undefined;
}

/** The step between the loop and `afterTurn`. It stores the answer, so that each replay gives the hook the same. */
const answerStep = 'answer';
/** About the processor time in which the SDK sets up its streams. Milliseconds. */
const setupCostMs = 2;
const summaryArgument = v.object({ summary: v.string('must be text') });

export async function takeTurn(chat: Conversation, call: Call, asked: Turn): Promise<Ending> {
  const { flow, state, streams, keepAwake } = call;
  const { history, config, node, report } = chat;
  const journal = new TurnJournal(flow);
  const opening = await open(chat, call, asked);
  if (typeof opening === 'string') {
    await journal.recallAll();
    return { type: 'error', errorText: opening };
  }
  chat.begun = flow.id;
  history.truncate(opening.at);
  history.push(...opening.messages);
  const before = withoutNote(opening.answer);
  const stream = streams.get<string>(answerName(flow.id), retention);
  const live = new LiveAnswer({ stream, flow, clock: node.clock, tails: chat.tails }, before);
  keepAwake(live.written);
  keepAwake(chat.changes.append(flow.id).catch(ignoring(() => flow.signal.aborted)));
  const prompt = await promptOf({ history, promptTurns: config.promptTurns, streams: node.streams, report });
  const { question } = prompt;
  const text = question.parts.flatMap((part) => (part.type === 'text' ? part.text : [])).join('\n');
  const [{ now }, { keySeed }] = [flow, opening.answer as StoredMessage];
  const seedOf = (round: number): string => (round === 0 && keySeed) || idFrom(`${flow.id} ${now} ${round}`);
  const current: OpenTurn = {
    seedOf,
    chat,
    before,
    prompt,
    journal,
    live,
    stop: chat.stopOf(flow.id),
    call: { ...call, subject: flow.subject ?? asked.subject },
    turn: { id: asked.id, question, text, isContinuation: asked.kind === 'reply' },
  };
  const [answered, record] = await answerOf(current);
  const { ending, isRefused } = answered;
  const summary = await afterTurn(current, answered, record);
  await journal.recallAll();
  const message = await chat.files.store(answered.message, undefined, async (stored) => stored).catch(report);
  const noted = prompt.noted(message ?? answered.message, record.isAccepted ? record.refusals : 0, isRefused, summary);
  const asks = noted.parts.some((part) => isToolUIPart(part) && part.state === 'approval-requested');
  keep(chat, asks ? { ...noted, keySeed: seedOf(record.rounds.length - 1) } : noted);
  state.ending = ending;
  state.failed = ending.type === 'error' ? { id: asked.id, answer: before } : undefined;
  live.push(ending);
  await whenSettled(live.written);
  chat.stops.delete(flow.id);
  return ending;
}

async function open(
  { history, node }: Conversation,
  { flow, state: { failed } }: Call,
  turn: Turn,
): Promise<Opening | string> {
  if (failed !== undefined && failed.id === turn.id)
    return { at: history.length - 1, messages: [], answer: JSON.parse(JSON.stringify(failed.answer)) };
  const isChecked = flow.subject === undefined || hasCheckedKey(flow.id);
  if (isChecked || hasCheckedKey((await node.workflows.get(flow.id).status()).rerunOf ?? ''))
    return openingOf(history, turn);
  const text = "Only servers may call this method of a chat. In a page, use the transport of 'quorate/react'.";
  throw new QuorateError('NOT_PERMITTED', text);
}

async function answerOf(current: OpenTurn): Promise<[Answer, TurnRecord]> {
  const { chat, call, turn, before, prompt, journal, live, stop } = current;
  const { config, node, report } = chat;
  const { flow } = call;
  const admitted = beforeTurn(current);
  await whenSettled(admitted);
  const recalled = await journal.callsUpTo(answerStep);
  const last = take(recalled, ({ name }) => name === answerStep);
  const record = new TurnRecord(before, recalled);
  const show = live.push.bind(live);
  const json = last && resultIn(last);
  if (typeof json === 'string') {
    const stored: Omit<Answer, 'message'> = JSON.parse(json);
    stored.chunks.forEach(show);
    return [{ ...stored, message: await messageAfter(before, stored.chunks) }, record];
  }
  if (record.wasStopped) stop.asked.abort(stopError());
  const tell = (data: ChatWait | null): void => show({ type: waitType, data, transient: true });
  const steps = new TurnSteps({
    ...config,
    flow,
    record,
    tell,
    stop: stop.asked.signal,
    clock: node.clock,
    prompts: prompt.count,
    seedOf: current.seedOf,
  });
  const settings = () => admitted.then(() => settingsOf(current)).finally(() => nextSlice(setupCostMs));
  const answered = await answer({ steps, id: turn.id, settings, prompt, before, show, report });
  if (config.afterTurn !== undefined) {
    const store = () => flow.step(answerStep, () => JSON.stringify({ ...answered, message: undefined }));
    await recordedOr(flow, last, store).catch(report);
  }
  return [answered, record];
}

async function beforeTurn({ chat: { config }, call, turn, journal, stop }: OpenTurn): Promise<void> {
  const { beforeTurn: hook } = config;
  if (hook === undefined) return;
  const verdict = await journal.inHook('before', stop.asked.signal, () =>
    hook({ ...call, flow: stoppable(call.flow, stop.asked.signal) }, turn),
  );
  if (verdict?.refused !== undefined) throw new Declined(verdict.refused);
}

async function settingsOf(current: OpenTurn): Promise<ChatSettings> {
  const { config, context, node, report } = current.chat;
  const { id, key, subject, state, lists, local, agents, flow } = current.call;
  if (config.keepsRevoked && flow.subject !== undefined && (await controlOf(flow).wasRevoked())) throw stopError();
  function defer(close: () => unknown): void {
    const run = (): void => void Promise.resolve().then(close).catch(report);
    if (flow.signal.aborted) run();
    else flow.signal.addEventListener('abort', run, { once: true });
  }
  const given = { id, key, subject, state, lists, local, agents, alarms: context.alarms, defer };
  using late = new Deadline(node.clock, config.stallMs, () =>
    stalled('The settings have not returned', config.stallMs),
  );
  const loading = Promise.resolve(config.settings(given, current.turn));
  const settings = await untilAborted(loading, AbortSignal.any([late.signal, current.stop.overdue.signal]));
  current.tools = settings?.tools;
  return settings;
}

/** Resolves with the summary that the hook has given. */
async function afterTurn(
  { chat: { config, report }, call, turn, prompt, journal, stop, tools = {} }: OpenTurn,
  { message, ending }: Answer,
  record: TurnRecord,
): Promise<string | undefined> {
  const { afterTurn: hook } = config;
  if (hook === undefined) return undefined;
  let compacted: string | undefined;
  const ended: EndedChatTurn = {
    ...turn,
    ...record.usageOf(call.flow.id),
    answer: structuredClone(message),
    outcome: ending.type === 'error' ? 'failed' : ending.finishReason === 'interrupted' ? 'stopped' : 'finished',
    messages: () => prompt.messages(record.refusals, message, tools),
    compact(summary) {
      compacted = checked(summaryArgument, { summary }).summary;
    },
  };
  await untilAborted(
    journal.inHook('after', stop.overdue.signal, () => hook(call, ended)),
    stop.overdue.signal,
  ).catch(report);
  return compacted;
}

/** A model or a tool may nest its JSON deeper than a list can store. The calls are then kept with their values as text. */
function keep({ history, report }: Conversation, message: StoredMessage): void {
  try {
    history.push(message);
  } catch (error) {
    if (!isQuorateError(error, 'UNSUPPORTED_VALUE')) throw error;
    report(error);
    const parts = message.parts.map((part) =>
      isToolUIPart(part)
        ? { ...part, input: { json: JSON.stringify(part.input) }, output: JSON.stringify(part.output) }
        : part,
    );
    history.push({ ...message, parts } as StoredMessage);
  }
}
