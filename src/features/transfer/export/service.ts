/** The validators' side of exports. The code that makes lines is loaded by those who export. */

import type { Assembly } from '../../../node/parts.ts';
import { defineService } from '../../../node/service.ts';
import type { Needs } from '../../../node/service-parts.ts';
import type { Selections } from '../../selections/service.ts';
import { ExportsReducer } from '../validator/export-reducer.ts';

type Needed = Needs<'agents' | 'homes' | 'hosts'> & { readonly selections: Selections };
export type ExportParts = Needed & Pick<Assembly<unknown>, 'options' | 'clock'>;

/** `mesh.agents` has a function under this key, so that printing it cannot show the keys among the options. */
const exportParts: unique symbol = Symbol.for('quorate.exportParts');

export const exportPartsOf = ({ agents }: { readonly agents: object }): ExportParts =>
  Reflect.get(agents, exportParts)();

export const exportsService = defineService({
  name: 'exports',
  reducers: () => [new ExportsReducer()],
  start({ options, clock }, { agents, homes, hosts, selections }: Needed) {
    Object.assign(agents, { [exportParts]: (): ExportParts => ({ agents, homes, hosts, selections, options, clock }) });
  },
});
