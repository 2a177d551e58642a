/** What commands and integrations write to. */

/** The output of a command. Tests replace it to capture the text. */
export interface Terminal {
  readonly out: (text: string) => void;
  readonly err: (text: string) => void;
  /** Returns a promise while `out` waits for a slow reader. It resolves when that has caught up, or has gone. */
  readonly drained?: () => Promise<void> | undefined;
  /** Whether the output supports redrawing and colours. */
  readonly isTty: boolean;
  readonly columns: number;
  /** Default: 24. */
  readonly rows?: number;
  /**
   * Calls `listener` for each key (`q`, `down`, `ctrl-c`) until the returned function is called. Absent if standard
   * input is not a terminal.
   */
  readonly onKey?: ((listener: (key: string) => void) => () => void) | undefined;
}

/** The terminal that a command runs in. */
export interface Shell {
  readonly terminal: Terminal;
  /** Aborts on Ctrl-C. */
  readonly interrupted: AbortSignal;
}
