/** The types with which actions and workflows call agents, and send them messages. */
import type { Arrived } from '../../base/arrived.ts';
import type { AgentId } from '../../base/value.ts';
import type { WaitOptions } from './calls.ts';

/** A definition has its options under this key, which all copies of this library share. */
export const definitionMark: unique symbol = Symbol.for('quorate.agent');

/** A kind of agents as a value, made by `defineAgent`. It belongs to no mesh until `agents.host` gets it. */
export interface AgentDefinition<Api = unknown, View = unknown> {
  readonly name: string;
  /** `types` exists only for the compiler. */
  readonly [definitionMark]: { readonly types?: { readonly api: Api; readonly view: View } };
}

export interface MessageOptions {
  /** Holds the message back for this long. It takes its place among the sender's messages when it is due. */
  readonly delayMs?: number;
}

/** A timeout or an abort also cancels the called action. `timeoutMs` counts from the end of the delay. */
export interface FlowCallOptions extends MessageOptions, WaitOptions {}

/** What an action takes and returns in each of the three ways to reach it. */
interface Ways<Result> {
  readonly 'flow.call': { readonly options: FlowCallOptions; readonly returns: Promise<Arrived<Result>> };
  readonly 'flow.send': { readonly options: MessageOptions; readonly returns: Promise<void> };
  // biome-ignore lint/suspicious/noConfusingVoidType: it becomes a return type.
  readonly send: { readonly options: MessageOptions; readonly returns: void };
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
