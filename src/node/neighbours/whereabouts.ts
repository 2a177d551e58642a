/** Tells the user when a node's data is not where its options suggest, or when the machine has other data of its mesh. */
import type { Logger } from '../../base/reporting/log.ts';

export interface Whereabouts {
  readonly mesh: string;
  /** The directory that the user gave. */
  readonly dataDir: string | undefined;
  readonly validatorDir: string | undefined;
  /** Whether the node that owns the validator's directory is running. */
  readonly isOwnerRunning: boolean;
  /** The validator's directory of another set that is running, or that this node has just declined to use. */
  readonly otherDir: string | undefined;
}

export function tellWhereabouts(
  { mesh, dataDir, validatorDir, isOwnerRunning, otherDir }: Whereabouts,
  logger: Pick<Logger, 'info' | 'warn'>,
): void {
  if (validatorDir === undefined) return;
  if (dataDir !== undefined && dataDir !== validatorDir) {
    logger[isOwnerRunning ? 'info' : 'warn'](
      `The data of mesh '${mesh}' is in ${validatorDir}, not in ${dataDir}, because the nodes of this machine share one validator. Keep that directory, and back it up. For separate data, use an empty dataDir with another mesh name or QUORATE_STATE_DIR.`,
      { path: validatorDir },
    );
  }
  if (otherDir !== undefined) {
    logger.warn(
      `This node uses the data in ${validatorDir}. This machine has other data of mesh '${mesh}' in ${otherDir}, and the two stay separate. To use that data, give its path as dataDir, or start with a new dataDir while only its nodes run.`,
      { path: validatorDir, other: otherDir },
    );
  }
}
