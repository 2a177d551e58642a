import type { GroupOrdering } from '../../../protocols/store/group/group-ordering.ts';

/** A page has no archive, so nothing can replace its group. */
export class GroupTenure {
  readonly stop: () => Promise<void>;

  constructor(_assembly: unknown, ordering: GroupOrdering) {
    this.stop = () => ordering.stop();
  }

  readonly onLeftBlank = (): void => undefined;
  readonly requireNotReplaced = (): void => undefined;
}
