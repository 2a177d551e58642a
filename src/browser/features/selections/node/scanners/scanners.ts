/** Selections are for operators, so a page leaves their code out. */
import { QuorateError } from '../../../../../base/errors.ts';

function refuse(): never {
  throw new QuorateError(
    'NOT_PERMITTED',
    'A node in a web page has no select. Use list or find, or select on a server.',
  );
}

export const scannersOf = () => ({ workflows: refuse, agents: refuse, tasks: refuse, schedules: refuse });
