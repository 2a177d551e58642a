/** Issues and rates the trials of one variable, and keeps its value up to date. */

import * as v from 'valibot';
import { subjectSchema } from '../../../base/access/grant.ts';
import { reporterOf } from '../../../base/access/owned-ids.ts';
import { checkCall, invalid, text } from '../../../base/checks/arguments.ts';
import { keepNewest } from '../../../base/collections/maps.ts';
import type { Finding } from '../../../base/reporting/finding.ts';
import { Alarm } from '../../../base/runtime/alarm.ts';
import type { AgreedValue } from '../decision.ts';
import type { Definition } from '../definition.ts';
import type {
  Rating,
  RatingOptions,
  RatingResult,
  Standings,
  Trial,
  TrialOptions,
  TrialRequest,
} from '../learning-types.ts';
import type { MeasuredRating } from '../measure-types.ts';
import type { LearningTools, VariablesTools } from '../tools.ts';
import type { VariableVerdict, VerdictRequest } from '../verdict-types.ts';
import type { Bounds } from './brakes/bounds.ts';
import { refuseReplayed } from './caller.ts';
import type { SharedChoices } from './choices/shared-choices.ts';
import { diagnose, ofSilence } from './diagnosis.ts';
import type { Fitted } from './fits.ts';
import { acceptMeasures, scoreOf } from './measures/accept.ts';
import type { Guardrails } from './measures/guardrails.ts';
import { lastPointOf } from './previous.ts';
import { addRating, checkRating, scoreProblem } from './rating.ts';
import { spaceOf } from './search-space.ts';
import { type Drawn, Study, type Wanted } from './study.ts';
import { Suggestions } from './suggestions.ts';
import { hashOf, idOf, randomId } from './sums/events.ts';
import { labelOf, surplus, writeLabel } from './sums/strata.ts';
import { contextText, type Ticket, writeTicket } from './ticket.ts';
import type { TrialLog } from './trial-log.ts';
import { Visitors } from './visitors.ts';

interface LearnerTools extends LearningTools, Pick<VariablesTools, 'entries' | 'hlc' | 'clock' | 'onError'> {
  readonly bounds: () => Bounds;
  readonly guardrails: Pick<Guardrails<unknown>, 'add' | 'catchUp'> | undefined;
  /** Set for an extensible variable. */
  readonly choices: SharedChoices | undefined;
  /** Resolves when the agreement, the brakes and the stored trials are read. */
  readonly load: () => Promise<void>;
  /** Called when `value` may have changed. */
  readonly onChange: () => void;
}

const optionalText = v.optional(text(4_096));
const common = { context: v.optional(contextText), by: optionalText };
const trialArguments = v.object({
  ...common,
  among: v.optional(v.unknown()),
  user: optionalText,
  previous: v.optional(v.nullable(v.string('must be a ticket, or null'))),
  subject: v.optional(subjectSchema),
});
const reportArguments = v.object({ ...common, value: v.unknown(), key: optionalText });
/** While nobody reads the value, it follows the ratings after this time. */
const followMs = 100;
/** Health asks every second. Without a new model, the answer changes only as trials age. */
const diagnoseMs = 60_000;
/** Up to this many trials, each rating changes the value at once. */
const fewTrials = 8;

/** What outlives a handle. It belongs to the log, and so to one node. */
interface Kept {
  readonly studies: Map<string, unknown>;
  readonly suggestions: Suggestions;
  readonly visitors: Visitors;
}

const kept = new WeakMap<TrialLog, Kept>();
/** A new handle starts from the default, and then hears of the choices and of the agreed value. */
const maxStudies = 4;

export class Learner<T> {
  readonly log: TrialLog;
  readonly #definition: Definition<T>;
  readonly #tools: LearnerTools;
  readonly #studies: Map<string, Study<T>>;
  readonly #suggestions: Suggestions;
  readonly #visitors: Visitors;
  readonly #following: Alarm;
  readonly #unsubscribe: () => void;
  #study: Study<T>;
  #agreed: AgreedValue<T> | undefined;
  /** The model that `value` comes from. */
  #shown: Fitted | undefined;
  #awaited: Promise<void> | undefined;
  #diagnosis: { readonly finding: Finding | undefined; readonly until: number } | undefined;
  #hasStopped = false;

