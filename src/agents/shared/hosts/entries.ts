/** The keys under which nodes tell each other, in the shared entries, what they host. Pure. */
import type { AgentId, Value } from '../../../base/value.ts';
import { type EntryKey, entryKeys } from '../../../protocols/sharing/entry-keys.ts';

const kindPrefix = entryKeys.kind.prefix;
const agentPrefix = entryKeys.spec.prefix;
/** The key of a node's `Report`. */
export const reportKey: EntryKey = entryKeys.supervisor;

export const kindKey = (kind: string): EntryKey => entryKeys.kind(kind);
export const isKindKey = (key: string): boolean => key.startsWith(kindPrefix);
export const kindOfKey = (key: string): string => key.slice(kindPrefix.length);
export const specKey = (id: AgentId): EntryKey => entryKeys.spec(id);
export const isSpecKey = (key: string): boolean => key.startsWith(agentPrefix);

/** Release 40d65591 wrote kinds and specs that stand for no agent, to steer the nodes before it. */
export const isPlaceholder = (key: string): boolean => key.startsWith('quorate.fence\t', key.indexOf(' ') + 1);

/** Returns the id of the agent whose spec has this key. */
export const agentOfKey = (key: string): AgentId | undefined =>
  key.startsWith(agentPrefix) && !isPlaceholder(key) ? key.slice(agentPrefix.length) : undefined;

/** Memoizes `read`. Entries are immutable, so each is parsed once. */
export function parseOnce<T>(
  read: (value: Value) => T | undefined,
  onMalformed: () => void,
): (value: Value) => T | undefined {
  const known = new WeakMap<object, { readonly value: T | undefined }>();
  return (value) => {
    if (typeof value !== 'object' || value === null) return undefined;
    let entry = known.get(value);
    if (entry === undefined) {
      entry = { value: read(value) };
      if (entry.value === undefined) onMalformed();
      known.set(value, entry);
    }
    return entry.value;
  };
}
