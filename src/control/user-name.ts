import { userInfo } from 'node:os';
import { attempt, isSystemError } from '../base/catching.ts';

/** Returns the user's name, or the user id if the user has no passwd entry, as in some containers. */
export function userName(): string {
  return attempt(() => userInfo().username, isSystemError) ?? `user ${process.getuid?.()}`;
}
