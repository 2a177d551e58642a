/**
 * A turn is an action, which adds its question and its answer to the history. It returns even if it fails. If it threw,
 * the history would lose its question, and the tools that it has run.
 */
import { isToolUIPart, type ToolSet, type UIMessage } from 'ai';
import { ignoring, whenSettled } from '../../../base/catching.ts';
import { checked } from '../../../base/checks/arguments.ts';
import { nextSlice, repeatable } from '../../../base/run-scope.ts';
import { Deadline, untilAborted } from '../../../base/runtime/waiting.ts';
import { type ActionContext, isQuorateError, QuorateError } from '../../../index.ts';
import { type Answer, answer, Declined } from './answer.ts';
import { openRelays } from './background.ts';
import { messageAfter } from './chunks.ts';
import { type ChatConfig, type ChatState, type Conversation, hasCheckedKey, relaysOf } from './conversation.ts';
import { excerptOf } from './excerpt.ts';
import type { Ending, SubAgentEnding } from './following.ts';
import { answerName, LiveAnswer, retention } from './live.ts';
import { idFrom, isOpen, stepsIn, type Turn } from './opening.ts';
import { giveWay } from './overlap.ts';
import { Prompt } from './prompt.ts';
import { resultIn, TurnRecord } from './record.ts';
import { catchUp, prepareStepOf, type StepHookParts, summaryArgument } from './step-hook.ts';
import { type Stop, stopError, stoppable } from './stopping.ts';
import { fitted, type StoredMessage, withoutNote } from './stored-message.ts';
import { subAgentsType } from './sub-agent-status.ts';
import { withoutRuns } from './sub-agents.ts';
import { recordedOr, TurnJournal, take } from './turn-journal.ts';
import { stalled, TurnSteps } from './turn-steps.ts';
import { TurnWatch } from './turn-watch.ts';
import type { ChatSettings, ChatTurn, EndedChatTurn } from './types.ts';
import { type ChatWait, waitType } from './wait.ts';

type Call = ActionContext<ChatState>;

