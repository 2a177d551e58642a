/** The agent of one chat. A turn is a durable call, which adds its question and its answer to a list. */
import type { UIMessage } from 'ai';
import * as v from 'valibot';
import { ignoring, whenSettled } from '../../../base/catching.ts';
import { checked } from '../../../base/checks/arguments.ts';
import { type ActionContext, type Flow, type LocalContext, QuorateError } from '../../../index.ts';
import { answer } from './answer.ts';
import { changesName, type Ending } from './following.ts';
import { answerName, LiveAnswer, retention } from './live.ts';
import { stopError, stoppable } from './stopping.ts';
import { type History, idFrom, type Opening, opened, openingOf, serverTurn, type Turn } from './turns.ts';
import type { ChatContext, ChatSettings } from './types.ts';

export interface ChatState {
  /** How the latest turn ended. */
  ending?: Ending;
  /** If it failed: the answer that it began with, from which a rerun begins again. */
  failed?: { readonly id: string; readonly answer: UIMessage } | undefined;
}

export type SettingsOf = (context: ChatContext) => ChatSettings | PromiseLike<ChatSettings>;

const notText = 'must be the text of a message';
export const textArgument = v.object({ text: v.pipe(v.string(notText), v.regex(/\S/, notText)) });

/**
 * If a grant names `turn` or `send`, a client's call is stored before it is refused, and must not be shown while it
 * waits. No client can give a run a key like this one.
 */
export const checkedKey = (text: string): string => `checked.${idFrom(text)}`;
const hasCheckedKey = (run: string): boolean => /:checked\.\w+$/.test(run);

function refuseClients({ subject }: Pick<Flow, 'subject'>): void {
  if (subject === undefined) return;
  const text = "Only servers may call this method of a chat. In a page, use the transport of 'quorate/react'.";
  throw new QuorateError('NOT_PERMITTED', text);
}

export type Conversation = ReturnType<typeof conversation>;

type TurnContext = Pick<ActionContext<ChatState>, 'flow' | 'state'>;

/** Returns the `local` of a chat's agent. */
export function conversation(context: LocalContext<ChatState>, settingsOf: SettingsOf, promptTurns: number) {
  const { id, key, lists, streams, alarms, keepAwake } = context;
  const history = lists.get<UIMessage>('messages');
  const changes = streams.get(changesName, retention);
  /** By run. A stop may come before its turn begins. */
  const stops = new Map<string, AbortController>();
  /** The run of the latest turn that has begun here. */
  let begun: string | undefined;

  function stopOf(run: string): AbortController {
    const stop = stops.get(run) ?? new AbortController();
    stops.set(run, stop);
    return stop;
  }

  /** A turn that fails returns too. If it threw, the history would lose its question, and the tools that it has run. */
  async function take({ flow, state }: TurnContext, turn: Turn): Promise<Ending> {
    const opening: Opening | string =
      state.failed?.id === turn.id
        ? { at: history.length - 1, messages: [], answer: JSON.parse(JSON.stringify(state.failed.answer)) }
        : await openingOf(history, turn);
    if (typeof opening === 'string') return { type: 'error', errorText: opening };
    begun = flow.id;
    history.truncate(opening.at);
    history.push(...opening.messages);
    const live = new LiveAnswer(streams.get(answerName(flow.id), retention), flow, opening.answer);
    keepAwake(live.written);
    keepAwake(changes.append(flow.id).catch(ignoring(() => flow.signal.aborted)));
    const { message, ending } = await answer({
      flow: stoppable(flow, stopOf(flow.id).signal),
      id: turn.id,
      settings: () => settingsOf({ id, key, subject: turn.subject, alarms }),
      earlier: await history.slice(Math.max(0, history.length - 1 - 2 * promptTurns)),
      before: opening.answer,
      show: (chunk) => live.push(chunk),
      report: (error) => keepAwake(Promise.reject(error)),
    });
    live.push(ending);
    history.push(message);
    state.ending = ending;
    state.failed = ending.type === 'error' ? { id: turn.id, answer: opening.answer } : undefined;
    await whenSettled(live.written);
    stops.delete(flow.id);
    return ending;
  }

  return {
    turn(call: TurnContext, turn: Turn): Promise<Ending> {
      refuseClients(call.flow);
      return take(call, turn);
    },
    async send(call: TurnContext, text: string): Promise<Ending> {
      const { flow } = call;
      refuseClients(flow);
      checked(textArgument, { text });
      // In a step, so that a rerun is the same turn.
      return take(call, serverTurn(await flow.step('id', () => idFrom(flow.id)), text));
    },
    /** The run of an alarm, or a rerun, counts once it has begun. */
    isTurn: (run: string): boolean => run === begun || hasCheckedKey(run),
    stop(runs: readonly string[]): void {
      for (const run of runs) stopOf(run).abort(stopError());
    },
    async messages({ last, open }: { last: number; open: readonly Turn[] }): Promise<readonly UIMessage[]> {
      let shown: History = history;
      for (const turn of open) {
        const opening = await openingOf(shown, turn);
        if (typeof opening !== 'string') shown = opened(shown, opening);
      }
      return shown.slice(-last);
    },
    async latest(): Promise<{ message: UIMessage; ending: Ending } | undefined> {
      const { ending } = context.state;
      const [message] = await history.slice(-1);
      return message && ending && { message, ending: { ...ending } };
    },
  };
}
