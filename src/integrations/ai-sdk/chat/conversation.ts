/** One chat while its agent is awake: what its turns and the methods of its pages share. */
import type { UIMessage } from 'ai';
import * as v from 'valibot';
import { getOrInsert } from '../../../base/collections/maps.ts';
import { type Surroundings, surroundings } from '../../../base/forwarding.ts';
import type { AgentList, LocalContext, Stream, Streams, Workflows } from '../../../index.ts';
import { Files } from './files.ts';
import { changesName, type Ending } from './following.ts';
import { retention } from './live.ts';
import { type StoredMessage, withoutNote } from './prompt.ts';
import { Stop } from './stopping.ts';
import type { Tail } from './tail.ts';
import { type History, idFrom, opened, openingOf, type Turn } from './turns.ts';
import type { ChatCode, ChatOptions } from './types.ts';

/** The fields that a chat keeps beside those of the application. */
export interface ChatState {
  /** How the latest turn ended. */
  ending?: Ending;
  /** If it failed: the answer that it began with, from which a rerun begins again. */
  failed?: { readonly id: string; readonly answer: UIMessage } | undefined;
}

export interface ChatConfig extends ChatCode<object, unknown>, ChatOptions {
  readonly promptTurns: number;
  readonly stallMs: number;
  readonly maxWaitMs: number;
  /** A revocation does not cancel the queued turns of a `chatAgent`. Each keeps its question, and stops. */
  readonly keepsRevoked: boolean;
}

const notText = 'must be the text of a message';
export const textArgument = v.object({ text: v.pipe(v.string(notText), v.regex(/\S/, notText)) });

/** Release 0.2.0 stored a client's own call of `turn` or `send`. No client can give a run a key like this one. */
export const checkedKey = (text: string): string => `checked.${idFrom(text)}`;
export const hasCheckedKey = (run: string): boolean => /:checked\.\w+$/.test(run);

export class Conversation {
  readonly context: LocalContext<ChatState>;
  readonly config: ChatConfig;
  readonly node: Surroundings<Workflows, Streams>;
  readonly history: AgentList<StoredMessage>;
  readonly changes: Stream;
  readonly files: Files;
  /** By run. A stop may come before its turn begins. */
  readonly stops = new Map<string, Stop>();
  readonly tails = new Map<string, Tail>();
  /** The run of the latest turn that has begun here. */
  begun: string | undefined;

  constructor(context: LocalContext<ChatState>, config: ChatConfig) {
    this.context = context;
    this.config = config;
    this.node = Reflect.get(context.agents, surroundings);
    this.history = context.lists.get('messages');
    this.changes = context.streams.get(changesName, retention);
    this.files = new Files(context);
  }

  /** Writes to the log of the node. */
  readonly report = (error: unknown): undefined => void this.context.keepAwake(Promise.reject(error));

  stopOf(run: string): Stop {
    return getOrInsert(this.stops, run, () => new Stop());
  }

  /** The run of an alarm, or a rerun, is shown once it has begun. */
  isShown(run: string): boolean {
    return run === this.begun || hasCheckedKey(run);
  }

  /** Returns the end of the history as it will be when these turns have begun. */
  async messages(last: number, open: readonly Turn[]): Promise<UIMessage[]> {
    let shown: History = this.history;
    for (const turn of open) {
      const opening = await openingOf(shown, turn);
      if (typeof opening !== 'string') shown = opened(shown, opening);
    }
    return (await shown.slice(-last)).map(withoutNote);
  }
}
