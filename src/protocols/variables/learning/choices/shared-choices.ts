/** Follows the choices of an extensible variable along with its brakes, and changes them through the validators. */

import { isDeepStrictEqual } from 'node:util';
import * as v from 'valibot';
import { ignorePromise, ignoring } from '../../../../base/catching.ts';
import { checkCall, invalid, numberFrom, text } from '../../../../base/checks/arguments.ts';
import { attributionOptions } from '../../../../base/checks/attribution.ts';
import { QuorateError } from '../../../../base/errors.ts';
import { shareInWords } from '../../../../base/reporting/brakes.ts';
import type { Atoms } from '../../../coordination/primitives/atoms/atoms.ts';
import type { OrderingOptions } from '../../../store/options.ts';
import { isExpected, orderingOptions } from '../../../store/store.ts';
import type { Agreed } from '../../agreed/agreements.ts';
import type { BrakeOptions, BrakeStatus } from '../../brake-types.ts';
import type { ChoiceStatus, NewChoice } from '../../choice-types.ts';
import type { Definition } from '../../definition.ts';
import type { MirroredValue } from '../../mirror.ts';
import { SharedBrakes } from '../brakes/shared-brakes.ts';
import { brakesKeyOf, readBrakes, writeBrakes } from '../brakes/stored.ts';
import type { Choices } from '../search-space.ts';
import { sumsMap } from '../trial-logs.ts';
import { type Contents, digestOfContent, maxContentBytes } from './contents.ts';
import { deleteEvidence } from './evidence.ts';
import { adding, choicesOf, listedAs, type Rostered, retiring, withChoices } from './roster.ts';
import { digestsOf, type Listed, type Roster, readRoster, withRoster } from './stored.ts';

export interface ChoiceTools {
  readonly contents: Contents;
}

type Parts = ConstructorParameters<typeof SharedBrakes>[1] &
  ChoiceTools & {
    readonly coordination: Pick<Atoms, 'map'>;
    /** At a linked site, the contents come with the mirror. */
    readonly mirrored: Pick<MirroredValue<unknown>, 'contentAt'> | undefined;
  };

/**
 * The name of an added choice. More is refused with `INVALID_ARGUMENT`.
 * @limit Settings
 */
const maxNameBytes = 64;
const changeArguments = v.object({ ...orderingOptions, ...attributionOptions, choice: text(1_024) });
const addArguments = v.object({
  ...changeArguments.entries,
  content: v.optional(text(maxContentBytes)),
  cap: v.optional(numberFrom(0, 1)),
  floor: v.optional(numberFrom(0, 1)),
});

export class SharedChoices extends SharedBrakes<string> {
  readonly #definition: Definition<string>;
  readonly #parts: Parts;
  #present: Definition<string>;
  #roster: Roster = readRoster(undefined);
  #choices: readonly string[];
  #known: Definition<string> | undefined;

  constructor(definition: Definition<string>, parts: Parts) {
    super(definition, parts);
    this.#definition = definition;
    this.#parts = parts;
    this.#choices = choicesOf(definition, this.#roster);
    this.#present = withChoices(definition, this.#choices);
  }

  /** It stays the same object until the choices change. */
  override get present(): Definition<string> {
    return this.#present;
  }

  /** The definition with the retired choices too, whose late ratings still join their evidence. */
  get known(): Definition<string> {
    this.#known ??= withChoices(this.#definition, [...this.#choices, ...this.#roster.retired.map(({ name }) => name)]);
    return this.#known;
  }

