import { QuorateError } from '../../base/errors.ts';

export interface Why {
  readonly reason: 'unreachable' | 'denied' | 'no-bucket' | 'full' | 'busy' | 'unsupported' | 'damaged' | 'refused';
  /** The cause and the next step, without the last full stop. */
  readonly text: string;
}

/** It has no `cause`, because the errors of S3 can quote a signed request with its session token. */
export function unavailable(verb: string, location: string, key: string, { reason, text }: Why): QuorateError {
  const message = `The archive could not ${verb} ${location}/${key}: ${text}.`;
  return new QuorateError('ARCHIVE_UNAVAILABLE', message, { reason, location, key });
}

/** Keys can come from stored data, and must not lead out of the store. A folder to list ends with `/`, or is empty. */
export function checkKey(verb: string, location: string, key: string): void {
  if ((verb === 'list' ? /^([a-z\d-]+\/)*$/ : /^[a-z\d-]+(\/[a-z\d-]+)*$/).test(key)) return;
  throw unavailable(verb, location, key, { reason: 'refused', text: 'a name may have only a-z, 0-9 and -' });
}

/** Listings leave out what other programs have put there, such as `.DS_Store`. */
export const isName = (name: string): boolean => /^[a-z\d-]+$/.test(name);
