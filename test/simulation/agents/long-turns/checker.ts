/** What must hold when the work is done. Each rule returns what breaks it. Pure. */
import { isDeepStrictEqual } from 'node:util';
import { getToolName, isToolUIPart, type UIMessage } from 'ai';
import { shown } from '../../../integrations/ai-sdk/chat-world.ts';
import { managersQuestion } from './application.ts';
import { isFinished, type ModelCall, task } from './provider.ts';
import { chatKey, type World } from './world.ts';

const callsOf = ({ provider }: World): ModelCall[] => provider.calls.filter(({ of }) => of === chatKey);
const toolsIn = (messages: readonly UIMessage[]) => messages.flatMap(({ parts }) => parts.filter(isToolUIPart));
const times = <T>(all: readonly T[], wanted: T): number => all.filter((one) => one === wanted).length;
const unlessSame = (found: unknown, wanted: unknown) => (isDeepStrictEqual(found, wanted) ? [] : [{ found, wanted }]);
const resultOf = ({ metadata }: UIMessage) => (metadata as { toolCallId?: string } | undefined)?.toolCallId;

/** Returns the calls that began after a finished one with the same `of`, and are `again` that one. */
function repeatsIn(all: readonly ModelCall[], again: (call: ModelCall, finished: ModelCall) => boolean): string[] {
  return all.flatMap((call, at) => {
    const finished = all.slice(0, at).findLast((earlier) => earlier.of === call.of && isFinished(earlier));
    return finished && again(call, finished) ? `${call.serial} repeats ${finished.serial}` : [];
  });
}

