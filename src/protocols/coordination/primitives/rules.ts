/** What each format has changed for locks, tasks, maps and the other primitives. */
import { defineRules } from '../../store/declare.ts';

export const primitiveRules = defineRules({
  /** The events of tasks say whether a task is still open, and carry small results. */
  taskOutcomes: 7,
  /** Keys and revocations are stored beyond the quota, so that a client which has filled it can be revoked. */
  accessReserve: 7,
  /** Decided proposals are listed by the time of their decision. */
  latestDecisions: 8,
  /** A map that stays empty leaves no row. */
  dropsEmptyMaps: 9,
  /** Nothing waits for a participant that is gone. */
  gone: 9,
  /** The validators also look for the deleted participants of a barrier with `onLost: 'wait'`, to tell health. */
  patientBarriers: 10,
  /** A task keeps its worker's longest silence, so that health knows what is usual in its queue. */
  quietTasks: 11,
  /** The pause of a queue says who made it, why and when, and paused queues are listed. */
  queuePauses: 11,
  /** A deleted participant breaks a barrier with `onLost: 'wait'`. */
  deletionsBreak: 12,
});
