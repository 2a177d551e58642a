/**
 * Claims: reserve the files and other resources that you are going to change, and hold them until you are done.
 *
 * A claim locks many resources at once, named by patterns. Two claims conflict if some path matches both. A claim gets
 * all of its paths or waits, and later conflicting claims queue behind it. Like a lock, a claim has a fencing token and
 * a lease that is renewed automatically.
 */
import type { NodeId } from '../../../../base/identity/node-id.ts';
import type { ReadOptions } from '../../../store/options.ts';
import type { Grant, LockOptions } from '../locks/locks.ts';

export interface Claims {
  /**
   * Waits until no other claim overlaps these paths, then holds them until they are released or the lease is lost.
   *
   * Paths are relative to a base that all callers agree on, such as the root of a repository. `*` matches any
   * characters except slashes, `?` matches one, `**` matches any folders, and `{a,b}` matches `a` or `b`. A path
   * without wildcards covers everything inside it: `src` covers `src/auth/login.ts`. Any other text works as a name,
   * such as `port:3000`. A call takes at most 64 paths of up to 256 characters each.
   *
   * Rejects with `TIMED_OUT`, which names the holder and its purpose (`data.agent`, `data.purpose`, `data.holder`).
   * Also rejects with `LIMIT_EXCEEDED`, `INVALID_ARGUMENT`, the reason of `signal`, or the errors of any command
   * (`NO_QUORUM`, `UNKNOWN_OUTCOME` …).
   *
   * @remarks
   * Claims are advisory, and are granted as a whole. A waiting claim blocks later claims on the same paths, unless
   * their owner holds paths that it needs, which would be a deadlock. The claims of a process that has exited are
   * released when a validator notices.
   *
   * @example
   * await using claim = await mesh.coordination.claim(['src/auth', 'port:3000'], { purpose: 'rewrite the login' });
   */
  claim(paths: readonly string[], options: ClaimOptions): Promise<Claim>;
  /**
   * Returns the claims that are held, then those that wait, in order. Rejects like any read.
   *
   * @example
   * const [other] = await mesh.coordination.claims({ overlapping: 'src/auth/login.ts' });
   * if (other !== undefined) console.log(`${other.agent} works on it: ${other.purpose}`);
   */
  claims(options?: ClaimsOptions): Promise<readonly ClaimStatus[]>;
}

export interface ClaimOptions extends LockOptions {
  /** Why you need the paths; shown to others who want them. At most 256 characters. */
  readonly purpose: string;
  /** The agent that the claim is for, shown to others. */
  readonly agent?: string;
  /**
   * The owner, such as a session id. Claims with the same owner never conflict, whichever nodes hold them. Any member
   * can read and use this value. Default: none.
   */
  readonly owner?: string;
}

export interface ClaimsOptions extends ReadOptions {
  /** Returns only claims that overlap this path or pattern. */
  readonly overlapping?: string;
}

/** A held claim. Disposing of it releases its paths. */
export interface Claim extends Grant {
  readonly paths: readonly string[];
  readonly purpose: string;
  /**
   * Waits for more paths and adds them to this claim, which increases `token`. Rejects like `claim`, and then keeps the
   * paths that it had. Two holders that wait for each other's paths both time out. To avoid that, claim everything at
   * once.
   */
  add(paths: readonly string[], options?: Pick<ClaimOptions, 'timeoutMs' | 'wait' | 'signal'>): Promise<void>;
}

/** A claim as others see it. */
export interface ClaimStatus {
  readonly paths: readonly string[];
  readonly purpose: string;
  readonly agent: string | undefined;
  readonly owner: string | undefined;
  readonly node: NodeId;
  /** Undefined while the claim is waiting. */
  readonly token: number | undefined;
  /** When the lease or the wait ends unless it is renewed, in agreed time (milliseconds since 1970). */
  readonly until: number;
}
