/** A command that runs while a lock is held. If the lock is lost, the command and its children are terminated. */
import { type ChildProcess, spawnSync } from 'node:child_process';
import { constants } from 'node:os';
import { join } from 'node:path';
// On Windows, it also starts batch files such as npm.cmd, and quotes their arguments.
import { spawn } from 'cross-spawn';
import { systemOf } from '../base/system.ts';

export class HeldCommand {
  /**
   * Resolves with the exit code, following shell conventions: 128 plus the signal number after a signal, 127 if the
   * command was not found, and 126 if it could not be started.
   */
  readonly ended: Promise<number>;
  /** Why the command could not be started, or not be ended whole. Set before `ended` resolves. */
  failure: string | undefined;
  readonly #child: ChildProcess;
  readonly #hasSignals = systemOf().hasSignals;
  /** Whether the command gets its own process group. It must stay in ours if it may read from the terminal. */
  readonly #ownGroup = this.#hasSignals && process.stdin.isTTY !== true;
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

  /** Sends SIGTERM, without a deadline. On Windows the command shares the console, and has got the Ctrl-C from it. */
  ask(): void {
    if (this.#hasSignals) this.#signal('SIGTERM');
  }

  /** Sends SIGTERM, and then SIGKILL if the command is still running after `killAfterMs`. On Windows it ends at once. */
  end(killAfterMs: number): void {
    if (this.#ending) return;
    this.#ending = true;
    this.#signal('SIGTERM');
    this.#killer = setTimeout(() => this.#signal('SIGKILL'), killAfterMs);
  }

  #signal(signal: NodeJS.Signals): void {
    const { pid } = this.#child;
    if (pid === undefined) return; // It could not be started.
    if (!this.#hasSignals) {
      this.#endTree(pid);
      return;
    }
    try {
      process.kill(this.#ownGroup ? -pid : pid, signal);
    } catch (error) {
      // It has ended already. macOS says EPERM for a group in which all have ended, until they are reaped.
      const { code } = error as NodeJS.ErrnoException;
      if (code !== 'ESRCH' && !(code === 'EPERM' && this.#ownGroup && systemOf().name === 'macos')) throw error;
    }
  }

  /** Ends the command and its descendants on Windows. It blocks, because it must also work while this process exits. */
  #endTree(pid: number): void {
    // Once the command has ended, its id may be another process's.
    if (this.#child.exitCode !== null || this.#child.signalCode !== null) return;
    // By its full path, because Windows would look in the current folder first.
    const taskkill = join(process.env['SystemRoot'] ?? 'C:\\Windows', 'System32', 'taskkill.exe');
    const options = { stdio: 'ignore', windowsHide: true, timeout: 10_000 } as const;
    if (spawnSync(taskkill, ['/pid', String(pid), '/T', '/F'], options).status === 0) return;
    this.#child.kill('SIGKILL');
    this.failure = `taskkill did not end the processes that the command, process ${pid}, has started. Some may still run.`;
  }
}
