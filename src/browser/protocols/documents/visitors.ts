/** A page accepts no connections, so it has no clients. */
import { QuorateError } from '../../../base/errors.ts';

export class Visitors {
  visit(): never {
    throw new QuorateError('INVALID_ARGUMENT', 'A page cannot serve clients. Use documents.open.');
  }
}
