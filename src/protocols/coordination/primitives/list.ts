/** Every coordination primitive. The machine's reducers, `Coordination` and its scopes all follow from this list. */
export { atoms } from './atoms/primitive.ts';
export { auctions } from './auctions/primitive.ts';
export { barriers } from './barrier/primitive.ts';
export { claims } from './claims/primitive.ts';
export { locks } from './locks/primitive.ts';
export { names } from './names/primitive.ts';
export { proposals } from './proposals/primitive.ts';
export { quotas } from './quotas/primitive.ts';
export { stateMachines } from './state-machines/primitive.ts';
export { tasks } from './tasks/primitive.ts';
