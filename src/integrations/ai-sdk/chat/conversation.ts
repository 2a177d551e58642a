/** One chat while its agent is awake: what its turns and the methods of its pages share. */
import * as v from 'valibot';
import { type Surroundings, surroundings } from '../../../base/forwarding.ts';
import type { AgentList, LocalContext, Stream, Streams, WorkflowStatus, Workflows } from '../../../index.ts';
import { Files } from './files.ts';
import { changesName, type Ending } from './following.ts';
import { retention } from './live.ts';
import { OpenTurns } from './open-turns.ts';
import {
  type History,
  idFrom,
  Opened,
  type Opening,
  openingOf,
  reopening,
  serverAction,
  type Turn,
} from './opening.ts';
import type { TurnRecord } from './record.ts';
import { Stop } from './stopping.ts';
import type { StoredMessage } from './stored-message.ts';
import { type Delegated, type Sighting, SubAgents } from './sub-agents.ts';
import type { Tail } from './tail.ts';
import type { ChatCode, ChatOptions } from './types.ts';

/** The fields that a chat keeps beside those of the application. */
export interface ChatState {
  /** How the latest turn ended. */
  ending?: Ending;
  /** If it failed: the answer that it began with, from which a rerun begins again. */
  failed?: { readonly id: string; readonly answer: StoredMessage } | undefined;
  /** The sub-agents that were running in the background when the latest turn ended. */
  $background?: readonly Delegated[];
}

/** The turn that is being answered here. */
export interface Answering {
  readonly run: string;
  readonly record: TurnRecord;
  /** As in `TurnSteps`. */
  readonly relays: readonly Delegated[];
  /** Has it look for messages and at its sub-agents now. */
  readonly look: () => Promise<void>;
}

export interface ChatConfig extends ChatCode<object, unknown>, ChatOptions {
  readonly promptTurns: number;
  readonly overlap: NonNullable<ChatOptions['overlap']>;
  readonly stallMs: number;
  readonly maxWaitMs: number;
}

const notText = 'must be the text of a message';
export const textArgument = v.object({ text: v.pipe(v.string(notText), v.regex(/\S/, notText)) });

/** Release 0.2.0 stored a client's own call of `turn` or `send`. No client can give a run a key like this one. */
export const checkedKey = (text: string): string => `checked.${idFrom(text)}`;
export const hasCheckedKey = (run: string): boolean => /:checked\.\w+$/.test(run);

/** Returns the sub-agents in the background that earlier turns have left, and those of the present one. */
export function relaysOf(state: ChatState, turn: Pick<Answering, 'record' | 'relays'> | undefined): Delegated[] {
  const all = [...(state.$background ?? []), ...(turn?.record.relays ?? []), ...(turn?.relays ?? [])];
  return [...new Map(all.map((relay) => [relay.run, relay])).values()];
}

export class Conversation {
  readonly context: LocalContext<ChatState>;
  readonly config: ChatConfig;
  readonly node: Surroundings<Workflows, Streams>;
  readonly history: AgentList<StoredMessage>;
  readonly changes: Stream;
  readonly files: Files;
  readonly openTurns: OpenTurns;
  /** By run. A stop may come before its turn begins. */
  readonly stops = new Map<string, Stop>();
  readonly tails = new Map<string, Tail>();
  /** The run of the latest turn that has begun here. */
  begun: string | undefined;
  answering: Answering | undefined;
  readonly #subAgents: SubAgents;

  constructor(context: LocalContext<ChatState>, config: ChatConfig) {
    this.context = context;
    this.config = config;
    this.node = Reflect.get(context.agents, surroundings);
    this.history = context.lists.get('messages');
    this.changes = context.streams.get(changesName, retention);
    this.files = new Files(context);
    this.openTurns = new OpenTurns(this.node.workflows, context.id);
    this.#subAgents = new SubAgents(this.node.workflows, this.report);
  }

  get #state(): ChatState {
    return this.context.state as unknown as ChatState;
  }

  /** Writes to the log of the node. */
  readonly report = (error: unknown): undefined => void this.context.keepAwake(Promise.reject(error));

  stopOf(run: string): Stop {
    return this.stops.getOrInsertComputed(run, () => new Stop());
  }

  /** Returns the history as it will be when the open turns have begun, and the first of their runs that answers. */
  async shown(): Promise<{ readonly history: History; readonly run: string | undefined }> {
    // The run of an alarm, or a rerun, is shown once it has begun.
    const isShown = ({ id, workflow }: WorkflowStatus): boolean =>
      id === this.begun || hasCheckedKey(id) || workflow.endsWith(serverAction);
    // The runs are read first, so that a turn which ends meanwhile is in the history.
    const open = await this.openTurns.list(isShown);
    const history = new Opened(this.history);
    let run: string | undefined;
    for (const { status, turn } of open) {
      const opening = turn && (await this.openingOf(history, turn));
      if (typeof opening === 'string') continue;
      if (opening !== undefined) history.begin(opening);
      if (opening === undefined || opening.answer !== undefined) run ??= status.id;
    }
    return { history, run };
  }

  /** The rerun of the turn that has failed last begins again. */
  openingOf(history: History, turn: Turn, { failed }: ChatState = this.#state): Promise<Opening | string> {
    if (failed === undefined || failed.id !== turn.id) return openingOf(history, turn);
    return reopening(history, JSON.parse(JSON.stringify(failed.answer)));
  }

  /** The sub-agents in the background that may still run. */
  get relays(): Delegated[] {
    return relaysOf(this.#state, this.answering);
  }

  async sightings(onUnread?: (error: unknown) => void): Promise<Sighting[]> {
    const { run = '', record } = this.answering ?? {};
    const all = [...this.relays, ...(record?.delegatedBy(run) ?? [])];
    return all.length === 0 ? [] : this.#subAgents.look(all, onUnread);
  }
}
