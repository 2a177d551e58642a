/** `defineChat`: adds the methods of a chat to the definition of an agent. */

import type { ToolSet } from 'ai';
import * as v from 'valibot';
import { checked, checkOptions, functionOf, type Problems } from '../../../base/checks/arguments.ts';
import { backgroundCode } from '../../../base/forwarding.ts';
import { fieldOf } from '../../../base/thrown-fields.ts';
import {
  type ActionContext,
  type AgentApi,
  type AgentDefinition,
  type DefineAgentOptions,
  defineAgent,
  type LocalContext,
  type QueryContext,
} from '../../../index.ts';
import { relay } from './background.ts';
import { chatOptions, configMark } from './config.ts';
import { type ChatConfig, type ChatState, Conversation, textArgument } from './conversation.ts';
import { tailReply } from './live.ts';
import { idFrom, serverAction, serverTurn, type Turn } from './opening.ts';
import { pageMethods } from './page-methods.ts';
import { takeCheckedTurn, takeTurn } from './take-turn.ts';
import type { ChatApi, ChatCode, ChatOptions } from './types.ts';

/** The argument of `defineChat`. `idleMs` is 60,000 by default. */
export interface DefineChatOptions<
  State,
  Local,
  Actions,
  Queries,
  View,
  Action extends string,
  Query extends string,
  Tools extends ToolSet,
> extends Omit<DefineAgentOptions<State, Local, Actions, Queries, View, Action, Query>, 'order'>,
    ChatCode<NoInfer<State>, NoInfer<Local>, Tools>,
    ChatOptions {}

const hook = v.optional(functionOf());
const ofChat = { ...chatOptions, settings: functionOf(), beforeTurn: hook, beforeStep: hook, afterTurn: hook };
/** `defineAgent` checks the rest. */
const schema = v.strictObject({ ...ofChat, local: hook });

/** By the `lists` of an agent that is awake, which all its contexts share. Its `local` is the application's. */
const conversations = new WeakMap<object, Conversation>();
const chatIn = ({ lists }: { readonly lists: object }): Conversation => conversations.get(lists) as Conversation;

const actions = {
  turn: (call: ActionContext<ChatState>, turn: Turn) => takeCheckedTurn(chatIn(call), call, turn),
  [serverAction]: (call: ActionContext<ChatState>, turn: Turn) => takeTurn(chatIn(call), call, turn),
  async send(call: ActionContext<ChatState>, text: string) {
    checked(textArgument, { text });
    // In a step, so that a rerun is the same turn.
    const id = await call.flow.step('id', () => idFrom(call.flow.id));
    return takeCheckedTurn(chatIn(call), call, serverTurn(id, text));
  },
};
const queries = Object.fromEntries(
  Object.entries(pageMethods).map(([name, method]) => [
    name,
    (call: QueryContext<ChatState>, asked: never) => {
      const chat = chatIn(call);
      const tail = fieldOf(asked, 'tail') as string | undefined;
      // A tail is a form of `view`, so that the grants which name that method cover it.
      return name === 'view' && tail !== undefined
        ? tailReply(chat.tails.get(tail))
        : method(chat, asked, call.subject);
    },
  ]),
);

