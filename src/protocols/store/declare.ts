/**
 * Declares tables and commands in the store. `store.ts` is the other half of its interface, which uses them.
 *
 * A `table` names a kind of row. A `RowReducer` gives the schemas of its commands and queries, and applies them to its
 * tables. Every validator runs it on the same commands, so it has no clock, randomness or I/O except through its
 * context. It answers with `done` or `refused`. A `Reducer` does the same for a small state that stays in memory.
 */
export {
  type Answer,
  type Claimant,
  type CommandContext,
  type Context,
  done,
  never,
  personPrefix,
  type RunCall,
  refused,
  type Voice,
} from './machine/context.ts';
export {
  corrected,
  correctedTopic,
  type Dates,
  dateAt,
  endOfDelay,
  type SetBack,
  timeOfDate,
} from './machine/dates.ts';
export { hasRetention, hasTimer } from './machine/deadlines.ts';
export { defineRules, type Follows, type Rule } from './machine/formats.ts';
export { maxLeaseMs, maxNameLength, maxThings, maxValueBytes, minLeaseMs, strongIdsCap } from './machine/limits.ts';
export type { Reducers } from './machine/machine.ts';
export { isCrowded } from './machine/quota.ts';
export type { Reducer } from './machine/reducer.ts';
export { Room } from './machine/room.ts';
export type {
  Fill,
  GuardContext,
  Leases,
  QuotaClass,
  RowCommandContext,
  RowContext,
  RowDeadline,
  RowReducer,
} from './machine/row-reducer.ts';
export { referencesIn } from './machine/row-store.ts';
export {
  type ChargedRows,
  type Payer,
  type RangeOptions,
  type RowReader,
  type Rows,
  type Share,
  type Sort,
  type Table,
  table,
  uncharged,
} from './machine/rows.ts';
export { storeRules } from './machine/rules.ts';
export { endHolding, onSession, renewed, sessionEndOf } from './machine/sessions.ts';
export {
  bytes,
  bytesOf,
  decodedAs,
  frameAs,
  integer,
  isStoredValue,
  knownNode,
  name,
  node,
  row,
  storedValue,
  trace,
  whole,
} from './machine/shapes.ts';
export { aliasesOf, largestSubjects, mayOpenWork, nextThing, shareOf, someSharers, useOf } from './machine/shares.ts';
export { kindsOf, since } from './machine/since.ts';
