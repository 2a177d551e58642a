/** Persists the claims of all sessions in a file, so that they survive a restart of the server. */

import { readFileSync } from 'node:fs';
import { uptime } from 'node:os';
import * as v from 'valibot';
import { isOneOf, isSystemError, warnUnless } from '../../base/catching.ts';
import { replaceSync } from '../../storage/file-system.ts';

const texts = v.array(v.string());
const session = v.object({
  /** `agent` and `id` are the arguments of `Sessions.of`. */
  agent: v.string(),
  id: v.optional(v.string()),
  pid: v.optional(v.number()),
  root: v.optional(v.string()),
  /** Paths are claim names (see `Checkout.nameOf`). `isEdit` marks claims that end with the agent's turn. */
  claims: v.array(v.object({ paths: texts, purpose: v.string(), isEdit: v.boolean() })),
  /** Lost claims and tasks that have not been reported to the session yet. */
  lost: texts,
});
const content = v.object({ bootedAt: v.number(), sessions: v.array(session) });

export type SavedSession = v.InferOutput<typeof session>;

/** The tolerance when comparing boot times, because the wall clock may have been adjusted. */
const clockErrorMs = 10_000;
/** Identifies the current boot. After a reboot, the saved process ids belong to other processes. */
const bootedAt = (): number => Date.now() - uptime() * 1_000;

export class SessionFile {
  readonly #file: string;
  #last = '';

  constructor(file: string) {
    this.#file = file;
  }

  /** Returns the saved sessions. Returns none if the file is missing or damaged, or if the machine has rebooted. */
  read(): readonly SavedSession[] {
    try {
      const found = v.parse(content, JSON.parse(readFileSync(this.#file, 'utf8')));
      return Math.abs(found.bootedAt - bootedAt()) < clockErrorMs ? found.sessions : [];
    } catch (error) {
      if (!isOneOf(error, isSystemError, SyntaxError, v.isValiError)) throw error;
      return []; // The file is missing, or a crash truncated it.
    }
  }

  /** Saves the sessions, unless they are unchanged. */
  write(sessions: readonly SavedSession[]): void {
    const text = JSON.stringify(sessions);
    if (text === this.#last) return;
    this.#last = text;
    try {
      const content = JSON.stringify({ bootedAt: bootedAt(), sessions });
      replaceSync(this.#file, content, { temporary: `${this.#file}.new`, flush: false });
    } catch (error) {
      // Agents can keep working when the disk is full. They only lose their claims if the server restarts.
      warnUnless('saving the sessions', isSystemError)(error);
    }
  }
}
