/** Reads the card of a remote agent, and makes a client and the agent's metadata from it. */
import { hash } from 'node:crypto';
import { A2A_PROTOCOL_VERSION, A2A_VERSION_HEADER, AGENT_CARD_PATH, AgentCard } from '@a2a-js/sdk';
import {
  type Client,
  ClientFactory,
  DefaultAgentCardResolver,
  JsonRpcTransportFactory,
  RestTransportFactory,
} from '@a2a-js/sdk/client';
import { messageOf } from '../../base/errors.ts';
import type { Link } from './remote-link.ts';

const cardTimeoutMs = 10_000;
const maxCardBytes = 2 ** 20;
/** Lets the SDK speak to agents of A2A 0.3. */
const legacyCompat = { enabled: true };

export async function fetchCard(link: Link, url: URL, signal: AbortSignal | undefined): Promise<AgentCard> {
  const address = new URL(url);
  if (!url.pathname.endsWith('.json')) address.pathname = `${url.pathname.replace(/\/$/, '')}/${AGENT_CARD_PATH}`;
  const timeout = AbortSignal.timeout(cardTimeoutMs);
  const response = await link
    .fetch(address, {
      headers: { [A2A_VERSION_HEADER]: A2A_PROTOCOL_VERSION },
      signal: signal ? AbortSignal.any([signal, timeout]) : timeout,
    })
    .catch((thrown) => {
      signal?.throwIfAborted();
      if (!timeout.aborted) throw link.translate(thrown);
      throw link.error('TIMED_OUT', `sent no card within ${cardTimeoutMs} ms`, { afterMs: cardTimeoutMs });
    });
  if (!response.ok) {
    const what = `answered ${response.status} for ${address.pathname}`;
    throw response.status >= 500
      ? link.error('NOT_DELIVERED', what, { reason: 'unreachable' })
      : link.error('NOT_FOUND', `${what}. If its card is elsewhere, give the address of the card`);
  }
  const text = new TextDecoder().decode(await link.read(response, maxCardBytes));
  try {
    const card = new DefaultAgentCardResolver({ legacyCompat }).normalizeAgentCard(JSON.parse(text));
    // The resolver passes most cards through unchecked.
    return AgentCard.fromJSON(card);
  } catch (error) {
    throw link.error('INVALID_ARGUMENT', `has no valid card: ${messageOf(error)}`);
  }
}

export async function clientFor(link: Link, card: AgentCard): Promise<Client> {
  const options = { fetchImpl: link.fetch, legacyCompat };
  const transports = [new JsonRpcTransportFactory(options), new RestTransportFactory(options)];
  const spoken = card.supportedInterfaces.filter(({ protocolBinding }) =>
    transports.some(({ protocolName }) => protocolName === protocolBinding.toUpperCase()),
  );
  if (spoken[0] === undefined)
    throw link.error('INVALID_ARGUMENT', 'offers neither JSON-RPC nor HTTP+JSON in its card');
  const supportedInterfaces = spoken.filter(({ url }) => link.allows(url));
  if (supportedInterfaces.length === 0) throw link.otherOrigin(spoken[0].url);
  return new ClientFactory({ transports }).createFromAgentCard({ ...card, supportedInterfaces });
}

export interface Described {
  readonly description: string;
  readonly version?: string;
  /** The skills, for a model to read. */
  readonly skills: string;
}

/** Returns the default id of the agent at an address. It is a hash, because the address may hold a secret. */
export const idOf = ({ href }: URL): string => `a2a-${hash('sha256', href, 'hex').slice(0, 12)}`;

/** Fits what the card says to the limits of the registry. It takes no id or capability, as those would attract calls. */
export function describe({ name, description, version, skills }: AgentCard, url: URL): Described {
  const lines = skills.map((skill) => `\n- ${skill.id}: ${cut(skill.description || skill.name, 400)}`);
  return {
    description: cut(description || name || url.hostname, 2_048),
    ...(version !== '' && { version: cut(version, 128) }),
    // As JSON it takes at most twice these bytes.
    skills: cut(lines.join('').replace(/[^\P{Cc}\n]/gu, ' '), 6_000),
  };
}

function cut(text: string, bytes: number): string {
  const { read } = new TextEncoder().encodeInto(text, new Uint8Array(bytes));
  return text.slice(0, read).toWellFormed();
}
