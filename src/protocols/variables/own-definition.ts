/** Publishes this node's definition of a variable, and compares it with those of other nodes. */

import type { QuorateError } from '../../base/errors.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import { SharedFold } from '../sharing/shared-fold.ts';
import { type Claim, type Definition, definitionConflict, winningClaim } from './definition.ts';
import { type DefinitionEntry, definitionKey, readDefinition, writeDefinition } from './entries.ts';
import type { VariablesTools } from './tools.ts';

export class OwnDefinition<T> {
  readonly #definition: Definition<T>;
  readonly #tools: VariablesTools;
  readonly #onChange: (hadConflict: boolean) => void;
  readonly #others: SharedFold<DefinitionEntry, ReadonlyMap<NodeId, DefinitionEntry>>;
  readonly #at: number;
  #conflict: QuorateError | undefined;

  /**
   * Throws `DEFINITION_CONFLICT` if a different definition prevails. `onChange` is called when the definitions of other
   * nodes change; `hadConflict` is true if `conflict` was set before.
   */
  constructor(definition: Definition<T>, tools: VariablesTools, onChange: (hadConflict: boolean) => void) {
    this.#definition = definition;
    this.#tools = tools;
    this.#onChange = onChange;
    this.#others = new SharedFold(tools, {
      key: definitionKey(definition.name),
      scope: definition.scope,
      parse: readDefinition,
      fold: (said) => said,
      onChange: () => this.#review(),
    });
    const conflict = this.#conflictOf(undefined);
    if (conflict !== undefined) {
      this.stop();
      throw conflict;
    }
    this.#at = tools.hlc.now();
  }

  get conflict(): QuorateError | undefined {
    return this.#conflict;
  }

  /** Publishes the definition. Throws what `SharedEntries.set` throws. */
  start(): void {
    const { version, facts } = this.#definition;
    this.#others.write(writeDefinition({ version, facts, at: this.#at }));
  }

  stop(): void {
    this.#others.stop();
  }

  /** Deletes the published definition. Call it after `stop`. */
  withdraw(): void {
    this.#others.withdraw();
  }

  /**
   * Returns the live nodes that have this definition or another version of it, including this node unless it is in
   * conflict.
   */
  definers(): readonly NodeId[] {
    const { version, digest } = this.#definition;
    const others = this.#claims().filter((claim) => claim.version !== version || claim.digest === digest);
    const nodes = others.map(({ node }) => node);
    return this.#conflict === undefined ? [this.#tools.entries.self, ...nodes] : nodes;
  }

  #review(): void {
    const hadConflict = this.#conflict !== undefined;
    this.#conflict = this.#conflictOf(this.#at);
    this.#onChange(hadConflict);
  }

  /** Returns the other nodes' definitions, except those with a timestamp too far ahead. */
  #claims(): (DefinitionEntry & Claim)[] {
    const claims = [...this.#others.value].map(([node, entry]) => ({ ...entry, node }));
    return claims.filter(({ at }) => this.#tools.hlc.observe(at));
  }

  /** Returns an error if a different definition prevails. `at` is the timestamp of this node's, if it has one yet. */
  #conflictOf(at: number | undefined): QuorateError | undefined {
    const { entries } = this.#tools;
    const { version, digest, facts } = this.#definition;
    const claims = this.#claims().filter((claim) => claim.version === version);
    if (at !== undefined) claims.push({ version, digest, facts, at, node: entries.self });
    const [first] = claims;
    if (first === undefined) return undefined;
    const winner = winningClaim(claims);
    if (winner.digest === digest) return undefined;
    return definitionConflict(this.#definition, { node: winner.node, name: entries.nameOf(winner.node) }, winner);
  }
}
