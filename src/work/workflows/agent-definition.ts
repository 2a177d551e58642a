/** What code outside of the agent layer knows of a definition, so that it can name an agent by one. */

/** A definition has its options under this key, which all copies of this library share. */
export const definitionMark: unique symbol = Symbol.for('quorate.agent');

/** A kind of agents as a value, made by `defineAgent`. It belongs to no mesh until `agents.host` gets it. */
export interface AgentDefinition<Api = unknown, View = unknown> {
  readonly name: string;
  /** `types` exists only for the compiler. */
  readonly [definitionMark]: { readonly types?: { readonly api: Api; readonly view: View } };
}

export const isAgentDefinition = (value: unknown): value is AgentDefinition =>
  typeof value === 'object' && value !== null && definitionMark in value;