/** Returns how a tab's answer differs from the history's. One that waits for approval has gone on without the tab. */
function differenceOf(tab: UIMessage, history: readonly UIMessage[]): unknown[] {
  const linesOf = ({ parts }: UIMessage) =>
    parts.map((part) => `${isToolUIPart(part) ? part.toolCallId : ''}${shown({ ...tab, parts: [part] })}`.slice(0, 40));
  const stored = history.find(({ id }) => id === tab.id);
  const [found, wanted] = [tab, stored].map((one) => (one ? linesOf(one).filter(Boolean) : []));
  const waits = (line = '') => /\[approval-re/.test(line);
  const then = found!.some(waits) ? found!.map((line, at) => (waits(line) ? line : wanted![at])) : wanted;
  return stored ? unlessSame(found, then) : [`${tab.id} is not in the history`];
}

const rules: Record<string, (world: World) => readonly unknown[]> = {
  'no turn fails': ({ endings }) => endings.filter(({ type }) => type !== 'finish'),
  'the work is done': (world) => (callsOf(world).at(-1)!.last.step + 1 >= world.plan.steps ? [] : ['it is not']),
  'no finished model call is repeated': ({ provider }) =>
    repeatsIn(provider.calls, (call, finished) => call.last.serial < finished.serial),
  'no finished summary is repeated': ({ provider }) => repeatsIn(provider.summaries, () => true),
  'the history has each finished answer once': (world) => {
    const marks = [
      ...world.history
        .map(shown)
        .join()
        .matchAll(/#(\d+)\//g),
    ].map(([, serial]) => Number(serial));
    const wrong = callsOf(world).filter((call) => isFinished(call) && times(marks, call.serial) !== 1);
    return wrong.map(({ serial }) => serial);
  },
  'the history has each acknowledged message once, in order': ({ history, acknowledged }) =>
    unlessSame(
      history.filter((message) => message.role === 'user' && !resultOf(message)).map(shown),
      acknowledged.map(({ text }) => text),
    ),
  // One call may have been prepared before the message was stored.
  'the model reads a message in its next call': (world) =>
    world.acknowledged.filter(({ text, at }) => {
      const next = callsOf(world).filter(({ begunAt }) => begunAt > at);
      const calls = [...callsOf(world).filter(({ begunAt }) => begunAt <= at), ...next.slice(0, 2)];
      return !text.startsWith('note') && !calls.some(({ heard }) => heard.includes(text));
    }),
  'the model reads an added message with the next one that steers': (world) =>
    world.acknowledged.filter(({ text }, at) => {
      const next = world.acknowledged.slice(at).find((later) => later.text.startsWith('hint'));
      const first = callsOf(world).findIndex(({ heard }) => next && heard.includes(next.text));
      return first >= 0 && !callsOf(world).some(({ heard }, index) => index <= first && heard.includes(text));
    }),
  'each prompt has the task or its summary': ({ provider, plan }) =>
    provider.calls.flatMap(({ serial, heard, last }) =>
      heard.includes(task) || last.step >= plan.steps ? [] : serial,
    ),
  'each tool call in a prompt has its result': ({ provider }) =>
    [...provider.calls, ...provider.summaries].flatMap(({ prompt }) => {
      const idsIn = (at: number, type: string) =>
        [prompt[at]?.content ?? []]
          .flat()
          .flatMap((part) => (Object(part).type === type ? Object(part).toolCallId : []));
      return [undefined, ...prompt].flatMap((_, at) =>
        unlessSame(idsIn(at, 'tool-result').sort(), idsIn(at - 1, 'tool-call').sort()),
      );
    }),
  'the state counts each tool result once': ({ history, counted }) => {
    const results = toolsIn(history).flatMap((part) => (part.state === 'output-available' ? part.toolCallId : []));
    // No hook runs after a step whose approval a message has passed over.
    const isPassedOver = (id: string) =>
      toolsIn(history).some((part) => part.approval?.reason && part.toolCallId.split('-')[0] === id.split('-')[0]);
    return [...new Set([...results, ...counted])].flatMap((id) =>
      times(counted, id) === (isPassedOver(id) ? 0 : 1) && times(results, id) === 1
        ? []
        : `${id} counts ${times(counted, id)} times`,
    );
  },
  "the user never reads the manager's question": (world) =>
    [...world.shown, JSON.stringify(world.history)].filter((json) => json.includes(managersQuestion)).slice(0, 1),
  // A call that was interrupted may have started its sub-agent.
  'each result from the background arrives once': ({ history }) =>
    toolsIn(history).filter((part) => {
      const arrived = times(history.map(resultOf), part.toolCallId);
      return getToolName(part) === 'scout' && (part.state === 'output-available' ? arrived !== 1 : arrived > 1);
    }),
  'no tab gets an error': ({ errors }) => errors,
  'each answer that a tab has streamed is that of the history': ({ history, streamed }) =>
    streamed.flatMap((message) => differenceOf(message, history)),
  'the tab that resumes ends with the history': ({ history, follower }) =>
    unlessSame(follower.messages.map(shown), history.map(shown)),
  // It is not told of the messages of others. The SDK puts an answer behind all questions that were sent before it began.
  'the tab that sends ends with its part of the history': ({ history, sender }) => {
    const own = history.filter(({ role, metadata }) => role === 'user' && metadata === undefined);
    const answerTo = (question: UIMessage) =>
      history.slice(history.indexOf(question)).find(({ role }) => role !== 'user');
    const wanted = [...own, ...own.map(answerTo)].map((message) => message?.id);
    const found = sender.messages.toSorted((one, other) => other.role.localeCompare(one.role)).map(({ id }) => id);
    return [...unlessSame(found, wanted), ...sender.messages.flatMap((message) => differenceOf(message, history))];
  },
  'nothing is left open': ({ history, subAgents, runs }) => [
    ...toolsIn(history).filter(({ state }) => !state.startsWith('output-')),
    ...subAgents,
    ...runs.flatMap(({ id, state, endedAt }) => (endedAt === undefined ? `${id} is ${state}` : [])),
  ],
};

/** By each rule that is broken: the first cases. */
export function brokenIn(world: World): Record<string, unknown[]> {
  const found = Object.entries(rules).map(([name, rule]) => [name, rule(world).slice(0, 3)] as const);
  return Object.fromEntries(found.filter(([, cases]) => cases.length > 0));
}
