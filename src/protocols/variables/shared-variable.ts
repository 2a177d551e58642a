import * as v from 'valibot';
import { checkCall, invalid, type OptionNames, refuseUnknown } from '../../base/checks/arguments.ts';
import { QuorateError } from '../../base/errors.ts';
import type { Finding } from '../../base/reporting/finding.ts';
import { stampToMs } from '../../base/runtime/hlc.ts';
import type { Value } from '../../base/value.ts';
import { AffectedNotifier } from './affected/affected-notifier.ts';
import type { ValueChange } from './affected/notice-queue.ts';
import type { BrakedValue, BrakeOptions, BrakeStatus, Upcoming } from './brake-types.ts';
import type { ChoiceStatus, NewChoice } from './choice-types.ts';
import { type AgreedValue, explainLearnt, type Memory } from './decision.ts';
import { type Definition, textOf } from './definition.ts';
import { isPerformance } from './entries.ts';
import { SharedBrakes } from './learning/brakes/shared-brakes.ts';
import { refuseReplayed } from './learning/caller.ts';
import { SharedChoices } from './learning/choices/shared-choices.ts';
import { Learner } from './learning/learner.ts';
import { Guardrails } from './learning/measures/guardrails.ts';
import { validatorsWaitMs } from './learning/replication/stored-entries.ts';
import { contextText } from './learning/ticket.ts';
import type {
  InContext,
  Rating,
  RatingOptions,
  RatingResult,
  Trial,
  TrialOptions,
  TrialRequest,
} from './learning-types.ts';
import type { MeasuredRating } from './measure-types.ts';
import type { MirroredValue } from './mirror.ts';
import { OwnDefinition } from './own-definition.ts';
import { SharedAgreement } from './shared-agreement.ts';
import { ShownValue } from './shown-value.ts';
import type { VariablesTools } from './tools.ts';
import type {
  CoordinateOptions,
  SetOptions,
  Variable,
  VariableExplanation,
  VariableStatus,
  VariableWrite,
} from './variables.ts';
import type { VariableVerdict, VerdictRequest } from './verdict-types.ts';

/** The default timeout for the agreement and the agents' acknowledgements together. The same as in coordination. */
const defaultTimeoutMs = 10_000;
const setNames: OptionNames<SetOptions> = { signal: true, timeoutMs: true, weight: true, ifVersion: true };
const coordinateNames: OptionNames<CoordinateOptions<unknown>> = {
  signal: true,
  timeoutMs: true,
  value: true,
  ifVersion: true,
};
const needsLearning = 'needs a variable that is defined with learn: true';
const contextArguments = v.object({ context: v.optional(contextText) });
/** The minimum interval between reports of a conflict that comes and goes. */
const conflictPauseMs = 10_000;

export class SharedVariable<T> extends ShownValue<T> implements Variable<T> {
  readonly name: string;
  readonly kind: Variable<T>['kind'];
  readonly #tools: VariablesTools;
  readonly #onDispose: () => void;
  readonly #ownDefinition: OwnDefinition<T>;
  readonly #agreement: SharedAgreement<T> | undefined;
  readonly #ofHub: MirroredValue<T> | undefined;
  readonly #audience: AffectedNotifier | undefined;
  readonly #brakes: SharedBrakes<T> | undefined;
  readonly #guardrails: Guardrails<T> | undefined;
  readonly #learner: Learner<T> | undefined;
  #conflictToldAt = Number.NEGATIVE_INFINITY;

