/** The result of one health check of a node, with advice if there is a problem. */
export interface Finding {
  /** The name of the check, such as `disk` or `agreement`. `mesh.health()` has at most one finding per check. */
  readonly check: string;
  readonly level: 'ok' | 'warn' | 'fail';
  readonly found: string;
  /** What to do about the problem. Absent if the level is `ok`. */
  readonly advice?: string;
  /** Set if this problem makes the node not ready for work. */
  readonly unready?: true;
  /** When the condition began, in milliseconds since 1970. Absent for a one-time check. */
  readonly since?: number;
}

/** The liveness and readiness of a node. */
export interface NodeHealth {
  /** False once the node has stopped. The process must then be restarted. */
  readonly alive: boolean;
  /** True if the node can perform all its functions. */
  readonly ready: boolean;
  /** The current problems, most severe first. */
  readonly findings: readonly Finding[];
}

export const ok = (check: string, found: string): Finding => ({ check, level: 'ok', found });

export const warn = (check: string, found: string, advice: string): Finding => ({
  check,
  level: 'warn',
  found,
  advice,
});

export const fail = (check: string, found: string, advice: string): Finding => ({
  check,
  level: 'fail',
  found,
  advice,
});

/** Creates a failed finding that also marks the node as not ready. */
export const unready = (check: string, found: string, advice: string): Finding => ({
  ...fail(check, found, advice),
  unready: true,
});

/** Formats a quorum for a finding: "1 is needed", "3 are needed". */
export const needed = (quorum: number): string => `${quorum} ${quorum === 1 ? 'is' : 'are'} needed`;
