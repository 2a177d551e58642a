/** Tells when agents may run other code than before: a host has defined their kind, or one of several has left. */
import type { AgentId } from '../../../base/value.ts';
import type { SharedEntries } from '../../../protocols/sharing/shared-entries.ts';
import { isKindKey, kindKey, kindOfKey } from './entries.ts';
import { readKind } from './kind-hosts.ts';

/** Calls the listener when the hosts of a kind change, unless none stays. Returns a function that unsubscribes. */
export function onDeploy(entries: SharedEntries, listener: (kind: string) => void): () => void {
  return entries.onAnyKey((key) => {
    const hosts = isKindKey(key) ? [...entries.of(key).values()] : [];
    if (hosts.some((host) => readKind(host)?.isLeaving === false)) listener(kindOfKey(key));
  });
}

/** Returns false if the id names another kind. That of a supervised agent need not name any. */
export function mayBeOfKind(entries: SharedEntries, id: AgentId, kind: string): boolean {
  const [named = '', key] = id.split('/', 2);
  return key === undefined || named === kind || entries.of(kindKey(named)).size === 0;
}
