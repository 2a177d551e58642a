/** The service of `mesh.operationsLog`. */

import { unguarded } from '../../agents/shared/guard/guard.ts';
import { HomeOperationsLog } from '../../work/operations-log/home-log.ts';
import { OperationsLogReducer } from '../../work/operations-log/reducer.ts';
import { defineService } from '../service.ts';
import type { Needs, Parts } from '../service-parts.ts';

export const operationsLogService = defineService({
  name: 'operations log',
  reducers: () => [new OperationsLogReducer()],
  // An entry changes no agent, and names the node that has sent it.
  guards: unguarded('operations'),
  start: ({ options }, { homes }: Needs<'homes'>): Pick<Parts, 'operationsLog'> => ({
    operationsLog: new HomeOperationsLog(homes, options.logger),
  }),
});
