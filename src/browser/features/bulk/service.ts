/** A page makes no bulk changes. */
import { QuorateError } from '../../../base/errors.ts';

async function progress(): Promise<never> {
  throw new QuorateError('NOT_PERMITTED', 'This node makes no bulk changes. Use a server.');
}

export const bulkService = {
  name: 'bulk changes',
  start(_: unknown, { workflows }: { readonly workflows: object }) {
    Object.assign(workflows, { progress });
    return { bulk: {} };
  },
};
