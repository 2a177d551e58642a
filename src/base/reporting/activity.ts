/** What the nodes remember of their recent runs. It is only in memory, and is fetched from them on demand. */
import type { Finding } from './finding.ts';

/** A series has `seriesLength` values, the oldest first. Each covers `stepMs`, and the last is still growing. */
export const stepMs = 10_000;
export const seriesLength = 90;

/** The recent runs of a kind of agents, or of a workflow. */
export interface KindActivity {
  readonly sort: 'kind' | 'workflow';
  readonly name: string;
  /** The runs that have ended, including those that failed. */
  readonly calls: readonly number[];
  readonly failures: readonly number[];
  /** How long those runs had waited for their turn, on average. */
  readonly waitMs: readonly number[];
  /** The runs that were waiting for their turn. */
  readonly backlog: readonly number[];
}

/** The recent failures of one action or workflow that have the same `errorGroupOf` and release. */
export interface ErrorGroup extends Pick<KindActivity, 'sort' | 'name'> {
  /** For an action, this is `KIND.ACTION`. */
  readonly workflow: string;
  readonly error: string;
  readonly release?: string | undefined;
  readonly count: number;
  /** The latest run, and how long ago it failed. */
  readonly run: string;
  readonly agoMs: number;
  /** False for routine refusals, of which health has said nothing during the series. */
  readonly isTrouble: boolean;
}

export interface SilentNode {
  readonly node: string;
  readonly why: string;
}

export interface MeshActivity {
  readonly kinds: readonly KindActivity[];
  /** The most frequent first. */
  readonly errors: readonly ErrorGroup[];
  /** The nodes whose runs are missing. */
  readonly silent: readonly SilentNode[];
}

export interface MeshFindings {
  readonly nodes: readonly { readonly node: string; readonly findings: readonly Finding[] }[];
  readonly silent: readonly SilentNode[];
}

/** Asks all members. It checks no grants, so only operations of administration may show its answers. */
export interface Survey {
  activity(signal?: AbortSignal): Promise<MeshActivity>;
  /** Resolves with the findings of all other nodes. */
  findings(signal?: AbortSignal): Promise<MeshFindings>;
  /** Resolves with the stored ids of the runs that hang, on the nodes that answer. */
  haltedRuns(signal?: AbortSignal): Promise<string[]>;
}

/** The id under which each node answers the methods of `Survey` for itself. */
export const surveyId = 'quorate\tsurvey';

/** A mesh has its `Survey` under this key. */
export const survey: unique symbol = Symbol.for('quorate.survey');

export const surveyOf = (mesh: object): Survey => (mesh as { readonly [survey]: Survey })[survey];