  /** Throws `DEFINITION_CONFLICT`, or what `SharedEntries.set` and `AffectedNotifier` throw, and leaves nothing running. */
  constructor(definition: Definition<T>, tools: VariablesTools, onDispose: () => void) {
    super(definition, tools);
    this.name = definition.name;
    this.kind = definition.kind.name;
    this.#tools = tools;
    this.#onDispose = onDispose;
    try {
      this.#ownDefinition = new OwnDefinition(definition, tools, (hadConflict) => this.#onDefinitions(hadConflict));
      this.#audience = this.#openAudience();
      if (definition.scope === 'cluster') this.#ofHub = tools.mirror?.open(definition, () => this.#onMirrored());
      this.#agreement = this.#openAgreement();
      this.#brakes = this.#openBrakes();
      this.#guardrails = this.#openGuardrails();
      this.#learner = this.#openLearner();
      this.#ownDefinition.start();
    } catch (error) {
      this.stop();
      throw error;
    }
    if (this.#ofHub === undefined) this.decide();
    else this.#onMirrored();
    this.#brakes?.start();
    this.#agreement?.start();
    this.keeper?.proceed();
  }

  get value(): T {
    this.#refuseUnrecorded();
    this.#learner?.catchUp();
    return this.current;
  }

  get agreed(): { readonly value: T; readonly version: number } | undefined {
    const { agreement } = this;
    return agreement && { value: agreement.value, version: agreement.version };
  }

  get conflict(): Error | undefined {
    return this.#ownDefinition.conflict ?? this.#ofHub?.conflict;
  }

  get mirror(): Variable<T>['mirror'] {
    return this.#ofHub?.reading.age;
  }

  protected get mirrored(): MirroredValue<T>['verdicts'] | undefined {
    return this.#ofHub?.verdicts;
  }

  protected get agreement(): AgreedValue<T> | undefined {
    return (this.#ofHub ?? this.#agreement)?.agreed;
  }

  protected get learnt(): Memory<T>['learnt'] {
    return this.#learner?.value;
  }

  protected get isContested(): boolean {
    return this.conflict !== undefined;
  }

  /** Says where the brakes do not hold. */
  get brakeWarnings(): readonly string[] {
    return this.#brakes?.status().warnings ?? [];
  }

  get learningFindings(): Finding[] {
    return [this.#learner?.finding, this.#guardrails?.finding].filter((finding) => finding !== undefined);
  }

  protected braked(value: T): T {
    return this.#learner?.braked(value) ?? value;
  }

  protected onShown(): void {
    this.#audience?.notify(this.#news());
  }

  protected onValidators(): void {
    this.#agreement?.follow();
  }

  async get(options?: InContext): Promise<T> {
    this.refuseEnded();
    this.#refuseUnrecorded();
    const context = this.#contextOf('get', options);
    await this.#load();
    const best = await this.#learner?.best(context);
    return context === '' ? this.current : (best as T);
  }

  override explain(options?: InContext): VariableExplanation<T> {
    const plain = this.#explain(this.#contextOf('explain', options));
    const explanation = this.#guardrails?.addTo(plain) ?? plain;
    const status = this.#brakes?.status();
    if (!(status?.brakes.length || status?.floors)) return this.#choices ? { ...explanation, ...status } : explanation;
    return { ...explanation, ...status, summary: `${explanation.summary}; ${this.#brakes?.inWords()}` };
  }

  #explain(context: string): VariableExplanation<T> {
    const known = this.#learner?.explain(context);
    if (known !== undefined) {
      const value = context === '' ? this.current : known.value;
      return { ...known, ...explainLearnt(value, known.learnt), ignored: this.ignored };
    }
    if (!this.#isBraked(this.decision.value)) return super.explain();
    const summary = `${textOf(this.current as Value)}: in place of ${textOf(this.decision.value as Value)}`;
    return { ...super.explain(), value: this.current, summary };
  }

  async verdict(request?: VerdictRequest): Promise<VariableVerdict<T>> {
    return this.#learnerFor('verdict').verdict(request);
  }

  async suggest(): Promise<T> {
    return this.#learner === undefined ? this.get() : this.#learnerFor('suggest').suggest();
  }

  async trial(request?: TrialRequest): Promise<Trial<T>> {
    return this.#learnerFor('trial').trial(request);
  }

  async rate(id: string, rating: Rating | MeasuredRating, options?: RatingOptions): Promise<RatingResult> {
    return this.#learnerFor('rate').rate(id, rating, options);
  }

  async set(value: T, options: SetOptions = {}): Promise<VariableWrite<T>> {
    this.#refuseUnusable();
    this.#refuseMirrored();
    refuseUnknown('set', options, setNames);
    options.signal?.throwIfAborted();
    const { kind, sync, maxWeight } = this.definition;
    if (this.#learner !== undefined)
      throw this.#wrong('value', 'is learnt. Add a trial with report(score, { value }), or start anew with coordinate');
    const taken = kind.accept(value);
    if (sync === 'strong') {
      if (options.weight !== undefined) throw this.#wrong('weight', 'has no meaning for a strong variable');
      return this.#agree(taken, options);
    }
    if (options.ifVersion !== undefined) {
      throw this.#wrong('ifVersion', "needs sync: 'strong'; to agree on a value once, use coordinate");
    }
    const { weight = this.#usualWeight() } = options;
    if (!(Number.isFinite(weight) && weight >= 0 && weight <= maxWeight)) {
      throw this.#wrong('weight', `must be a number from 0 to ${maxWeight}`);
    }
    const at = this.#tools.hlc.now();
    this.contribute({ node: this.#tools.entries.self, value: taken, weight, performance: undefined, at });
    const { version } = this;
    if (this.keeper !== undefined) await this.#tools.keeping?.settled();
    return { value: taken, version, acknowledged: [], unacknowledged: [] };
  }

  report(performance: number | MeasuredRating<number>, trial?: TrialOptions<T>): void {
    this.#refuseUnusable();
    if (this.#learner !== undefined) {
      this.#learner.report(performance, trial);
      return;
    }
    this.#refuseMirrored();
    if (!isPerformance(performance)) throw this.#wrong('performance', 'must be a number from 0 to 1');
    // In `scores.forEach(report)`, the second argument is an index.
    if (typeof trial === 'object') throw this.#wrong('trial', needsLearning);
    if (this.definition.sync === 'strong') {
      throw this.#wrong('performance', 'has no meaning for a strong variable: it has no contributions to weigh');
    }
    const { entries, hlc } = this.#tools;
    const own = this.contributes ? this.own : undefined;
    this.contribute(
      own === undefined
        ? { node: entries.self, value: this.current, weight: this.#usualWeight(), performance, at: hlc.now() }
        : { ...own, performance },
    );
  }

  async coordinate(options: CoordinateOptions<T> = {}): Promise<VariableWrite<T>> {
    this.#refuseUnusable();
    this.#refuseMirrored();
    refuseUnknown('coordinate', options, coordinateNames);
    if (this.definition.scope !== 'cluster') throw this.#wrong('scope', "of the variable must be 'cluster'");
    await this.#choices?.refresh({ signal: options.signal, timeoutMs: options.timeoutMs });
    if (this.#learner !== undefined && options.value === undefined) await this.#learner.best('');
    const { value = this.current } = options;
    return this.#agree((this.#choices?.present ?? this.definition).kind.accept(value) as T, options);
  }

  async disable(choice: BrakedValue<T>, options?: BrakeOptions & Upcoming): Promise<BrakeStatus> {
    return this.#brakesFor('disable').cap('disable', choice, 0, options);
  }

  async cap(choice: BrakedValue<T>, share: number, options?: BrakeOptions & Upcoming): Promise<BrakeStatus> {
    return this.#brakesFor('cap').cap('cap', choice, share, options);
  }

  async floor(choice: BrakedValue<T>, share: number, options?: BrakeOptions & Upcoming): Promise<BrakeStatus> {
    return this.#brakesFor('floor').cap('floor', choice, share, options);
  }

  async pin(value: Partial<T>, options?: BrakeOptions): Promise<BrakeStatus> {
    return this.#brakesFor('pin').change('pin', value, options);
  }

  async release(value: BrakedValue<T>, options?: BrakeOptions): Promise<BrakeStatus> {
    return this.#brakesFor('release').change('release', value, options);
  }

  async add(choice: string, options?: NewChoice & BrakeOptions): Promise<ChoiceStatus> {
    this.#brakesFor('add');
    return this.#choicesFor('add').add(choice, options);
  }

  async retire(choice: string, options?: BrakeOptions): Promise<ChoiceStatus> {
    this.#brakesFor('retire');
    return this.#choicesFor('retire').retire(choice, options);
  }

  async content(choice: string): Promise<string | undefined> {
    const choices = this.#choicesFor('content');
    await this.#load();
    return choices.content(choice);
  }

  /** Resolves with the definition by which ratings count. It has the added and the retired choices. */
  async ratedDefinition(): Promise<Definition<unknown>> {
    await this.#choices?.refresh({});
    return (this.#choices?.known ?? this.definition) as Definition<unknown>;
  }

  [Symbol.dispose](): void {
    if (this.hasEnded) return;
    this.stop();
    this.forget();
    this.#ownDefinition.withdraw();
    this.#agreement?.withdraw();
    this.#onDispose();
  }

  /** Stops all local activity, and leaves the entries unchanged. Idempotent. */
  override stop(): void {
    if (this.hasEnded) return;
    this.hasEnded = true;
    // Undefined if the constructor failed with a definition conflict.
    this.#ownDefinition?.stop();
    this.#agreement?.stop();
    this.#brakes?.stop();
    this.#ofHub?.stop();
    this.#audience?.stop();
    this.#guardrails?.stop();
    this.#learner?.stop();
    super.stop();
  }

  status(): VariableStatus {
    this.#learner?.catchUp();
    const {
      reading: { counted },
      ignored,
    } = this;
    const stamps = counted.map(({ at }) => stampToMs(at));
    const { affected, untold } = this.#audience?.status() ?? { affected: 0, untold: 0 };
    const { scope, sync, rule, version } = this.definition;
    return {
      name: this.name,
      kind: this.kind,
      scope,
      sync,
      rule: rule.name,
      definedVersion: version,
      value: this.current as Value,
      version: this.version,
      contributions: this.#learner?.trials ?? counted.length,
      ignored: ignored.length,
      skewMs: stamps.length === 0 ? 0 : Math.max(...stamps) - Math.min(...stamps),
      conflict: this.conflict?.message,
      affected,
      untold,
    };
  }

  #news(): ValueChange {
    const isAgreed = this.decision.source === 'agreed' && !this.#isBraked(this.decision.value);
    const at = isAgreed ? this.agreement?.at : undefined;
    // All agreements whose timestamps are not due have 0, and must not pass for duplicates.
    return { value: this.current as Value, agreed: isAgreed, ...(at === undefined || at === 0 ? {} : { at }) };
  }

  #openAudience(): AffectedNotifier | undefined {
    const { affects } = this.definition;
    const { audience } = this.#tools;
    if (affects === undefined || audience === undefined) return undefined;
    return new AffectedNotifier(audience, {
      name: this.name,
      affects,
      definers: () => this.#ownDefinition.definers(),
      present: () => (this.version === 0 ? undefined : this.#news()),
    });
  }

  #openAgreement(): SharedAgreement<T> | undefined {
    const { agreements, entries } = this.#tools;
    const { definition } = this;
    if (agreements === undefined || definition.scope !== 'cluster') return undefined;
    return new SharedAgreement({ definition, agreements, entries, onAgreed: () => this.#onAgreed() });
  }

  #onAgreed(): void {
    this.#guardrails?.forget(this.agreement?.at ?? 0);
    this.#learner?.onAgreed(this.agreement);
    this.decide();
  }

  #onMirrored(): void {
    this.#brakes?.receive(this.#ofHub?.brakes);
    this.#learner?.onChoices();
    this.#onAgreed();
    if (this.#ofHub?.conflict !== undefined) this.#tools.onConflict(this.name, this.#ofHub.conflict);
  }

  #openBrakes(): SharedBrakes<T> | undefined {
    const { learning, agreements } = this.#tools;
    if (!this.definition.learns || learning === undefined) return undefined;
    const parts = { ...learning.braking, agreements, onChange: () => this.#onBraked() };
    if (this.definition.facts['extensible'] !== true) return new SharedBrakes(this.definition, parts);
    const { coordination, choosing } = learning;
    const definition = this.definition as unknown as Definition<string>;
    const choices = new SharedChoices(definition, { ...parts, ...choosing, coordination, mirrored: this.#ofHub });
    return choices as unknown as SharedBrakes<T>;
  }

  #onBraked(): void {
    this.#learner?.onChoices();
    this.decide();
  }

  get #choices(): SharedChoices | undefined {
    return this.#brakes instanceof SharedChoices ? this.#brakes : undefined;
  }

  #choicesFor(call: string): SharedChoices {
    this.refuseEnded();
    this.#refuseUnrecorded();
    if (this.#choices === undefined) throw this.#wrong(call, 'needs a choice that is defined with extensible: true');
    return this.#choices;
  }

  #brakesFor(call: string): SharedBrakes<T> {
    this.#learnerFor(call);
    this.#refuseMirrored();
    return this.#brakes as SharedBrakes<T>;
  }

  #isBraked(value: T): boolean {
    return this.braked(value) !== value;
  }

  #openGuardrails(): Guardrails<T> | undefined {
    const { learning, clock } = this.#tools;
    const brakes = this.#brakes;
    if (this.definition.measures === undefined || learning === undefined || brakes === undefined) return undefined;
    return new Guardrails(() => brakes.present, {
      ...learning,
      clock,
      brakes: () => brakes.bounds,
      onChange: () => this.decide(),
    });
  }

  #openLearner(): Learner<T> | undefined {
    const { learning } = this.#tools;
    if (!this.definition.learns) return undefined;
    if (learning === undefined) throw this.#wrong('learn', 'needs a node with coordination');
    const brakes = this.#brakes as SharedBrakes<T>;
    const guardrails = this.#guardrails;
    const handle = {
      guardrails,
      choices: this.#choices,
      bounds: () => (guardrails ?? brakes).bounds,
      load: () => this.#load(),
      onChange: () => this.decide(),
    };
    return new Learner(this.definition, { ...this.#tools, ...learning, ...handle });
  }

  async #load(): Promise<void> {
    const waiting = { timeoutMs: validatorsWaitMs };
    await Promise.all([this.keeper?.load(waiting), this.#agreement?.load(waiting), this.#brakes?.load(waiting)]);
    if (this.#ofHub !== undefined) await this.#ofHub.load(validatorsWaitMs);
    await this.#learner?.log.loaded;
    if (this.#guardrails !== undefined) await this.#guardrails.load();
  }

  #learnerFor(call: string): Learner<T> {
    this.refuseEnded();
    this.#refuseUnrecorded();
    if (this.#learner === undefined) throw this.#wrong(call, needsLearning);
    return this.#learner;
  }

  /** Returns the context of a call, which is empty if it has none. */
  #contextOf(call: string, options: InContext | undefined): string {
    if (options === undefined) return '';
    const { context = '' } = checkCall(call, contextArguments, options);
    if (context !== '' && this.#learner === undefined) throw this.#wrong('context', needsLearning);
    return context;
  }

  #refuseUnrecorded(): void {
    if (this.#learner !== undefined) refuseReplayed(this.name, this.#tools.learning?.caller());
  }

  async #agree(value: T, options: SetOptions | CoordinateOptions<T>): Promise<VariableWrite<T>> {
    const { ifVersion, signal, timeoutMs = defaultTimeoutMs } = options;
    if (ifVersion !== undefined && !(Number.isSafeInteger(ifVersion) && ifVersion >= 0)) {
      throw this.#wrong('ifVersion', 'must be a whole number, 0 for none');
    }
    if (this.#agreement === undefined) {
      throw new QuorateError(
        'NO_VALIDATORS',
        `Variable "${this.name}" cannot be agreed on: this node has no coordination. Give the mesh validators.`,
        { variable: this.name },
      );
    }
    const { clock, hlc } = this.#tools;
    const began = clock.now();
    const at = hlc.now();
    const { version } = await this.#agreement.propose(value, at, ifVersion, { signal, timeoutMs });
    const left = Math.max(1, timeoutMs - (clock.now() - began));
    const news: ValueChange = this.#isBraked(value) ? this.#news() : { value: value as Value, agreed: true, at };
    const told = await this.#audience?.notifyAndWait(news, { signal, timeoutMs: left });
    const { acknowledged, unacknowledged } = told ?? { acknowledged: [], unacknowledged: [] };
    return { value, version, acknowledged, unacknowledged };
  }

  #onDefinitions(hadConflict: boolean): void {
    const { conflict } = this.#ownDefinition;
    this.#audience?.definersChanged();
    const now = this.#tools.clock.now();
    if (conflict !== undefined && !hadConflict && now >= this.#conflictToldAt + conflictPauseMs) {
      this.#conflictToldAt = now;
      this.#tools.onConflict(this.name, conflict);
    }
    if (conflict === undefined && hadConflict) this.decide();
  }

  #usualWeight(): number {
    return this.own?.weight ?? Math.min(1, this.definition.maxWeight);
  }

  #refuseMirrored(): void {
    if (this.#ofHub !== undefined) throw this.#ofHub.reading.readOnly();
  }

  #refuseUnusable(): void {
    this.refuseEnded();
    if (this.#ownDefinition.conflict !== undefined) throw this.#ownDefinition.conflict;
  }

  #wrong(field: string, why: string): QuorateError {
    return invalid(`Variable "${this.name}"`, { [field]: why });
  }
}
