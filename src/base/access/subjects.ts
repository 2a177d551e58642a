/** What an operator can do about one user. All that a client causes carries its subject, and these methods follow that. */
import type { Value } from '../value.ts';
import type { Attribution } from './attribution.ts';

export interface SubjectUsage {
  readonly subject: string;
  readonly storedBytes: number;
  /** Its durable calls, runs and tasks that have not ended. */
  readonly openWork: number;
}

export interface SubjectOptions {
  readonly signal?: AbortSignal | undefined;
  /** Gets each home that does not answer. Without it, the call does the others, and rejects with `NO_QUORUM` and their names. */
  readonly onAbsent?: ((home: string) => void) | undefined;
}

export interface SubjectDataOptions extends SubjectOptions {
  /**
   * The kinds whose agents `KIND/SUBJECT` and `KIND/SUBJECT/…` belong to the user, besides those in which the user has
   * called such an agent. One in which another user has stored anything is kept in any case.
   * Default: all, except those in which the user has called only agents with other names, such as `shop/main`.
   * For a subject of digits only it is none, because `order/42` is not user 42's.
   */
  readonly kinds?: readonly string[] | undefined;
}

/**
 * `key` is that of a task in its queue or of an entry in its map, or the name of an agent's list. A `message` is delayed,
 * or in a channel to another home, and is named by the run that it starts or answers, or by its topic.
 */
export interface SubjectItem {
  readonly type:
    | 'agent'
    | 'list'
    | 'run'
    | 'signal'
    | 'task'
    | 'stream'
    | 'document'
    | 'entry'
    | 'counter'
    | 'answer'
    | 'message'
    | 'round';
  readonly name: string;
  readonly key?: string;
  /** The linked peer that has reported it, if any. */
  readonly link?: string;
}

export interface ExportedItem extends SubjectItem {
  /** A list or a stream has one for each of its items, and a run one for each event. A document is a Yjs update. */
  readonly value?: Value;
  /** It may have the data of others, so its value is left out. */
  readonly isShared?: true;
}

export interface Erasure {
  /** How many things were deleted. An agent counts once with all that it has. */
  readonly erased: number;
  /** `shared`: it may have the data of others. `open`: it is being undone, or other work needs it, so erase again later. */
  readonly kept: readonly (SubjectItem & { readonly reason: 'shared' | 'open' })[];
}

export interface EndWorkOptions {
  /** `cancel` cancels all open calls, runs and tasks of the subject, and undoes their steps. `keep` leaves them all. */
  readonly work?: 'cancel' | 'keep' | undefined;
}

export interface BanOptions extends EndWorkOptions, Attribution {
  /**
   * `suspend`, the default, keeps the subject's alarms from ringing until `unban`. `delete` ends them for good, and
   * cancels the calls of those that have rung. A ban that keeps any of the subject's work refuses this option.
   */
  readonly alarms?: 'suspend' | 'delete' | undefined;
}

/** What a release before 0.3.0 has stored counts for nobody. */
export interface Subjects {
  /**
   * Lists the subjects that store most, the largest first, or only the given one. `limit` is 20 by default, and at most
   * 100. With homes, it adds up the use of those that are among the largest in any home.
   */
  usage(
    options?: SubjectOptions & { readonly subject?: string | undefined; readonly limit?: number | undefined },
  ): Promise<readonly SubjectUsage[]>;
  /** Yields all that `erase` would delete, and names what it would keep. The user may go on writing meanwhile. */
  export(subject: string, options?: SubjectDataOptions): AsyncGenerator<ExportedItem, void>;
  /**
   * Revokes a subject's tokens, cancels its work, and deletes its calls, runs, tasks, their streams, and kept answers.
   * It can be repeated. To keep the user from coming back, `ban` first.
   *
   * @remarks
   * **It deletes an agent, topic, document or map entry only if that is the user's alone:** the subject has stored
   * something in it, no other subject has, and it is named after the subject. The key of an agent must begin with the
   * subject, as in `chat/ada` and `chat/ada/7`, after the home if it has one. Then the user's other agents of that kind go
   * too. Any other name must have the subject between its slashes. The rest is listed in `kept`.
   *
   * **It crosses links.** A peer that is away counts as absent, and erases when it is back. At a hub, and at a site with
   * an `offer`, it reaches only the work that this mesh has sent there for the user.
   *
   * Backups and the archive keep what they have. The subject's name stays with its limits for an hour.
   */
  erase(subject: string, options?: SubjectDataOptions): Promise<Erasure>;
}
