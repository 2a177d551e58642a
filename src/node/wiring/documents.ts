/** The service of shared documents. */
import type { DocumentCommand } from '../../agents/shared/documents/commands.ts';
import { OrderedDocuments } from '../../agents/shared/documents/ordered-documents.ts';
import { DocumentsReducer } from '../../agents/shared/documents/reducer.ts';
import { hasDocument } from '../../agents/shared/documents/store.ts';
import { byName, ofNames, ofPrefix } from '../../agents/shared/guard/checks.ts';
import { guardsOf } from '../../agents/shared/guard/guard.ts';
import { type Finding, fail, warn } from '../../base/reporting/finding.ts';
import { printable } from '../../base/reporting/printable.ts';
import type { DocumentProblems } from '../../protocols/documents/documents.ts';
import { defineService } from '../service.ts';
import type { Needs } from '../service-parts.ts';
import { documentData } from '../subjects/data.ts';

const writing = { hosts: byName, creates: ({ name }: { readonly name: string }) => [name] };

export const documentsService = defineService({
  name: 'documents',
  logsAs: 'documents',
  reducers: () => [new DocumentsReducer()],
  guards: guardsOf<DocumentCommand>({
    'documents.append': writing,
    'documents.compact': writing,
    'documents.delete': byName,
    'documents.exempt': ({ names }, sender) => ofNames(names, sender),
    'documents.mark': ({ name }, sender) => ofPrefix(name, sender),
    'documents.disown': ({ name, scope }, sender) => ofPrefix(scope === 'agent' ? `${name}/` : name, sender),
  }),
  agentRows: [{ exist: hasDocument, deletion: (name) => ({ kind: 'documents.disown', name, scope: 'agent' }) }],
  start(assembly, { platform, policies, entries }: Needs<'platform' | 'policies' | 'entries'>, later) {
    const updateLog = new OrderedDocuments({ policies, clock: assembly.clock, entries, homes: () => later.homes });
    const documents = platform.documents({ ...assembly, logger: assembly.options.logger, entries, updateLog });
    return { updateLog, documents };
  },
  stop: ({ documents }) => documents.stop(),
  findings: ({ documents }) => ofDocuments(documents.problems()),
  fills: ({ documents }) => documents.fills(),
  subjectData: [documentData],
});

/** The refused documents that a finding names. It counts the rest. */
const maxNamed = 5;

function* ofDocuments({ content, closed, awareness }: DocumentProblems): Generator<Finding> {
  const reasons = ({ length }: readonly string[]): string => (length > 1 ? `, for ${length} reasons` : '');
  if (content[0] !== undefined)
    yield fail('documents', `documents cannot be saved or shared${reasons(content)}`, printable(content[0]));
  else if (closed[0] !== undefined)
    yield warn(
      'documents',
      `edits of documents stay on this node${reasons(closed)}`,
      printable(closed.slice(0, maxNamed).join(' ')),
    );
  else if (awareness[0] !== undefined)
    yield warn('documents', 'an awareness state is not shared', printable(awareness[0]));
}