  override receive(agreed: Agreed | undefined): void {
    this.#roster = readRoster(agreed);
    const choices = choicesOf(this.#definition, this.#roster);
    if (!isDeepStrictEqual(choices, this.#choices)) this.#present = withChoices(this.#definition, choices);
    this.#choices = choices;
    this.#known = undefined;
    ignorePromise(this.#holdContents());
    super.receive(agreed);
  }

  override async load(options: OrderingOptions): Promise<void> {
    await super.load(options);
    if (this.#roster.added.some((choice) => this.#lacksContent(choice))) await this.#holdContents();
  }

  /** Reads the choices from the validators, except at a linked site. Rejects as a read does. */
  async refresh(options: OrderingOptions): Promise<Agreed | undefined> {
    return this.#parts.agreements?.read(brakesKeyOf(this.#definition.name), options);
  }

  override status(): ChoiceStatus {
    const status = super.status();
    const none = this.#choices.length === 0 ? ["all choices of this node's definition are retired"] : [];
    const retired = this.#roster.retired.map(({ name }) => name);
    return { ...status, warnings: [...status.warnings, ...none], choices: [...this.#choices], retired };
  }

  /** A brake is checked against the present choices, which this node may not have yet. */
  override async cap(...[verb, choice, share, given]: Parameters<SharedBrakes<string>['cap']>): Promise<BrakeStatus> {
    await this.refresh({ signal: given?.signal, timeoutMs: given?.timeoutMs });
    return super.cap(verb, choice, share, given);
  }

  override async change(verb: 'pin' | 'release', value: unknown, given?: BrakeOptions): Promise<BrakeStatus> {
    await this.refresh({ signal: given?.signal, timeoutMs: given?.timeoutMs });
    return super.change(verb, value, given);
  }

  /** Takes the retired choices out of a caller's `among`, which cannot follow each retirement. */
  unretired(among: unknown): unknown {
    if (!Array.isArray(among) || among.length === 0) return among;
    const left = among.filter((choice) => !this.#roster.retired.some(({ name }) => name === choice));
    if (left.length === 0) throw this.#allRetired();
    return left;
  }

  /** Narrows `among` to the choices that a trial can get now. One whose content this node lacks is left out. */
  usable(among: Choices | undefined): Choices | undefined {
    const wanted = this.#choices.filter((choice) => among?.['']?.includes(choice) ?? true);
    if (wanted.length === 0) throw this.#allRetired();
    const lacking = this.#roster.added.filter((choice) => this.#lacksContent(choice));
    const left = wanted.filter((choice) => !lacking.some(({ name }) => name === choice));
    if (left.length > 0) return among === undefined && lacking.length === 0 ? undefined : { '': left };
    const { name: variable } = this.#definition;
    const why = `Variable "${variable}" has no choice for this trial, because this node could not read their contents yet. Try again when the validators answer.`;
    throw new QuorateError('NO_QUORUM', why, { variable });
  }

  /** Returns the content of a present choice, if this node has it. */
  contentAt(choice: string): string | undefined {
    const [digest] = listedAs(this.#roster, choice)?.content ?? [];
    return digest === undefined ? undefined : this.#at(digest);
  }

  async content(choice: string): Promise<string | undefined> {
    const { name: variable } = this.#definition;
    const isKnown = (): boolean => this.#choices.includes(choice) || listedAs(this.#roster, choice) !== undefined;
    // Another node may have given the caller a choice that was added a moment ago.
    if (!isKnown()) await this.refresh({});
    if (!isKnown()) this.known.kind.accept(choice);
    const [digest] = listedAs(this.#roster, choice)?.content ?? [];
    if (digest === undefined) return undefined;
    const { mirrored, contents } = this.#parts;
    const content = mirrored ? mirrored.contentAt(digest) : await contents.read(variable, digest);
    if (content !== undefined) return content;
    const why = mirrored
      ? 'this site has only those of the present choices. Read it at the hub'
      : 'it was deleted. Retire the choice, and add it again with its content';
    const message = `Variable "${variable}" lacks the content of "${choice}": ${why}.`;
    throw new QuorateError('NOT_FOUND', message, { variable });
  }

  async add(choice: string, given: (NewChoice & BrakeOptions) | undefined): Promise<ChoiceStatus> {
    const { content, cap, floor, ...options } = checkCall('add', addArguments, given, { choice });
    if (Buffer.byteLength(choice) > maxNameBytes && !this.known.kind.check(choice).ok) {
      const why = `must be a name of at most ${maxNameBytes} bytes. Pass a longer text as its content`;
      throw invalid(`Variable "${this.#definition.name}"`, { choice: why });
    }
    const listed: Listed = {
      name: choice,
      ...(content !== undefined && { content: [digestOfContent(content), Buffer.byteLength(content)] }),
      ...(cap !== undefined && { cap }),
      ...(floor !== undefined && { floor }),
    };
    const details = Object.entries({ cap, floor }).flatMap(([brake, share]) =>
      share === undefined ? [] : `${brake} ${shareInWords(share)}`,
    );
    const change = (before: Rostered): Rostered => adding(this.#definition, before, listed);
    return this.#make('add', [choice, ...details], change, options, content);
  }

  async retire(choice: string, given: BrakeOptions | undefined): Promise<ChoiceStatus> {
    const options = checkCall('retire', changeArguments, given, { choice });
    return this.#make('retire', [choice], (before) => retiring(this.#definition, before, choice), options);
  }

  async #make(
    verb: string,
    details: readonly string[],
    change: (before: Rostered) => Rostered,
    given: BrakeOptions,
    content?: string,
  ): Promise<ChoiceStatus> {
    const { contents, coordination } = this.#parts;
    const { name: variable } = this.#definition;
    const options = { signal: given.signal, timeoutMs: given.timeoutMs };
    await this.revise(verb, details, given, async (agreed, propose) => {
      const before = { roster: readRoster(agreed), brakes: readBrakes(agreed)?.brakes ?? [] };
      const { roster, brakes } = change(before);
      if (isDeepStrictEqual({ roster, brakes }, before)) return;
      const value = withRoster(writeBrakes({ variable, brakes }), roster);
      if (content !== undefined) await contents.write(variable, content, options);
      const forgotten = before.roster.retired.flatMap(({ name }) => (listedAs(roster, name) ? [] : name));
      if (forgotten.length > 0) await deleteEvidence(coordination.map(sumsMap), variable, forgotten, options);
      const { version } = await propose(value);
      if (forgotten.length === 0) return;
      // The next sweep deletes what this one leaves.
      const kept = digestsOf([...roster.added, ...roster.retired]);
      await contents.sweep(variable, kept, version, options).catch(ignoring(isExpected));
    });
    await this.#holdContents();
    return this.status();
  }

  async #holdContents(): Promise<void> {
    const { mirrored, contents } = this.#parts;
    if (mirrored === undefined) await contents.hold(this.#definition.name, digestsOf(this.#roster.added));
  }

  #at(digest: string): string | undefined {
    const { mirrored, contents } = this.#parts;
    return mirrored ? mirrored.contentAt(digest) : contents.at(this.#definition.name, digest);
  }

  #lacksContent({ content }: Listed): boolean {
    return content !== undefined && this.#at(content[0]) === undefined;
  }

  #allRetired(): QuorateError {
    const { name: variable } = this.#definition;
    const why = `Variable "${variable}" has no choice for this trial: all that it may use are retired. Allow another choice, or add one.`;
    return new QuorateError('CONFLICT', why, { variable, reason: 'disabled' });
  }
}
