/** The public types of choices that are added and retired at run time. */

import type { BrakeOptions, BrakeStatus } from './brake-types.ts';

/** What a choice has from its first moment, on all nodes and sites. */
export interface NewChoice {
  /** The text that the name stands for, such as a prompt, in at most 256 KiB. */
  readonly content?: string | undefined;
  /** The largest share of the trials that it gets, as with `cap`. */
  readonly cap?: number | undefined;
  /** The least share of the trials that it gets, as with `floor`. */
  readonly floor?: number | undefined;
}

/** The choices of an extensible variable, and their brakes. */
export interface ChoiceStatus extends BrakeStatus {
  /** Those of the definition come first, and then the added ones, oldest first. */
  readonly choices: readonly string[];
  /** The retired choices whose evidence and content are kept, oldest first. */
  readonly retired: readonly string[];
}

/**
 * The choices of a variable with `extensible: true` can change without a deploy. Other variables refuse these methods.
 *
 * @remarks
 * A change is stored by the validators, and is in the operations log. Repeating it changes nothing. It throws
 * `INVALID_ARGUMENT`, `NO_VALIDATORS`, `NO_QUORUM`, `UNKNOWN_OUTCOME`, `STOPPED`, and at a linked site `NOT_PERMITTED`.
 */
export interface Extensible<Options = BrakeOptions> {
  /**
   * Adds a choice with a name of at most 64 bytes, or brings a retired one back with its evidence and content. It also
   * gives a choice of the definition its content, once. An added choice stays until it is retired, whatever a deploy lists.
   *
   * Throws `CONFLICT` if the name has other content, and `LIMIT_EXCEEDED` beyond 100 choices or 2 MiB of their contents.
   *
   * @example
   * await prompt.add('v2', { content: 'Answer in one sentence.', cap: 0.1 });
   */
  add(choice: string, options?: NewChoice & Options): Promise<ChoiceStatus>;
  /**
   * Takes a choice out of use, also the default. An added one loses its brakes. The last 64 retired choices keep their
   * evidence and content. An older one is forgotten, and its name is free again.
   *
   * Throws `OUT_OF_RANGE` for an unknown name, and `CONFLICT` if it is pinned, or the others cannot take all trials.
   */
  retire(choice: string, options?: Options): Promise<ChoiceStatus>;
  /**
   * Resolves with the content of a choice, or undefined if it has none. Throws `OUT_OF_RANGE` for an unknown name, and
   * `NO_QUORUM` if only the validators have the content. A linked site lacks those of retired choices (`NOT_FOUND`).
   *
   * @example
   * const text = await prompt.content(await prompt.get());
   */
  content(choice: string): Promise<string | undefined>;
}