/**
 * Defines a chat for each key, for the AI SDK's `useChat`. It takes the options of `defineAgent`, and returns such a
 * definition. The mesh keeps the history, and another process finishes the answer of one that dies.
 *
 * @remarks
 * **Turns** are actions, so they run one at a time, in order with yours. The page's history is ignored, and only its
 * last message counts: a user's text, metadata and files, a decision on a waiting call, or the output of a tool without
 * `execute`. The chat uses the list `messages`, and the fields `ending`, `failed` and `$background` of the state.
 *
 * **An approval ends the turn**, so the agent can sleep until any tab answers. The first decision counts. A new
 * message, even from an alarm, denies the calls that still wait, unless it comes from `add`.
 *
 * **Tokens** go straight to their readers, and are stored four times a second. Tool calls, approvals and the end are
 * shown only once they are stored. A client reads the tokens with one streamed call of `view`. If its grant or a limiter
 * refuses that, it gets them as they are stored.
 *
 * **After a crash**, only the model call or tool that was running starts again, and the new text replaces the old in the
 * page. Finished calls stand, whatever has become of the settings and tools. The SDK's callbacks run again for them. If
 * the settings fail, the answer keeps its recorded text and calls, without any transform. A deploy may add or remove the
 * steps and messages of hooks. Concurrent steps, and waits such as `flow.approve`, need `flow.patched` as in any action.
 *
 * **A failed turn** keeps its question and its finished steps. The page gets a reason, also after a reload, and the log
 * gets the error. Its run is `done`, with the result `{ type: 'error', errorText }`. Until the next turn, `rerun`
 * continues from the first step that failed, and runs the hooks again. A cancelled run keeps nothing.
 *
 * **A refused prompt** (status 400, 413, 415 or 422) is tried again without the unanswered questions, and without earlier
 * files. Then each attempt leaves out the older half of the tools' outputs, while those make up most of the prompt, or
 * else of the earlier turns, and last of the turn's own steps. The question and the last step stay. Later turns leave out
 * the same. If nothing helps, they leave out only this turn, or the outputs of its last tools. So they do with a file or a
 * long text whose first model call fails otherwise, but for status 401 and those above 500. `regenerate` sends it again.
 *
 * **A reload, a message and Stop** are tried again if their host is lost. `retryQueries` applies only to your own queries.
 *
 * **A tool** has no time limit but Stop, unless `toolSteps` gives it one.
 *
 * **Files** are stored once for each chat, and stay until it is deleted.
 *
 * **Clients** with a grant for the agent may do what `respond` allows, and call the methods in `clients`. Grant
 * `methods: ['view']` for reading only. The chat's own actions are only for servers.
 *
 * @example
 * const chat = defineChat({
 *   name: 'chat',
 *   state: { tokens: 0 },
 *   settings: ({ key }) => ({ model, tools, instructions: `You help ${key}.` }),
 *   afterTurn({ state }, { usage }) {
 *     state.tokens += usage.totalTokens;
 *   },
 * });
 * mesh.agents.host(chat);
 */
export function defineChat<
  State extends object,
  Local,
  Actions,
  Queries,
  View = undefined,
  Action extends string = never,
  Query extends string = never,
  Tools extends ToolSet = ToolSet,
>(
  options: DefineChatOptions<State, Local, Actions, Queries, View, Action, Query, Tools>,
): AgentDefinition<AgentApi<Actions, Queries> & ChatApi, View> {
  const own = Object.fromEntries(Object.keys(schema.entries).map((name) => [name, fieldOf(options, name)]));
  const config = checkOptions('definition of a chat', schema, own, () =>
    takenNamesIn(options),
  ) as unknown as ChatConfig;
  const ofAgent = { ...options };
  for (const name of Object.keys(ofChat)) Reflect.deleteProperty(ofAgent, name);
  const definition = defineAgent({
    ...ofAgent,
    idleMs: options.idleMs ?? 60_000,
    // Between two turns, a conversation has nothing that is not stored.
    rebalance: options.rebalance ?? options.local === undefined,
    local(context: LocalContext<ChatState>) {
      conversations.set(context.lists, new Conversation(context, config));
      return options.local?.(context as LocalContext<State>);
    },
    actions: { ...options.actions, ...actions },
    queries: { ...options.queries, ...queries },
    clients: [...(options.clients ?? []), ...Object.keys(queries)],
    serverOnly: [...(options.serverOnly ?? []), ...Object.keys(actions)],
    // All who share a chat follow its turns, which are shown and stopped in the order of their arrival.
    sharedCalls: [...(options.sharedCalls ?? []), ...Object.keys(actions)],
    order: 'arrival',
    [backgroundCode]: relay,
    retryQueries: withOwnQueries(options.retryQueries),
  } as never);
  return Object.freeze({ ...definition, [configMark]: config }) as never;
}

/** The queries of every chat can be repeated. `defineAgent` checks the option. */
function withOwnQueries(given: unknown): unknown {
  if (given === false) return Object.keys(queries);
  return Array.isArray(given) ? [...given, ...Object.keys(queries)] : given;
}

function takenNamesIn(options: object): Problems {
  const methods = Object.keys({ ...actions, ...queries });
  const taken = Object.entries({ state: ['ending', 'failed'], actions: methods, queries: methods }).flatMap(
    ([group, names]) =>
      names.filter((name) => name in Object(fieldOf(options, group))).map((name) => `${group}.${name}`),
  );
  return Object.fromEntries(taken.map((path) => [path, 'is a name that every chat uses. Choose another']));
}
