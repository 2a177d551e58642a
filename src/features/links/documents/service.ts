/** The services that let documents cross links. */
import { defineService } from '../../../node/service.ts';
import type { Needs } from '../../../node/service-parts.ts';
import { canLink, lazyCode } from '../node/lazy-code.ts';
import type { NodeLinks } from '../node/node-links.ts';

type WithLinks<Needed> = Needed & { readonly links: NodeLinks };

export const siteDocumentsService = defineService({
  name: 'documents of the hub',
  logsAs: 'documents',
  start(assembly, { links, documents }: WithLinks<Needs<'documents'>>) {
    const { mode, logger } = assembly.options;
    // A partner has validators of its own: a hub must not be able to read or delete what they keep.
    if (!canLink || links.site === undefined || mode !== 'hybrid') return;
    documents.useHub(async () => {
      const { SiteDocuments } = await lazyCode.siteDocuments();
      return (copies) => new SiteDocuments({ ...assembly, links, logger }, copies);
    });
  },
  unsent: {
    async inDirectory(path, cipher) {
      return { noun: 'document', count: await (await lazyCode.unsentDocuments()).countUnsent(path, cipher) };
    },
  },
});

export const hubDocumentsService = defineService({
  name: 'documents of sites',
  logsAs: 'documents',
  start({ lifecycle, clock }, parts: WithLinks<Needs<'documents' | 'updateLog' | 'access' | 'subjects'>>) {
    const { links, documents, updateLog, access } = parts;
    if (links.site !== undefined) return;
    let served: { stop(): void } | undefined;
    lifecycle.add('documents of sites', () => served?.stop());
    links.whenUsed(async () => {
      const { HubDocuments } = await lazyCode.hubDocuments();
      served = new HubDocuments({
        links,
        documents,
        updateLog,
        gate: access.gate,
        subjects: { ...parts.subjects, clock },
      });
    });
  },
});
