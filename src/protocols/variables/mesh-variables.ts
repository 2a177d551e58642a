/** The variables of one node, built on shared entries. The same code serves one process and a cluster. */

import type { StandardSchemaV1 } from '@standard-schema/spec';
import { hasMeasures } from '../../base/access/measured.ts';
import { attempt } from '../../base/catching.ts';
import { invalid } from '../../base/checks/arguments.ts';
import { forSubject } from '../../base/forwarding.ts';
import type { Fill } from '../../base/reporting/caps.ts';
import type { Finding } from '../../base/reporting/finding.ts';
import type { Value } from '../../base/value.ts';
import { Instances } from '../sharing/instances.ts';
import type { SharedEntries } from '../sharing/shared-entries.ts';
import { Adoption } from './adoption.ts';
import { Announcements } from './announced.ts';
import type { BrakeOptions } from './brake-types.ts';
import { type Definition, defineVariable, definitionConflict } from './definition.ts';
import { booleans, choices } from './kinds/choice.ts';
import { composites } from './kinds/composite.ts';
import { joints } from './kinds/joint.ts';
import type { KindDefinition } from './kinds/kind.ts';
import { numbers } from './kinds/number.ts';
import { refuseReplayed } from './learning/caller.ts';
import { firstOf } from './learning/diagnosis.ts';
import { addRating, checkRating } from './learning/rating.ts';
import type { Rating, RatingOptions, RatingResult } from './learning-types.ts';
import type { MeasuredRating } from './measure-types.ts';
import { SharedVariable } from './shared-variable.ts';
import { DefinitionKeeper } from './stored/definition-keeper.ts';
import { forgetVariable } from './stored/forget.ts';
import type { StoredDefinitions } from './stored/stored-definitions.ts';
import type { VariablesTools } from './tools.ts';
import type {
  ChoiceOptions,
  CompositeOptions,
  ExtensibleOptions,
  JointOptions,
  JointSettings,
  JointValue,
  NumberOptions,
  VariableOptions,
} from './variable-options.ts';
import type { AnnouncedVariable, ObservedVariable, Variable, VariableStatus, Variables } from './variables.ts';

type Origin = 'adoption' | { readonly subject: string | undefined };

export class MeshVariables implements Variables {
  readonly #tools: VariablesTools;
  readonly #variables = new Instances<SharedVariable<unknown>>('variable');
  readonly #announcements: Announcements;
  readonly #adoption: Adoption;
  readonly #keeper: DefinitionKeeper | undefined;
  /** On whose behalf a variable is being defined, unless it is this node's program. */
  #origin: Origin | undefined;
  /** The observed variables, which use read-only entries. */
  #observed: MeshVariables | undefined;

