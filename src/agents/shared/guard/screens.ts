/**
 * Holds what members say to each other to the rules. The validators guard what is stored, but entries, registrations and
 * messages pass no validator. So each node ignores those of a node that speaks for a kind whose hosts it is not among.
 */
import type { NodeId } from '../../../base/identity/node-id.ts';
import { fieldOf } from '../../../base/thrown-fields.ts';
import type { Value } from '../../../base/value.ts';
import { documentOfKey } from '../../../protocols/documents/holders.ts';
import type { LocalRegistry } from '../../../protocols/registry/local-registry.ts';
import type { SharedEntries } from '../../../protocols/sharing/shared-entries.ts';
import { kindAbove } from '../../../work/host-lists.ts';
import { agentOfKey, isKindKey, kindOfKey } from '../hosts/entries.ts';
import type { Policies } from '../policy/policies.ts';

interface Parts {
  readonly entries: SharedEntries;
  readonly registry: Pick<LocalRegistry, 'gates' | 'review'>;
}

export function screenBy(policies: Policies, { entries, registry }: Parts): void {
  const allowsAgent = (node: NodeId, id: string, kind: unknown): boolean =>
    policies.allows(node, kindAbove(id)) && (typeof kind !== 'string' || policies.allows(node, kind));
  const admitsEntry = (author: NodeId, key: string, value: Value): boolean => {
    if (isKindKey(key)) return policies.allows(author, kindOfKey(key));
    // This node must see its own specs and documents in order to give them up.
    if (author === policies.self) return true;
    const id = agentOfKey(key);
    if (id !== undefined) return allowsAgent(author, id, fieldOf(value, 'kind'));
    return policies.allows(author, kindAbove(documentOfKey(key) ?? ''));
  };
  registry.gates.push({
    check: (id) => void policies.require(id),
    admits: ({ node, id, kind }) => allowsAgent(node, id, kind),
  });
  entries.screen(admitsEntry);
  policies.on('hosts', () => {
    entries.screen(admitsEntry);
    registry.review();
  });
}
