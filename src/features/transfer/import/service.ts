/** The validators' side of imports. The code that reads and sends lines is loaded by those who import. */

import { internal, ofKind, ofName } from '../../../agents/shared/guard/checks.ts';
import { guardsOf } from '../../../agents/shared/guard/guard.ts';
import { defineService } from '../../../node/service.ts';
import type { Needs } from '../../../node/service-parts.ts';
import { lastImports } from '../validator/import-agent.ts';
import type { Command } from '../validator/import-commands.ts';
import { ImportsReducer } from '../validator/import-reducer.ts';
import { showImportedAt } from './imported-at.ts';

export const importsService = defineService({
  name: 'imports',
  reducers: () => [new ImportsReducer()],
  guards: guardsOf<Command>({
    'imports.write': {
      hosts({ content }, sender) {
        if (content.type === 'agent') return ofName(content.name, sender) ?? ofKind(content.of, sender);
        if (content.type === 'document') return ofName(content.name, sender) ?? ofName(content.owner, sender);
        return undefined;
      },
      creates: ({ content: { type, name } }) => (type === 'agent' || type === 'document' ? [name] : []),
    },
    'imports.forget': internal,
  }),
  agentRows: [{ exist: (rows, agent) => rows.has(lastImports, [agent]), droppedBy: 'imports.forget' }],
  start(_, { agentPlugins }: Needs<'agentPlugins'>) {
    agentPlugins.push(showImportedAt);
  },
});
