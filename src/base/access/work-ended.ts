/** The refusal of work for a subject that is banned, or whose work was ended while this was on its way. */
import { type ErrorData, QuorateError } from '../errors.ts';

export function workEnded(data: ErrorData): QuorateError {
  const text = data['isBanned']
    ? 'This user is banned, so the work was not stored. An operator can lift that with mesh.access.unban.'
    : "This user's access was revoked while the work was on its way, so it was not stored. Send it again if it is still wanted.";
  return new QuorateError('NOT_PERMITTED', text, { ...data, reason: 'revoked' });
}
