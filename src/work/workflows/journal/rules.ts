/** What each format has changed for the journal. */
import { defineRules } from '../../../protocols/store/declare.ts';

export const journalRules = defineRules({
  /** A rerun takes over the patches and the questions of its original, and a run that gets stuck has an event. */
  patches: 8,
  /** A run that is being undone never gets stuck, even if its owner has not heard of the cancellation yet. */
  undoingGoesOn: 9,
  /** A worker takes only so many runs, and can park the run of a workflow. */
  backlogs: 9,
  /** A worker without runs can stay registered without a lease. */
  restingWorkers: 9,
  /** A worker can announce its workflows in pages. */
  catalogs: 10,
  /** The backlogs of links and of senders are counted, and held to the free room. */
  fairBacklogs: 10,
  /** A rerun copies the date at which its original began, if it reuses outcomes that may depend on that. */
  beginnings: 10,
  /** One command can start several calls of an agent, or end several that are stored. */
  sharedCommits: 10,
  /** Failed runs have an index, and lists can give their errors. */
  failureIndex: 10,
  /** Runs know their chain, which can be limited and stopped. */
  chains: 10,
  /** The deletion of an agent starts the `onDelete` of its kind. */
  cleanups: 11,
  /** A worker's offer has its time, and an interrupted run prefers the newest workers. */
  datedOffers: 11,
  /** Signals and approvals for a run that has failed or was cancelled reach its open rerun, and it is kept for that. */
  successors: 11,
  /** The lowest turn has no row in its lane. */
  fewerLanes: 11,
  /**
   * A rerun or retry, and its children and callees, can keep the keys of an earlier try. A retry keeps its position in
   * its sender's inbox. A reading has no retry.
   */
  keptKeys: 12,
});
