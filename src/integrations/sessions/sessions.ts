/**
 * The coding agent sessions of one server. A session's claims and tasks are released when the agent's process exits, or
 * when the session has been idle for too long.
 */

import { warnUnless } from '../../base/catching.ts';
import { isQuorateError } from '../../base/errors.ts';
import { isAlive } from '../../control/shell/process-state.ts';
import { Checkout } from './checkout.ts';
import { Edits } from './edits.ts';
import type { CodingSession } from './session.ts';
import { type SavedSession, SessionFile } from './session-file.ts';

/** Each session has its own connection to the node, which accepts 64. */
const maxSessions = 48;
/** The number of tool calls announced by hooks that are remembered. */
const maxCalls = 1_000;
const lookEveryMs = 1_000;

export interface Known {
  readonly agent: string;
  readonly id: string | undefined;
  readonly session: CodingSession;
  readonly edits: Edits;
  readonly idle: NodeJS.Timeout;
  pid?: number;
  /** Whether subagents keep working after the agent's turn has ended. */
  subagentsGoOn: boolean;
  /** Whether the session has ever ended a turn. Cursor's subagents never do. */
  hasTurns: boolean;
  /** The id of the agent's latest turn, if the host reports it. */
  turn?: string;
  /** Why an edit was not checked, until Cursor's model has been told. */
  unchecked?: string | undefined;
}

export interface SessionsOptions {
  /** A session that has been idle for this long releases its claims and tasks. */
  readonly idleMs: number;
  /** Creates a session. `id` is the session id assigned by the agent's host. */
  readonly open: (agent: string, id?: string) => CodingSession;
  /** The file that persists the sessions' claims across restarts. */
  readonly file?: string | undefined;
}

export class Sessions {
  readonly #options: SessionsOptions;
  readonly #all = new Map<string, Known>();
  readonly #calls = new Map<string, string>();
  readonly #look = setInterval(() => {
    this.#endDead();
    this.save(); // Some replies are streamed, and claims can be lost at any time.
  }, lookEveryMs).unref();

  #kept: SessionFile | undefined;

  constructor(options: SessionsOptions) {
    this.#options = options;
    if (options.file !== undefined) this.#kept = new SessionFile(options.file);
  }

  /**
   * Reacquires the claims that sessions held when the previous server stopped. Skips sessions whose process has exited.
   * A claim that cannot be reacquired is reported to its session as lost.
   */
  async resume(): Promise<void> {
    const kept = this.#kept?.read() ?? [];
    await Promise.all(kept.filter(({ pid }) => pid === undefined || isAlive(pid)).map((one) => this.#resume(one)));
  }

  /** Persists the sessions. Call it before confirming a claim to an agent. */
  save(): void {
    this.#kept?.write(
      [...this.#all.values()].map(({ agent, id, pid, session, edits }) => {
        const { claims, lost } = session.holdings;
        return {
          agent,
          ...(id && { id }),
          ...(pid && { pid }),
          ...(session.checkout && { root: session.checkout.root }),
          claims: claims.map((claim) => ({
            paths: [...claim.paths],
            purpose: claim.purpose,
            isEdit: edits.has(claim),
          })),
          lost: [...lost, ...session.tasks.map(({ key }) => `task ${key}`)],
        };
      }),
    );
  }

  /**
   * Returns the session with this id, or the agent's default session if there is no id. Creates it if needed. Returns
   * undefined if there are too many sessions.
   */
  of(agent: string, id?: string): Known | undefined {
    const key = id ?? `agent ${agent}`;
    const known = this.#all.get(key);
    known?.idle.refresh();
    if (known !== undefined) return known;
    if (this.#all.size >= maxSessions) {
      const [unused] = [...this.#all].find(([, { session }]) => !session.isOpen) ?? [];
      if (unused === undefined) return undefined;
      this.#forget(unused);
    }
    const session = this.#options.open(id === undefined ? agent : `${agent}-${id.slice(-4)}`, id);
    // An idle session stays in the table, so that it can report its lost claims later.
    const idle = setTimeout(() => {
      if (session.isAsking) idle.refresh();
      else session.close();
    }, this.#options.idleMs).unref();
    const opened: Known = {
      agent,
      id,
      session,
      edits: new Edits(session),
      idle,
      subagentsGoOn: false,
      hasTurns: false,
    };
    this.#all.set(key, opened);
    return opened;
  }

  /** Ties the session to a process, provided that the process is visible from here. */
  endWith(id: string, pid: number): void {
    const known = this.#all.get(id);
    if (known !== undefined && isAlive(pid)) known.pid = pid;
  }

  end(id: string): void {
    this.#all.get(id)?.session.close();
    this.#forget(id);
  }

  /**
   * Releases the files that Cursor's subagents have edited. Cursor does not identify subagent sessions, so this picks
   * the sessions that began after `agent` and never ended a turn. A session that is picked wrongly claims its files
   * again at its next edit.
   */
  async endSubagentsOf(agent: Known): Promise<void> {
    const all = [...this.#all];
    const later = all.slice(all.findIndex(([, one]) => one === agent) + 1);
    const subagents = later.filter(([, one]) => one.agent === agent.agent && !one.hasTurns);
    await Promise.all(subagents.map(([, { edits }]) => edits.end(() => true)));
    for (const [id, { session }] of subagents) if (session.load === 0 && !session.isAsking) this.end(id);
  }

  /** Records which session is about to call a tool, because the call itself does not identify the session. */
  announce(call: string, id: string): void {
    this.#calls.set(call, id);
    const [oldest] = this.#calls.keys();
    if (this.#calls.size > maxCalls && oldest !== undefined) this.#calls.delete(oldest);
  }

  /** Returns the id of the session that announced the call. */
  caller(call: string): string | undefined {
    return this.#calls.get(call);
  }

  stop(): void {
    clearInterval(this.#look);
    this.#kept = undefined; // Stop saving, so that the next server restores the current claims.
    for (const id of [...this.#all.keys()]) this.end(id);
  }

  async #resume({ agent, id, pid, root, claims, lost }: SavedSession): Promise<void> {
    const known = this.of(agent, id);
    if (known === undefined) return;
    const { session, edits } = known;
    if (pid !== undefined) known.pid = pid;
    if (root !== undefined) session.checkout = new Checkout(root);
    const renamed = (names: readonly string[]): string[] =>
      names.map((name) => session.checkout?.renamed(name) ?? name);
    const again = claims.map(({ paths: kept, purpose, isEdit }) => {
      const paths = renamed(kept);
      return (isEdit ? edits.add(paths) : session.holdNamed(paths, purpose)).catch((error: unknown) => {
        warnUnless('restoring a claim', isQuorateError)(error);
        session.lose(paths);
      });
    });
    await Promise.all(again);
    session.lose(renamed(lost));
  }

  #forget(id: string): void {
    clearTimeout(this.#all.get(id)?.idle);
    this.#all.delete(id);
  }

  #endDead(): void {
    for (const [id, { pid }] of this.#all) if (pid !== undefined && !isAlive(pid)) this.end(id);
  }
}
