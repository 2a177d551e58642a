/**
 * Asks the validators about documents. First it reports this node's copies from before agents owned documents, so that
 * no agent adopts one by its name, and takes it along when it is deleted.
 */
import type { OrderingOptions } from '../store/options.ts';
import type { Standing, UpdateLog } from './update-log.ts';

export class Standings {
  readonly #updateLog: UpdateLog;
  /** Names leave this set when the validators have refused to exempt them. */
  readonly #unmarked: Set<string>;
  readonly #isGranted: (name: string) => boolean;

  /** `isGranted` says whether a linked site may read a document. */
  constructor(updateLog: UpdateLog, unmarked: Set<string>, isGranted: (name: string) => boolean) {
    this.#isGranted = isGranted;
    this.#updateLog = updateLog;
    this.#unmarked = unmarked;
  }

  async look(names: readonly string[], options?: OrderingOptions): Promise<Standing[]> {
    const unreported = (found: Standing[]): string[] =>
      names.filter((name, at) => this.#unmarked.has(name) && !found[at]?.isExempt);
    const before = await this.#updateLog.look(names, options);
    const due = unreported(before);
    if (due.length === 0) return before;
    await this.#updateLog.exempt(due, options);
    const after = await this.#updateLog.look(names, options);
    for (const name of unreported(after)) this.#unmarked.delete(name);
    return after;
  }

  /** Whether the validators should keep a document. `standing` is undefined if they have not answered. */
  isDurable(name: string, standing: Standing | undefined): boolean {
    const isExempt = standing === undefined ? this.#unmarked.has(name) : standing.isExempt;
    return standing?.isDurable === true || this.#isGranted(name) || (!isExempt && this.#updateLog.isOfAgent(name));
  }
}
