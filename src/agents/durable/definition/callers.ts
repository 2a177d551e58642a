/** What agents ask of their callers. Each node learns that from the registry, and from the entries of the hosts. */

import { isMethodOpen, type KindMethods } from '../../../base/access/grant.ts';
import { QuorateError } from '../../../base/errors.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import type { Warn } from '../../../base/reporting/warn-once.ts';
import type { AgentId } from '../../../base/value.ts';
import { kindOfId } from '../../../base/value.ts';
import type { Membership } from '../../../protocols/membership/membership.ts';
import { senderOf } from '../../../protocols/messaging/invocation.ts';
import type { LocalMessaging } from '../../../protocols/messaging/local.ts';
import type { Registry } from '../../../protocols/registry/registry.ts';
import type { KindHosts } from '../../shared/hosts/kind-hosts.ts';
import type { Policies } from '../../shared/policy/policies.ts';
import { sendCheck } from './send-check.ts';

interface Parts {
  readonly hosts: KindHosts;
  readonly registry: Pick<Registry, 'lookup'>;
  readonly membership: Pick<Membership, 'get'>;
  readonly messaging: LocalMessaging;
  readonly warn: Warn;
  readonly policies: Pick<Policies, 'allows'>;
}

/** What the definitions open to clients. */
export interface Definitions {
  kinds(): Iterable<string>;
  /** Returns undefined if this node knows neither the agent nor its kind. */
  methodsOf(agent: AgentId): KindMethods | undefined;
  /** Whether the agent's kind is known to come from `defineAgent`. */
  isDefined(agent: AgentId): boolean;
  /** Returns undefined unless the kind has hosts, and each of them names its actions. */
  actions(agent: AgentId): readonly string[] | undefined;
}

/** `KIND@*` stands for any replica of a kind. */
const kindNamedIn = (id: AgentId): string => kindOfId(id) || (id.endsWith('@*') ? id.slice(0, -2) : '');

/** Installs the checks of messages, and returns what the check of grants needs. */
export function checkCallers({ hosts, registry, membership, messaging, warn, policies }: Parts): Definitions {
  const definitionOf = (id: AgentId) => hosts.definitionOf(registry.lookup(id)?.kind ?? kindNamedIn(id));
  /** An agent that is down or asleep has no record, and a call waits for it. Its kind tells what it will describe. */
  const describedBy = (id: AgentId): readonly string[] | undefined => {
    const record = registry.lookup(id);
    if (record !== undefined) return Object.keys(record.methods);
    return hosts.describedBy(messaging.managed.manager?.kindOf(id) ?? kindNamedIn(id));
  };
  const methodsOf = (id: AgentId): KindMethods | undefined => {
    const defined = definitionOf(id);
    const described = defined === undefined ? describedBy(id) : undefined;
    // Only a function takes a call without a method.
    return described === undefined ? defined : { clients: ['', ...described], serverOnly: [], sharedCalls: [] };
  };
  const isDefined = (id: AgentId): boolean => definitionOf(id) !== undefined;
  messaging.checkSend = sendCheck(isDefined, warn);
  // The node that serves a client checks its grant. If that node cannot know the definition, the host must refuse.
  messaging.dispatcher.refusalOfSubject = ({ agent, callerNode }, method) => {
    const sender: NodeId = senderOf(callerNode);
    const kind = kindOfId(agent);
    if (!policies.allows(sender, kind)) {
      const text = `Only the hosts of the kind '${kind}' may call '${agent}' for a subject. Connect the client to one of them.`;
      return new QuorateError('NOT_PERMITTED', text, { reason: 'not-a-host', kind });
    }
    if (sender === messaging.self || isMethodOpen('call', method, methodsOf(agent))) return undefined;
    if (membership.get(sender) !== undefined) return undefined;
    const text = `'${method}' is not among the 'clients' or described 'methods' of its agent, and this call for a subject came through a node that has not joined yet, and cannot check that. Try again when it has.`;
    return new QuorateError('NOT_PERMITTED', text, { reason: 'not-granted' });
  };
  return {
    kinds: () => hosts.definedKinds(),
    methodsOf,
    isDefined,
    actions(id) {
      const lists = hosts.of(registry.lookup(id)?.kind ?? kindNamedIn(id)).map(({ actions }) => actions);
      return lists.length > 0 && lists.every((list) => list !== undefined) ? lists.flat() : undefined;
    },
  };
}
