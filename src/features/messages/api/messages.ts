/** The types with which actions and workflows call agents, and send them messages. */
import type { Arrived } from '../../../base/arrived.ts';
import type { AgentId } from '../../../base/value.ts';
import type { SubscribeOptions } from '../../../work/streams/streams.ts';
import type { AgentDefinition } from '../../../work/workflows/agent-definition.ts';
import type { WaitOptions } from '../../../work/workflows/calls.ts';

export interface MessagesFlow {
  /**
   * Calls an action of an agent once, in any home, and resolves with its result. It needs no step or key. By default it
   * waits without a time limit, and the caller can sleep meanwhile.
   *
   * Rejects with `HANDLER_FAILED` if the action throws, is cancelled, or is deleted with its agent. The `cause` says which.
   *
   * @remarks
   * - The action is cancelled when nobody waits for it any more: after `timeoutMs`, an abort or a lost `flow.race`, and
   *   when the caller ends in any way or continues as new. It may have ended by then, and an action that is done stays done.
   * - A caller's undos wait up to a minute for those of its callees.
   * - An agent runs one action at a time, so an action cannot call its own agent. It can `send` to it.
   * - A mistake throws at once. Only a definition shows that an action does not exist: with the name of a kind, the call
   *   is stuck until a host has that action.
   * - If two definitions return each other's results, write the return type of those actions.
   *
   * @example
   * const text = await flow.call(writer, 'ada').summarize(document, { timeoutMs: 86_400_000 });
   */
  readonly call: Addressing<'flow.call'>;
  /**
   * Sends an agent a message that runs once, and resolves when this run's own home has stored it. It leaves now, and
   * stays sent if this run fails or is cancelled. In an action, the context's `send` commits with the state instead.
   *
   * @example
   * await flow.send(ledger, 'all').count(sale);
   */
  readonly send: Addressing<'flow.send'>;
}

export interface MessagesContext {
  /**
   * Sends an agent a message that runs once, in any home. It is stored with the state when the action returns, and not
   * if it throws. The messages of one agent to another run in order.
   *
   * @example
   * send(ledger, 'all').count(sale);
   */
  readonly send: Addressing<'send'>;
  /**
   * Has an action of this agent called with each item of a topic, once and in order. `topic` is a name in
   * `mesh.streams`, in any home, and need not exist yet. The subscription commits with the state, as `send` does.
   *
   * @remarks
   * An agent has one subscription to each topic. Subscribing again keeps its position, whatever `from` says, and
   * names the action for the items that are still in the topic. To begin anew, unsubscribe first.
   *
   * Each call has the subject that has appended its item. In a kind with `hosts`, it has none unless only those hosts
   * can append to the topic. No grant is checked, so check a topic that a client names.
   *
   * A subscription outlasts the deletion of its topic. It ends when the agent is deleted, or either home is forgotten.
   * Of a stream with one writer, the agent gets the items of every attempt, and no notice of a restart or the end.
   *
   * @example
   * subscribe('orders', 'onOrder');
   */
  readonly subscribe: (topic: string, action: string, options?: SubscribeOptions) => void;
  /** Ends the subscription to a topic, if there is one, when the action returns. Its queued calls are cancelled. */
  readonly unsubscribe: (topic: string) => void;
}

export interface MessageOptions {
  /** Holds the message back for this long. It takes its place among the sender's messages when it is due. */
  readonly delayMs?: number;
}

/**
 * With `expiresInMs` or `replace`, a message may be dropped wherever it waits, but never once it has begun. A dropped
 * message leaves no run and is not owed. It is counted in `ChannelStatus.dropped`.
 */
export interface SendOptions extends MessageOptions {
  /**
   * Drops the message unless it begins within this time of its sending. It must be longer than `delayMs`. Each home
   * counts by its own clock, also while it is switched off. The time on the wire does not count.
   */
  readonly expiresInMs?: number;
  /**
   * Drops the message that this agent or workflow run has sent before with the same `replace`, to the same action of the
   * same agent. Give a key, such as the name of a probe, to keep the latest message for each key.
   *
   * A delayed message replaces another delayed one at once, and any other when it is due.
   */
  readonly replace?: boolean | string;
}

/** A timeout or an abort also cancels the called action. `timeoutMs` counts from the end of the delay. */
export interface FlowCallOptions extends MessageOptions, WaitOptions {}

/** What an action takes and returns in each of the three ways to reach it. */
interface Ways<Result> {
  readonly 'flow.call': { readonly options: FlowCallOptions; readonly returns: Promise<Arrived<Result>> };
  readonly 'flow.send': { readonly options: SendOptions; readonly returns: Promise<void> };
  // biome-ignore lint/suspicious/noConfusingVoidType: it becomes a return type.
  readonly send: { readonly options: SendOptions; readonly returns: void };
}

export type Way = keyof Ways<unknown>;

type Arguments<Message, Options> = undefined extends Message
  ? [message?: Message, options?: Options]
  : [message: Message, options?: Options];

/** The actions of one agent. Its queries are left out, because their calls are not stored. */
export type Recipient<Api, How extends Way> = {
  readonly [Name in keyof Api as Api[Name] extends { readonly isDurable: true } ? Name : never]: Api[Name] extends (
    message: infer Message,
  ) => Promise<infer Result>
    ? (...given: Arguments<Message, Ways<Result>[How]['options']>) => Ways<Result>[How]['returns']
    : never;
};

/** An interface that describes a kind from another language lists only actions. */
type ActionsOf<Kind> =
  Kind extends AgentDefinition<infer Api>
    ? Api
    : {
        [Name in keyof Kind]: Kind[Name] extends (message: infer Message) => infer Result
          ? { (message: Message): Promise<Awaited<Result>>; readonly isDurable: true }
          : never;
      };

/** Names an agent as `agents.get` does, and returns its actions. */
export interface Addressing<How extends Way> {
  <Api>(
    definition: AgentDefinition<Api>,
    key: string | { readonly id: AgentId } | { readonly agent: AgentId },
  ): Recipient<Api, How>;
  /** The type argument is `typeof` a definition, or an interface with the actions. */
  <Kind = Record<string, (message: unknown) => unknown>>(kind: string, key: string): Recipient<ActionsOf<Kind>, How>;
}
