/** A validator of 0.5.0 answers no roll call, and remembers no peer's votes. Nobody waits for it. */
import type { Member } from '../protocols/membership/membership.ts';

const firstFormat = 11;

export const lacksRollCall = (member: Pick<Member, 'formats'> | undefined): boolean =>
  member !== undefined && (member.formats?.state ?? 0) < firstFormat;
