/** The durable messages and subscriptions of a served run. Each is checked against the grant of the client. */
import type { Principal } from '../../base/access/access.ts';
import { redacted } from '../../base/access/redact.ts';
import { isQuorateError } from '../../base/errors.ts';
import { type Messaging, messaging, type Subscribing, subscribing } from '../../base/forwarding.ts';
import { demand, notGranted } from '../access/guard.ts';
import { refuseInternal } from '../internal-names.ts';
import { needOf } from './manifests.ts';
import type { Flow } from './mesh-calls.ts';
import type { FlowCall } from './messages.ts';

type Sending = Extract<FlowCall, { type: 'message' }>;
type Subscription = Extract<FlowCall, { type: 'subscribe' | 'unsubscribe' }>;

/** Resolves with the result of a call. `withdrawable` lets the client cancel that call. */
export async function sendMessage(
  flow: Flow,
  client: Principal | undefined,
  { way, kind, key, name: method, value: message, options }: Sending,
  withdrawable: (wait: Promise<unknown>) => Promise<unknown>,
): Promise<unknown> {
  const agent = `${kind}/${key}`;
  refuseInternal({ agent });
  demandMessage(client, agent, method);
  const send: Messaging = Reflect.get(flow, messaging);
  const outcome = send(way, { kind, key, method, message, options });
  if (outcome === undefined || way !== 'flow.call') return outcome;
  try {
    return await withdrawable(outcome);
  } catch (error) {
    throw isStranger(client, agent) && isQuorateError(error, 'HANDLER_FAILED') ? redacted(error) : error;
  }
}

/** A client that may serve a kind can already see and change all of its agents. */
const isStranger = (client: Principal | undefined, agent: string): boolean =>
  client?.may(needOf('kind', agent.split('/', 1)[0])) === false;

/** A message may be sent while no host can say what its kind opens to clients, so the grant must name the action. */
export function demandMessage(client: Principal | undefined, agent: string, method: string): void {
  const need = { verb: 'call', resource: 'agents', name: agent, part: method, mustBeNamed: true } as const;
  if (!isStranger(client, agent) || client?.may(need)) return;
  const text = `This token allows no message to '${method}' of agent '${agent}'. Ask for a grant with 'serve' on its kind, or with 'call' on the agent and that action in 'methods'. The latter opens no action of 'serverOnly'.`;
  throw notGranted(text, need);
}

export function changeSubscription(flow: Flow, client: Principal | undefined, made: Subscription): void {
  const ofFlow: () => Subscribing = Reflect.get(flow, subscribing);
  const { name } = made;
  if (made.type === 'unsubscribe') {
    ofFlow().unsubscribe(name);
    return;
  }
  refuseInternal({ topic: name });
  if (client !== undefined) demand(client, { verb: 'read', resource: 'streams', name });
  ofFlow().subscribe(name, made.action, made.options);
}
