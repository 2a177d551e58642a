/** A command that runs while a lock is held. If the lock is lost, the command and its children are terminated. */
import { type ChildProcess, spawn } from 'node:child_process';
import { constants } from 'node:os';

export class HeldCommand {
  /**
   * Resolves with the exit code, following shell conventions: 128 plus the signal number after a signal, 127 if the
   * command was not found, and 126 if it could not be started.
   */
  readonly ended: Promise<number>;
  /** Why the command could not be started. Set before `ended` resolves. */
  failure: string | undefined;
  readonly #child: ChildProcess;
  /** Whether the command gets its own process group. It must stay in ours if it may read from the terminal. */
  readonly #ownGroup = process.stdin.isTTY !== true;
  #ending = false;
  #killer: NodeJS.Timeout | undefined;

  constructor(program: string, args: readonly string[], env: Readonly<Record<string, string>>) {
    this.#child = spawn(program, args, {
      stdio: 'inherit',
      env: { ...process.env, ...env },
      detached: this.#ownGroup,
    });
    // If this process exits early (a second Ctrl-C), the command must not keep running.
    const onExit = (): void => this.#signal('SIGKILL');
    process.once('exit', onExit);
    this.ended = new Promise<number>((resolve) => {
      this.#child.once('error', (cause: NodeJS.ErrnoException) => {
        const isMissing = cause.code === 'ENOENT';
        this.failure = `'${program}' was not started: ${isMissing ? 'there is no such command' : cause.message}.`;
        resolve(isMissing ? 127 : 126);
      });
      this.#child.once('exit', (code, signal) => resolve(code ?? 128 + constants.signals[signal ?? 'SIGKILL']));
    }).finally(() => {
      process.off('exit', onExit);
      // If the command was terminated, also kill any processes that it left behind.
      if (this.#ending) this.#signal('SIGKILL');
      clearTimeout(this.#killer);
    });
  }

  /** Sends SIGTERM, without a deadline. */
  ask(): void {
    this.#signal('SIGTERM');
  }

  /** Sends SIGTERM, and then SIGKILL if the command is still running after `killAfterMs`. */
  end(killAfterMs: number): void {
    if (this.#ending) return;
    this.#ending = true;
    this.#signal('SIGTERM');
    this.#killer = setTimeout(() => this.#signal('SIGKILL'), killAfterMs);
  }

  #signal(signal: NodeJS.Signals): void {
    const { pid } = this.#child;
    if (pid === undefined) return; // It could not be started.
    try {
      process.kill(this.#ownGroup ? -pid : pid, signal);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error; // ESRCH: it has ended already.
    }
  }
}
