/** A page leaves the validator out for its size. The asker's own schema still checks each answer. */
import type * as inNode from '../../../../features/rounds/records/json-validator.ts';

export const issuesIn: typeof inNode.issuesIn = async () => [];
