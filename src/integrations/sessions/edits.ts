/**
 * Claims files automatically for a session, from the first edit until the end of the agent's turn.
 *
 * Claims separate sessions from each other. The subagents of a session share one owner, so this class separates them.
 * An agent may edit the files of its subagents, because it controls them and may have stopped them.
 */

import { warnUnless, whenSettled } from '../../base/catching.ts';
import { isQuorateError, QuorateError } from '../../base/errors.ts';
import { few } from '../../control/text.ts';
import type { CodingSession, HeldClaim } from './session.ts';

/** The maximum number of paths in one claim. */
const maxPaths = 64;
/** Once the session holds this many claims and tasks, small claims are merged. */
const manyHeld = 16;

/** The id of a subagent, or undefined for the session's main agent. */
export type Editor = string | undefined;

export class Edits {
  readonly #session: CodingSession;
  #held: readonly HeldClaim[] = [];
  readonly #files = new Map<Editor, ReadonlySet<string>>();
  /** The files that `drop` took from each editor. */
  readonly #dropped = new Map<Editor, Set<string>>();
  #last: Promise<unknown> = Promise.resolve();

  constructor(session: CodingSession) {
    this.#session = session;
  }

  has(claim: HeldClaim): boolean {
    return this.#held.includes(claim);
  }

  /**
   * Claims the files. Returns those whose earlier claim was lost in the meantime. Rejects with `TIMED_OUT` if another
   * session holds a file, and with `ALREADY_EXISTS` if another subagent is editing one.
   */
  add(files: readonly string[], editor?: Editor): Promise<readonly string[]> {
    return this.#next(async () => {
      const taken = editor === undefined ? [] : files.filter((file) => this.#isEdited(file, editor));
      if (taken.length > 0) {
        const paths = this.#session.shown(taken);
        throw new QuorateError('ALREADY_EXISTS', `Another subagent of your session edits ${few(paths, 5)}`, { paths });
      }
      this.#held = this.#held.filter(({ isHeld }) => isHeld);
      const fresh = files.filter((file) => !this.#session.holds(file));
      for (let at = 0; at < fresh.length; at += maxPaths) await this.#claim(fresh.slice(at, at + maxPaths));
      this.#files.set(editor, new Set([...(this.#files.get(editor) ?? []), ...files]));
      const dropped = this.#dropped.get(editor);
      const again = files.filter((file) => dropped?.delete(file));
      return [...new Set([...this.#session.takeLost(fresh), ...this.#session.shown(again)])];
    });
  }

  /** Releases the claims that only finished editors were using. */
  end(isDone: (editor: Editor) => boolean): Promise<void> {
    return this.#next(() => {
      for (const editor of [...this.#dropped.keys()].filter(isDone)) this.#dropped.delete(editor);
      return this.#release(isDone);
    });
  }

  /** Like `end`, for editors that may still be working. If one edits such a file again, `add` reports it as lost. */
  drop(isMeant: (editor: Editor) => boolean): Promise<void> {
    return this.#next(() => {
      for (const [editor, files] of this.#files) {
        if (isMeant(editor)) this.#dropped.set(editor, new Set([...(this.#dropped.get(editor) ?? []), ...files]));
      }
      return this.#release(isMeant);
    });
  }

  async #release(isDone: (editor: Editor) => boolean): Promise<void> {
    for (const editor of [...this.#files.keys()].filter(isDone)) this.#files.delete(editor);
    const edited = new Set([...this.#files.values()].flatMap((files) => [...files]));
    const free = this.#held.filter(({ paths }) => !paths.some((path) => edited.has(path)));
    await Promise.all(free.map((claim) => claim.release()));
    this.#held = this.#held.filter((claim) => !free.includes(claim));
  }

  #isEdited(file: string, by: Editor): boolean {
    return [...this.#files].some(([editor, files]) => editor !== undefined && editor !== by && files.has(file));
  }

  async #claim(files: readonly string[]): Promise<void> {
    const old = this.#session.load < manyHeld ? [] : this.#smallest(maxPaths - files.length);
    const claim = await this.#session.holdNamed([...old.flatMap(({ paths }) => paths), ...files], 'edits it');
    this.#held = [...this.#held.filter((one) => !old.includes(one)), claim];
    // The new claim covers these files, so there is no need to wait. A stopped node has released them anyway.
    for (const one of old) one.release().catch(warnUnless('releasing a claim', isQuorateError));
  }

  /** Returns the smallest claims that together have at most `most` paths. */
  #smallest(most: number): readonly HeldClaim[] {
    let count = 0;
    return this.#held
      .toSorted((a, b) => a.paths.length - b.paths.length)
      .filter(({ paths }) => {
        count += paths.length;
        return count <= most;
      });
  }

  /** Serializes the session's concurrent calls. */
  #next<T>(act: () => Promise<T>): Promise<T> {
    const result = this.#last.then(act);
    this.#last = whenSettled(result);
    return result;
  }
}
