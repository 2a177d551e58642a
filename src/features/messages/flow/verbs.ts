/** `flow.call` and `flow.send`, and the `send`, `subscribe` and `unsubscribe` of an action. */

import * as v from 'valibot';
import { errorForClient } from '../../../base/access/redact.ts';
import { invalid } from '../../../base/checks/arguments.ts';
import { isQuorateError, QuorateError } from '../../../base/errors.ts';
import { type Addressed, addressing, messaging } from '../../../base/forwarding.ts';
import { wire } from '../../../base/served-calls.ts';
import { runOf } from '../../../work/workflows/flow/flow.ts';
import type { FlowRun } from '../../../work/workflows/flow/flow-run.ts';
import { type ActionVerb, defineVerb, servedCall, type Verb, type Verbs } from '../../../work/workflows/flow/verb.ts';
import type { MeshFlow } from '../../../work/workflows/mesh-flow.ts';
import type { Way } from '../api/messages.ts';
import { address, type Naming, recipientOf } from './addressing.ts';
import { isStranger, needsOfMessage } from './grants.ts';
import { Messenger } from './messenger.ts';

const recipientVerb = (name: 'call' | 'send'): Verb =>
  defineVerb({
    name,
    returns: 'value',
    check: (...naming: Naming) => naming,
    perform: ({ flow }, naming) => recipientOf<never>(flow, `flow.${name}`, naming),
    served: [],
  });

/** Every message goes through this method of the flow, so an adapter can replace it to tag or replay them. */
const messagingVerb = defineVerb({
  name: messaging,
  returns: 'value',
  check: (way: Way, addressed: Addressed) => ({ way, addressed }),
  perform: (run, { way, addressed }) => sendMessage(run, way, addressed),
  served: [
    servedCall({
      type: 'message',
      fields: {
        marks: wire.marks,
        way: v.picklist(['flow.call', 'flow.send', 'send']),
        kind: wire.text,
        key: wire.text,
        name: wire.text,
        value: wire.value,
        options: v.strictObject({
          delayMs: wire.number,
          timeoutMs: wire.number,
          ...wire.unchecked('expiresInMs', 'replace'),
        }),
      },
      isNotedFirst: true,
      needs: ({ kind, key, name }, { client }) => needsOfMessage(client, `${kind}/${key}`, name),
      names: ({ kind, key }) => ({ agent: `${kind}/${key}` }),
      async perform({ way, kind, key, name: method, value: message, options }, { flow, client, withdrawable }) {
        const outcome = sendMessage(runOf(flow), way, { kind, key, method, message, options });
        if (outcome === undefined || way !== 'flow.call') return outcome;
        try {
          return await withdrawable(outcome);
        } catch (error) {
          const isHidden = isStranger(client, `${kind}/${key}`) && isQuorateError(error, 'HANDLER_FAILED');
          throw isHidden ? errorForClient(error) : error;
        }
      },
    }),
  ],
});

const addressingVerb = defineVerb({
  name: addressing,
  returns: 'value',
  check: (way: Way, of: Naming[0], key: unknown) => address(way, of, key),
  perform: (_run, toMessage) => toMessage,
  served: [],
});

const send: ActionVerb = {
  name: 'send',
  refuse: refuseSend,
  perform: ({ flow }, of: Naming[0], key: unknown, extra: unknown) => recipientOf(flow, 'send', [of, key, extra]),
  served: [],
};

const subscribe: ActionVerb = {
  name: 'subscribe',
  refuse: refuseSubscribe,
  perform({ flow, kind: { name, actions } }, topic: string, action: string, options?: object) {
    if (!Object.hasOwn(actions, action))
      throw invalid('subscribe needs the name of an action', {
        action: `must be one of those of '${name}': ${Object.keys(actions).join(', ')}`,
      });
    subscriberOf(flow).subscribe(topic, action, options);
  },
  served: [
    servedCall({
      type: 'subscribe',
      fields: { name: wire.text, action: wire.text, options: v.strictObject(wire.unchecked('from')) },
      // A subscriber gets every item, whoever's call has appended it.
      needs: ({ name }) => [{ verb: 'read', resource: 'streams', name, caller: 'other' }],
      names: ({ name }) => ({ topic: name }),
      perform: ({ name, action, options }, { flow }) => subscriberOf(flow).subscribe(name, action, options),
    }),
  ],
};

const unsubscribe: ActionVerb = {
  name: 'unsubscribe',
  refuse: refuseSubscribe,
  perform: ({ flow }, topic: string) => subscriberOf(flow).unsubscribe(topic),
  served: [
    servedCall({
      type: 'unsubscribe',
      fields: { name: wire.text },
      needs: () => [],
      perform: ({ name }, { flow }) => subscriberOf(flow).unsubscribe(name),
    }),
  ],
};

export const messageVerbs: Verbs = {
  ofFlows: [recipientVerb('call'), recipientVerb('send'), messagingVerb, addressingVerb],
  ofActions: [send, subscribe, unsubscribe],
};

function sendMessage(run: FlowRun, way: Way, addressed: Addressed): Promise<unknown> | undefined {
  if (way === 'flow.call') return run.part(Messenger).call(addressed);
  if (way === 'flow.send') return run.part(Messenger).sendNow(addressed);
  return run.isAction ? void run.part(Messenger).sendAtEnd(addressed) : refuseSend();
}

function subscriberOf(flow: MeshFlow): Messenger {
  const run = runOf(flow);
  return run.isAction ? run.part(Messenger) : refuseSubscribe();
}

function refuseSend(): never {
  const text =
    "Only an action has send, because the message commits with its state. Make a query an action. In a workflow, answer, vote or bid, write 'await flow.send(…)'.";
  throw new QuorateError('NOT_PERMITTED', text, { reason: 'not-an-action' });
}

function refuseSubscribe(): never {
  const text =
    'Only an action can subscribe or unsubscribe, because that commits with its state. Move it into an action.';
  throw new QuorateError('NOT_PERMITTED', text, { reason: 'not-an-action' });
}
