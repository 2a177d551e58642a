import type { WaitKind } from '../wait-kind.ts';
import { auctionWait } from './auction.ts';
import { barrierWait } from './barrier.ts';
import { lockWait } from './lock.ts';
import { approvalWait, eventWait } from './signals.ts';
import { voteWait } from './vote.ts';

/** The kinds of wait that belong to no feature. `features/waits.ts` adds the others. */
export const coreWaits: readonly WaitKind[] = [eventWait, approvalWait, lockWait, barrierWait, voteWait, auctionWait];
