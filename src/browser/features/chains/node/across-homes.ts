/** The build for pages has no tools for operators. */

import { QuorateError } from '../../../../base/errors.ts';

function refuse(): Promise<never> {
  return Promise.reject(
    new QuorateError('NOT_PERMITTED', "A page cannot read or stop a chain. Use a server's process."),
  );
}

export { refuse as readTree, refuse as stopChain };