interface OpenTurn {
  readonly chat: Conversation;
  readonly call: Call;
  readonly turn: ChatTurn;
  readonly before: UIMessage;
  /** The window that earlier steps of the same answer have left. */
  readonly resume: StoredMessage['resume'];
  readonly isDelegated: boolean;
  readonly overlap: ChatConfig['overlap'];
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

/** Takes a turn of `turn` or `send`, unless a client has started its run. */
export async function takeCheckedTurn(chat: Conversation, call: Call, asked: Turn): Promise<Ending> {
  const { id, subject } = call.flow;
  const isChecked = subject === undefined || hasCheckedKey(id) || call.state.failed?.id === asked.id;
  if (isChecked || hasCheckedKey((await chat.node.workflows.get(id).status()).rerunOf ?? ''))
    return takeTurn(chat, call, asked);
  const text = "Only servers may call this method of a chat. In a page, use the transport of 'quorate/react'.";
  throw new QuorateError('NOT_PERMITTED', text);
}

export async function takeTurn(chat: Conversation, call: Call, asked: Turn): Promise<SubAgentEnding> {
  const { flow, state, keepAwake } = call;
  const { history } = chat;
  const journal = new TurnJournal(flow);
  const opening = await chat.openingOf(history, asked, state);
  if (typeof opening === 'string') {
    await journal.recallAll();
    return { type: 'error', errorText: opening };
  }
  chat.begun = flow.id;
  history.truncate(opening.at);
  history.push(...opening.messages);
  keepAwake(chat.changes.append(flow.id).catch(ignoring(() => flow.signal.aborted)));
  if (opening.answer === undefined) return { type: 'finish', finishReason: 'stop' };
  const current = await begin(chat, call, asked, opening.answer, journal);
  const [answered, steps] = await answerOf(current);
  const summary = await afterTurn(current, answered, steps.record);
  await journal.recallAll();
  await commit(current, answered, steps, summary);
  const { ending, message } = answered;
  current.live.push(ending);
  await whenSettled(current.live.written);
  chat.stops.delete(flow.id);
  const last = message.parts.slice(message.parts.findLastIndex(({ type }) => type === 'step-start') + 1);
  return asked.isDelegated && ending.type === 'finish' ? { ...ending, text: textIn(last) } : ending;
}

const textIn = (parts: UIMessage['parts']): string =>
  parts.flatMap((part) => (part.type === 'text' ? part.text : [])).join('\n');

async function begin(
  chat: Conversation,
  call: Call,
  asked: Turn,
  { resume, keySeed, ...stored }: StoredMessage,
  journal: TurnJournal,
): Promise<OpenTurn> {
  const { flow, streams, keepAwake } = call;
  const { history, config, node, report } = chat;
  const before = withoutNote(stored);
  const stream = streams.get<string>(answerName(flow.id), retention);
  const live = new LiveAnswer({ stream, flow, clock: node.clock, tails: chat.tails }, before);
  keepAwake(live.written);
  const excerpt = await excerptOf(history, config.promptTurns, resume);
  const { question } = excerpt;
  const { now } = flow;
  return {
    chat,
    before,
    resume,
    journal,
    live,
    prompt: new Prompt({ excerpt, before, promptAuthors: config.promptAuthors, streams: node.streams, report }),
    stop: chat.stopOf(flow.id),
    seedOf: (round) => (round === 0 && keySeed) || idFrom(`${flow.id} ${now} ${round}`),
    call: { ...call, subject: flow.subject ?? asked.subject },
    turn: { id: asked.id, question, text: textIn(question.parts), isContinuation: asked.kind === 'reply' },
    isDelegated: asked.isDelegated === true,
    overlap: asked.isDelegated ? 'queue' : config.overlap,
  };
}

/** Changes the history and the state, which the end of the run stores. */
async function commit(
  current: OpenTurn,
  answered: Answer,
  steps: TurnSteps,
  summary: string | undefined,
): Promise<void> {
  const { chat, call, turn, before, prompt, overlap, seedOf } = current;
  const { state, flow } = call;
  const { ending, isRefused } = answered;
  const { record } = steps;
  const relays = relaysOf(state, steps);
  if (relays.length > 0) {
    const find = () => flow.step('background', () => openRelays(chat.node.workflows, relays));
    state.$background = await current.journal.inHook('after', current.stop.overdue.signal, find);
  }
  const stored = await chat.files.store(answered.message, undefined, async (one) => one).catch(chat.report);
  const message = fitted(stored ?? answered.message);
  const waits = message.parts.some(isOpen);
  // A message that comes in the place of an approval goes on with the task too.
  const isUnfinished = waits || (ending.type === 'finish' && ending.finishReason === 'interrupted');
  const isSteered = overlap !== 'queue' && isUnfinished;
  const { resume, ...notes } = prompt.notes(record, { isRefused, isSteered, summary });
  const asks = message.parts.some((part) => isToolUIPart(part) && part.state === 'approval-requested');
  keep(chat, {
    ...message,
    ...notes,
    ...(resume && waits && { resume }),
    ...(asks && { keySeed: seedOf(record.rounds.length - 1) }),
  });
  state.ending = ending;
  const answer = { ...before, ...(current.resume && { resume: current.resume }) };
  state.failed = ending.type === 'error' ? { id: turn.id, answer } : undefined;
}

async function answerOf(current: OpenTurn): Promise<[Answer, TurnSteps]> {
  const { chat, call, turn, before, prompt, journal, live, stop } = current;
  const { config, node, report } = chat;
  const { flow } = call;
  const admitted = beforeTurn(current);
  await whenSettled(admitted);
  const recalled = await journal.callsUpTo(answerStep);
  const last = take(recalled, ({ name }) => name === answerStep);
  const record = new TurnRecord(before, recalled);
  const show = live.push.bind(live);
  const tell = (data: ChatWait | null): void => show({ type: waitType, data, transient: true });
  const steps = new TurnSteps({
    ...config,
    flow,
    record,
    tell,
    stop: stop.asked.signal,
    clock: node.clock,
    chat: { kind: call.kind, key: call.key },
    isExhausted: () => prompt.isExhausted(record),
    seedOf: current.seedOf,
  });
  const watch = watchOf(current, steps);
  const between = betweenStepsOf(current, steps);
  const json = last && resultIn(last);
  if (typeof json === 'string') {
    const { hooked = 0, ...stored }: Omit<Answer, 'message'> & { hooked?: number } = JSON.parse(json);
    stored.chunks.forEach(show);
    await watch.end();
    const message = await messageAfter(before, stored.chunks);
    await catchUp(between, hooked, message);
    return [{ ...stored, message }, steps];
  }
  if (record.wasStopped) stop.asked.abort(stopError());
  const answered = await answer({
    steps,
    prompt,
    before,
    show,
    report,
    id: turn.id,
    settings: () => admitted.then(() => settingsOf(current)).finally(() => nextSlice(setupCostMs)),
    prepareStep: (tools, given) => prepareStepOf(between, tools, given),
    endsToAsk: !current.isDelegated,
  });
  await watch.end();
  await catchUp(between, record.rounds.length - 1, answered.message);
  // The journal lacks what a model call has said before it was stopped.
  const hasHalfStep =
    stop.asked.signal.aborted && stepsIn(answered.message.parts) >= stepsIn(before.parts) + record.rounds.length;
  if (config.afterTurn !== undefined || hasHalfStep) {
    const { hooked } = between;
    const store = () => flow.step(answerStep, () => JSON.stringify({ ...answered, message: undefined, hooked }));
    await recordedOr(flow, last, store).catch(report);
  }
  return [answered, steps];
}

function betweenStepsOf(current: OpenTurn, steps: TurnSteps): StepHookParts {
  const { chat, stop, overlap } = current;
  return {
    ...current,
    hook: chat.config.beforeStep,
    hooked: 0,
    steps,
    report: chat.report,
    giveWay: async () => (overlap === 'queue' ? undefined : giveWay(chat, stop.asked, true)),
  };
}

/** Also makes the turn known to the methods of its pages, until this execution is over. */
function watchOf({ chat, call: { flow }, live, stop, overlap }: OpenTurn, { record, relays }: TurnSteps): TurnWatch {
  const watch = new TurnWatch({
    clock: chat.node.clock,
    over: flow.signal,
    report: chat.report,
    giveWay: overlap === 'interrupt' ? () => giveWay(chat, stop.asked, false) : undefined,
    subAgents: async () => withoutRuns(await chat.sightings()),
    show: (data) => live.push({ type: subAgentsType, data, transient: true }),
  });
  const answering = { run: flow.id, record, relays, look: () => watch.look() };
  if (flow.signal.aborted) return watch;
  chat.answering = answering;
  flow.signal.addEventListener('abort', () => {
    if (chat.answering === answering) chat.answering = undefined;
  });
  return watch;
}

async function beforeTurn({ chat: { config }, call, turn, journal, stop }: OpenTurn): Promise<void> {
  const { beforeTurn: hook } = config;
  if (hook === undefined) return;
  const verdict = await journal.inHook('before', stop.asked.signal, () =>
    stop.unlessOverdue(hook({ ...call, flow: stoppable(call.flow, stop.asked.signal) }, turn)),
  );
  if (verdict?.refused !== undefined) throw new Declined(verdict.refused);
}

async function settingsOf(current: OpenTurn): Promise<ChatSettings> {
  const { config, context, node, report } = current.chat;
  const { id, key, subject, state, lists, local, agents, flow } = current.call;
  function defer(close: () => unknown): void {
    const run = (): void => void Promise.resolve().then(close).catch(report);
    if (flow.signal.aborted) run();
    else flow.signal.addEventListener('abort', run, { once: true });
  }
  const given = { id, key, subject, state, lists, local, agents, alarms: context.alarms, defer };
  using late = new Deadline(node.clock, config.stallMs, () =>
    stalled('The settings have not returned', config.stallMs),
  );
  const loading = Promise.resolve(repeatable(() => config.settings(given, current.turn)));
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
    messages: () => prompt.messages(prompt.windowAfter(record, record.edits), message, tools),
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
