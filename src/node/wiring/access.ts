/** The service of `mesh.access`: tokens and bans, and the export and erasure of a subject's data. */

import { unguarded } from '../../agents/shared/guard/guard.ts';
import { stopped } from '../../base/errors.ts';
import { LedgerReducer } from '../../work/endings/ledger-reducer.ts';
import { EndingsReducer } from '../../work/endings/reducer.ts';
import { accessOver } from '../access/mesh-access.ts';
import { defineService } from '../service.ts';
import type { Needs } from '../service-parts.ts';

type Needed = Needs<'platform' | 'coordination' | 'policies' | 'homes' | 'links' | 'definitions'> &
  Needs<'agents' | 'workflows' | 'streams' | 'documents' | 'warn' | 'operationsLog'> &
  Needs<'subjectData' | 'mentionErasers' | 'agentRows'>;

export const accessService = defineService({
  name: 'access',
  logsAs: 'coordination',
  reducers: ({ guard, endingPasses }) => [new EndingsReducer(guard, endingPasses), new LedgerReducer()],
  // Endings pass each command that they cause through the guard, and the ledger's index belongs to no kind.
  guards: unguarded('endings', 'ledger'),
  start(assembly, parts: Needed) {
    const { options, lifecycle } = assembly;
    const { platform, coordination, policies, homes, links, definitions } = parts;
    const { agents, workflows, streams, documents, subjectData, mentionErasers, agentRows, warn } = parts;
    const subjects = {
      homes,
      links,
      agents,
      workflows,
      streams,
      documents,
      subjectData,
      mentionErasers,
      agentRows,
      warn,
    };
    const stopping = new AbortController();
    lifecycle.add('access', () => stopping.abort(stopped()));
    const access = accessOver({
      ...assembly,
      self: platform.self,
      mesh: options.mesh,
      homes,
      links,
      stopping: stopping.signal,
      mirrorAccess: options.mirrorAccess === true,
      checksTokensAlone: options.link?.checkTokensAlone,
      member: platform.member,
      definitions,
      policies,
      subjects,
      operationsLog: parts.operationsLog,
      signAsNode: (bytes) => coordination.store.sign(bytes),
    });
    return { access, subjects };
  },
});