  constructor(definition: Definition<T>, tools: LearnerTools) {
    this.#definition = definition;
    this.#tools = tools;
    this.log = tools.logs.of(definition.name);
    const { studies, suggestions, visitors } = kept.getOrInsertComputed(this.log, () => ({
      studies: new Map(),
      suggestions: new Suggestions(),
      visitors: new Visitors(),
    }));
    this.#studies = studies as Map<string, Study<T>>;
    this.#suggestions = suggestions;
    this.#visitors = visitors;
    this.#study = this.#openStudy();
    this.#following = new Alarm(tools.clock, () => this.catchUp());
    this.#unsubscribe = this.log.onChange(() => this.#followSoon());
    this.#followSoon();
  }

  get trials(): number {
    return this.#shown?.trials ?? 0;
  }

  /** Undefined before the first rating. */
  get value(): T | undefined {
    return this.#shown?.trials ? this.#study.space.valueAt(this.#tools.bounds().bestOf(this.#shown.model)) : undefined;
  }

  /** Set if the ratings cannot teach anything, or those of a choice have stopped. It costs no fit. */
  get finding(): Finding | undefined {
    const { clock, hlc } = this.#tools;
    if (this.#diagnosis === undefined || clock.now() >= this.#diagnosis.until) {
      const finding = diagnose(this.#definition, this.#shown?.cells ?? [], hlc.now());
      this.#diagnosis = { finding, until: clock.now() + diagnoseMs };
    }
    const isWatched = this.#shown?.cells.some((cell) => 'silence' in cell) === true;
    const standings = (isWatched && this.#shown?.standings()) || [];
    return this.#diagnosis.finding ?? ofSilence(this.#definition, standings, this.#tools.bounds());
  }

  /** Returns the nearest value that the brakes allow, which is the same value if they allow that. */
  braked(value: T): T {
    const { space } = this.#study;
    const present = this.#orIncumbent(value);
    const point = space.pointOf(present);
    const nearest = this.#tools.bounds().nearest(point);
    return nearest === point ? present : space.valueAt(nearest);
  }

  /** Brings `value` up to date: at once if the fit is short and the pace allows it, and otherwise soon. */
  catchUp(): void {
    if (this.#hasStopped) return;
    this.#tools.guardrails?.catchUp();
    const { fits } = this.#study;
    if (!fits.isCurrent('')) this.#refresh('');
    if (fits.isCurrent('')) this.#followMaturing();
    else this.#followSoon();
    this.#show();
  }

  /** Deletes the trials before an agreement, and starts again from its value. */
  onAgreed(agreed: AgreedValue<T> | undefined): void {
    this.log.forget(agreed?.at ?? 0);
    this.#agreed = agreed;
    this.#study = this.#openStudy();
    this.catchUp();
  }

  /** Goes on with the present choices. It fits their model at once, or the value would fall back for a moment. */
  onChoices(): void {
    const former = this.#study;
    this.#study = this.#openStudy();
    if (this.#study === former) return;
    this.#shown = this.trials > 0 ? this.#study.fits.now('') : undefined;
    this.catchUp();
  }

  async best(context: string): Promise<T> {
    const study = this.#study;
    study.includePending();
    const overall = await study.fits.read('');
    const { model } = context === '' ? overall : await study.fits.read(study.modelFor(context));
    if (study !== this.#study) return this.best(context);
    this.#show();
    return study.space.valueAt(this.#tools.bounds().bestOf(model));
  }

  async verdict(request: VerdictRequest | undefined): Promise<VariableVerdict<T>> {
    await this.#tools.load();
    const asked = this.#study.judge.accept(request);
    await this.best(asked.context);
    const study = this.#study;
    return study.judge.verdict(study.fits.now(study.modelFor(asked.context)), this.#tools.bounds(), asked);
  }

  /** Returns undefined before the first rating. */
  explain(context: string): { value: T; learnt: Standings<T>; verdict?: VariableVerdict<T> } | undefined {
    const study = this.#study;
    study.includePending();
    this.catchUp();
    if (this.trials === 0) return undefined;
    const key = study.modelFor(context);
    this.#refresh(key);
    const fitted = key === '' ? (this.#shown as Fitted) : study.fits.now(key);
    const best = this.#tools.bounds().bestOf(fitted.model);
    const verdict = study.judge.usual(fitted, this.#tools.bounds(), context);
    return {
      value: study.space.valueAt(best),
      learnt: study.standingsOf(fitted, key, this.#tools.bounds()),
      ...(verdict && { verdict }),
    };
  }

  async trial(request: TrialRequest | undefined): Promise<Trial<T>> {
    const step = this.#tools.caller();
    refuseReplayed(this.#definition.name, step);
    const options = checkCall('trial', trialArguments, request);
    const { context = '', among, user, subject = step?.subject, by = user ?? reporterOf(subject) } = options;
    const { choices, load } = this.#tools;
    if (choices !== undefined) await load();
    const { space } = this.#study;
    const allowed = among === undefined ? undefined : space.acceptAmong(choices?.unretired(among) ?? among);
    if (user !== undefined && Object.keys(space.choices).length === 0)
      throw this.#wrong('user', 'needs a variable or a setting with choices. Define a choice of a few numbers');
    const reporter = this.#reporter(by);
    const last = await lastPointOf(this.#definition.name, options, this.#tools.seals);
    await load();
    const wanted = { context, among: allowed, user, last: last && space.unhashed(last) };
    const { drawn, ...issued } = await this.#issue(wanted, by);
    const variable = this.#definition.name;
    const nonce = randomId(this.#tools.rng);
    const ticket = writeTicket({ ...issued, variable, isBounded: this.#isBounded, by: reporter, nonce });
    return { id: subject === undefined ? ticket : await this.#tools.seals.seal(ticket, subject), ...drawn };
  }

  async rate(id: string, rating: Rating | MeasuredRating, options?: RatingOptions): Promise<RatingResult> {
    const { hlc, load } = this.#tools;
    await this.#tools.seals.check(id, options);
    const ticket = checkRating(id, rating, hlc);
    if (ticket.variable !== this.#definition.name) throw this.#wrong('id', 'is the ticket of another variable');
    const measured = acceptMeasures(this.#definition, rating, options?.subject);
    await load();
    if (ticket.isBounded !== this.#isBounded) return { counted: false, reason: 'removed' };
    // During a deploy, other nodes may allow a value that this one does not. Each reader skips what it lacks.
    const result = addRating(this.log, ticket, rating, hlc);
    if (result.counted) this.#tools.guardrails?.add({ ...ticket, id: ticket.nonce, ratedAt: hlc.now() }, measured);
    this.#onRated();
    return this.#study.space.fromStored(ticket.point) === undefined ? { counted: false, reason: 'removed' } : result;
  }

  async suggest(): Promise<T> {
    await this.#tools.load();
    const { drawn, at } = await this.#issue({ context: '' });
    this.#suggestions.add(this.#definition.kind.keyOf(drawn.value), at);
    return drawn.value;
  }

  report(given: number | MeasuredRating<number>, trial: TrialOptions<T> | undefined): void {
    const known = (this.#tools.choices?.known ?? this.#definition) as Definition<T>;
    const { name, kind } = known;
    const score = scoreOf(given);
    const measured = acceptMeasures(this.#definition, given);
    const problem = score === undefined && measured.size > 0 ? undefined : scoreProblem(score, this.#isBounded);
    if (problem !== undefined) throw this.#wrong('performance', problem);
    const step = this.#tools.caller();
    refuseReplayed(name, step);
    if (trial?.value === undefined) throw this.#wrong('value', 'must say what was tried: report(score, { value })');
    const options = checkCall('report', reportArguments, trial);
    const value = kind.accept(trial.value);
    const { context = '', key = step?.nextKey() } = options;
    const at = this.#tools.hlc.now();
    if ((this.#suggestions.take(kind.keyOf(value)) ?? at) <= this.log.since) return;
    const by = this.#reporter(options.by);
    // A rating with an id gets a receipt, by which those of one reporter are weighed together.
    const keyless = options.by === undefined ? 0 : randomId(this.#tools.rng);
    const id = key === undefined ? keyless : idOf(`${by} ${hashOf(key)}`);
    const rated = { point: spaceOf(known).toStored(value), at, id, ratedAt: at };
    if (score !== undefined) this.log.rate({ ...rated, context: this.#label({ context }, options.by), by, score });
    this.#tools.guardrails?.add(rated, measured);
    this.#onRated();
  }

  stop(): void {
    this.#hasStopped = true;
    this.#unsubscribe();
    this.#following.cancel();
  }

  get #isBounded(): boolean {
    return this.#definition.objective === undefined;
  }

  async #issue(
    wanted: Wanted,
    by?: string,
  ): Promise<Pick<Ticket, 'point' | 'context' | 'at'> & { readonly drawn: Drawn<T> }> {
    const { rng, hlc, bounds, choices } = this.#tools;
    const study = this.#study;
    const among = choices === undefined ? wanted.among : choices.usable(wanted.among);
    const drawn = await study.draw({ ...wanted, among }, bounds, () => rng.float());
    // A choice may have been retired during the fits, and have lost its cap with that.
    if (choices !== undefined && study !== this.#study) return this.#issue(wanted, by);
    const content = choices?.contentAt(drawn.value as string);
    const point = this.#study.space.toStored(drawn.value);
    const context = this.#label(wanted, by);
    const at = hlc.now();
    this.log.issue({ point, context, at });
    this.#study.maturing?.onIssue();
    this.#followMaturing();
    return { point, context, at, drawn: content === undefined ? drawn : { ...drawn, content } };
  }

  /** Counts a trial towards its visitor, and returns its label. Without `unrated`, receipts reveal heavy users. */
  #label({ context, among, user }: Wanted, by: string | undefined): string {
    const label = labelOf(context, among, this.#study.space.choices);
    if (this.#definition.unrated === undefined) return label;
    const visit = { id: by === undefined ? undefined : hashOf(by), isUser: by === user };
    return this.#visitors.admit(visit, this.#tools.clock.now()) ? label : writeLabel({ context, among: surplus });
  }

  #reporter(by: string | undefined): number {
    const step = this.#tools.caller();
    refuseReplayed(this.#definition.name, step);
    return hashOf(by ?? step?.by ?? this.#tools.entries.self);
  }

  /** The definition with the choices that the variable has now. */
  get #present(): Definition<T> {
    return (this.#tools.choices?.present ?? this.#definition) as Definition<T>;
  }

  /** Replaces a choice that is retired, or not known yet. */
  #orIncumbent(value: T): T {
    if (this.#tools.choices === undefined) return value;
    const { kind, default: fallback } = this.#present;
    return [value, this.#agreed?.value].find((one) => kind.check(one).ok) ?? fallback;
  }

  #openStudy(): Study<T> {
    const definition = this.#present;
    const key = `${definition.digest} ${this.#agreed?.at}`;
    const incumbent = this.#orIncumbent(this.#agreed?.value ?? definition.default);
    const { clock, hlc, budget } = this.#tools;
    const study = this.#studies.get(key) ?? new Study(definition, incumbent, this.log, { clock, hlc, budget });
    keepNewest(this.#studies, key, study, maxStudies);
    return study;
  }

  #refresh(context: string): void {
    const running = this.#study.fits.refresh(context);
    if (running === undefined || running === this.#awaited) return;
    this.#awaited = running;
    running
      .then(() => this.#show())
      .catch((error: unknown) => this.#tools.onError(error, `model of variable "${this.#definition.name}"`));
  }

  #show(): void {
    const latest = this.#study.fits.latest('');
    if (latest === this.#shown || this.#hasStopped) return;
    this.#shown = latest;
    this.#diagnosis = undefined;
    this.#tools.onChange();
  }

  #onRated(): void {
    if (this.trials < fewTrials) this.catchUp();
    else this.#followSoon();
  }

  #followSoon(): void {
    this.#following.setBy(this.#tools.clock.now() + followMs * this.#study.fits.slowdown);
  }

  #followMaturing(): void {
    const { maturing } = this.#study;
    if (maturing === undefined || this.#hasStopped) return;
    this.#following.setBy(this.#tools.clock.now() + Math.max(followMs, maturing.waitMs));
  }

  #wrong(field: string, why: string): Error {
    return invalid(`Variable "${this.#definition.name}"`, { [field]: why });
  }
}