  constructor(tools: VariablesTools) {
    const { definitions } = tools;
    this.#tools = tools;
    this.#announcements = new Announcements(tools, definitions);
    this.#keeper = definitions && new DefinitionKeeper(definitions, this.#announcements, tools);
    this.#adoption = new Adoption(this.#announcements, this, () => {
      // Only nodes that define a variable notify agents, and store its definition and contributions.
      const passive = {
        entries: readOnly(tools.entries),
        audience: undefined,
        definitions: undefined,
        keeping: undefined,
      };
      this.#observed ??= new MeshVariables({ ...tools, ...passive, onConflict: () => undefined });
      return this.#observed;
    });
  }

  float(name: string, options: NumberOptions): Variable<number> {
    return this.#define(name, numbers('float'), options);
  }

  integer(name: string, options: NumberOptions): Variable<number> {
    return this.#define(name, numbers('integer'), options);
  }

  boolean(name: string, options: Partial<VariableOptions<boolean>> = {}): Variable<boolean> {
    return this.#define(name, booleans, options);
  }

  choice<const T extends string>(name: string, options: ChoiceOptions<T> | ExtensibleOptions): Variable<T> {
    return this.#define(name, choices<T>(), options as ChoiceOptions<T>);
  }

  composite<S extends StandardSchemaV1>(
    name: string,
    options: CompositeOptions<S>,
  ): Variable<StandardSchemaV1.InferOutput<S>> {
    return this.#define(name, composites<S>(), options);
  }

  joint<const S extends JointSettings>(name: string, options: JointOptions<S>): Variable<JointValue<S>> {
    const variable = this.#define(name, joints, { ...options, learn: options?.learn ?? true });
    return variable as unknown as Variable<JointValue<S>>;
  }

  async rate(id: string, rating: Rating | MeasuredRating, options?: RatingOptions): Promise<RatingResult> {
    const { hlc, learning } = this.#tools;
    const ticket = checkRating(id, rating, hlc);
    const observe = (): ObservedVariable => this.observe(ticket.variable);
    // Only the definition knows the names of the measures.
    using variable = hasMeasures(rating) ? observe() : attempt(observe, 'NOT_FOUND');
    if (variable !== undefined) return await variable.rate(id, rating, options);
    if (learning === undefined) throw invalid('The trial cannot be rated', { id: 'needs a node with coordination' });
    refuseReplayed(ticket.variable, learning.caller());
    await learning.seals.check(id, options);
    const log = learning.logs.of(ticket.variable);
    await log.loaded;
    return addRating(log, ticket, rating, hlc);
  }

  get(name: string): Variable<Value> | undefined {
    // Every accepted value is a serializable `Value`, whatever its kind.
    return this.#variables.get(name) as Variable<Value> | undefined;
  }

  status(): readonly VariableStatus[] {
    return this.#variables.all().map((variable) => variable.status());
  }

  announced(): readonly AnnouncedVariable[] {
    return this.#adoption.announced();
  }

  observe(name: string): ObservedVariable {
    this.#variables.refuseStopped(name);
    return this.#adoption.observe(name);
  }

  adopt(name: string): Variable<Value> {
    this.#variables.refuseStopped(name);
    return this.#definingFor('adoption', () => this.#adoption.adopt(name));
  }

  async forget(name: string, options?: BrakeOptions): Promise<boolean> {
    this.#variables.refuseStopped(name);
    return forgetVariable(name, options, this.#announcements, this.#tools);
  }

  [forSubject]<T>(subject: string | undefined, define: () => T): T {
    return this.#definingFor({ subject }, define);
  }

  /** Resolves with the definition that `observe` goes by, and all choices that it remembers. Throws as that does. */
  async definitionOf(name: string): Promise<Definition<unknown>> {
    using _observed = this.observe(name);
    const owner = this.#variables.get(name) === undefined ? (this.#observed as MeshVariables) : this;
    return await (owner.#variables.get(name) as SharedVariable<unknown>).ratedDefinition();
  }

  get stored(): StoredDefinitions | undefined {
    return this.#tools.definitions;
  }

  /** Says where the brakes of this node's variables do not hold. */
  brakeWarnings(): string[] {
    return this.#variables
      .all()
      .flatMap(({ name, brakeWarnings }) => brakeWarnings.map((text) => `'${name}': ${text}`));
  }

  learningFindings(): Finding[] {
    const all = this.#variables.all().flatMap(({ learningFindings }) => learningFindings);
    return [...Map.groupBy(all, ({ check }) => check).values()].flatMap(firstOf);
  }

  get fills(): Fill[] {
    const { definitions } = this.#tools;
    return definitions ? [this.#variables.fill, definitions.fill] : [this.#variables.fill];
  }

  /** Ends all watches and timers. Handles keep their last values. Entries stay in this node's feed. Idempotent. */
  stop(): void {
    this.#observed?.stop();
    for (const variable of this.#variables.stop()) variable.stop();
  }

  /** Stores no further definitions. Resolves when a write that is under way has ended. */
  async stopStoring(): Promise<void> {
    await this.#keeper?.stop();
  }

  #definingFor<T>(origin: Origin, define: () => T): T {
    this.#origin = origin;
    try {
      return define();
    } finally {
      this.#origin = undefined;
    }
  }

  #define<T, Options extends object>(name: string, kind: KindDefinition<T, Options>, options: Options): Variable<T> {
    const { onError } = this.#tools;
    this.#variables.refuseStopped(name);
    const definition = defineVariable(name, kind, options, (error) => onError(error, `rule of variable "${name}"`));
    this.#adoption.onDefined(name);
    const { version, facts, digest } = this.#variables.get(name)?.definition ?? definition;
    if (version !== definition.version || digest !== definition.digest) {
      throw definitionConflict(definition, undefined, { version, facts });
    }
    const variable = this.#variables.obtain(name, digest, () => {
      const made = new SharedVariable(definition, this.#tools, () => {
        this.#variables.forget(name);
        this.#keeper?.release(name);
      });
      return made as unknown as SharedVariable<unknown>;
    });
    // An adoption may outlast the deploy that replaces its definition, and must not bring that back.
    if (this.#origin !== 'adoption') this.#keeper?.keep(variable.definition, this.#origin?.subject);
    return variable as unknown as Variable<T>;
  }
}

function readOnly(entries: SharedEntries): SharedEntries {
  return new Proxy(entries, {
    get(target, name) {
      if (name === 'set' || name === 'delete') return () => undefined;
      const member: unknown = Reflect.get(target, name, target);
      return typeof member === 'function' ? member.bind(target) : member;
    },
  });
}
