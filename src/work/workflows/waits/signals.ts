/** The waits of `flow.event` and `flow.approve`. Anybody may end one, by a request to its run. */
import { abortCode } from '../failures.ts';
import { approvals, events } from '../journal/rows/waits.ts';
import type { WaitKind } from '../wait-kind.ts';

const unanswered = ['TIMED_OUT', abortCode];

export const eventWait: WaitKind = {
  name: events.name,
  holdings: [],
  withdraw: undefined,
  waitsFor: undefined,
  meaningOfNote: undefined,
  agentOfNote: undefined,
  timeout: 'chosen',
  searchedBy: 'nobody',
  readGathering: undefined,
  status: { delay: 'event', listedAs: 'event', needsPerson: false, explain: undefined },
  step: { kind: 'event', show: () => ({}) },
  rerun: { freedBy: undefined, blamedFor: { done: [], failed: unanswered } },
  namedBy: undefined,
  onDeletion: 'keepsWaiting',
  acrossHomes: 'direct',
  acrossLink: 'works',
};

export const approvalWait: WaitKind = {
  ...eventWait,
  name: approvals.name,
  status: { delay: 'approval', listedAs: 'approval', needsPerson: true, explain: undefined },
  step: { kind: 'approval', show: () => ({}) },
  // A denial is stored as an answer, and then thrown.
  rerun: { freedBy: undefined, blamedFor: { done: ['NOT_PERMITTED'], failed: unanswered } },
};
