/** Carries the channels of a group through the mesh: this node acts as a client of each receiving group. */

import * as v from 'valibot';
import { originOf } from '../../../agents/shared/homes/enrolment.ts';
import type { KnownHomes } from '../../../agents/shared/homes/known-homes.ts';
import { backlogSchema } from '../../../agents/shared/states/commands.ts';
import { QuorateError } from '../../../base/errors.ts';
import type { Answer } from '../../../protocols/store/declare.ts';
import { parseReply, unwrap } from '../../../protocols/store/store.ts';
import type { Home } from '../../../work/homes/homes.ts';
import { rootName, zoneIn } from '../../../work/homes/names.ts';
import { kindAbove } from '../../../work/host-lists.ts';
import type { Carrier, Receiver, SendingGroup } from '../channels/carrier.ts';
import { accepted, type Lane, mark } from '../channels/commands.ts';

/** The timeout of a batch, in milliseconds. On a slow connection, it must also cover the batches in flight before it. */
const deliverMs = 20_000;

const optionalMark = v.optional(mark);

/**
 * Tells a home's group from a later one of the same name. The root always counts as the same group, because an operator
 * cannot forget it: if it is founded anew, senders treat it as restored, and resend what they still keep.
 */
const identityOf = (home: Home): string | undefined => (home.name === rootName ? 'root' : originOf(home));

export class MeshCarrier implements Carrier {
  readonly #homes: KnownHomes;
  readonly #from: SendingGroup;

  constructor(homes: KnownHomes, from: SendingGroup) {
    this.#homes = homes;
    this.#from = from;
  }

  async homeOf(unit: string, signal: AbortSignal): Promise<string> {
    const homes = this.#homes;
    const kind = kindAbove(unit);
    const doubt = homes.doubtOf(unit);
    if (doubt !== undefined) throw new QuorateError('NO_VALIDATORS', doubt, { name: unit });
    if (homes.linkOf(unit) === undefined && !homes.isDeclared(kind))
      throw homes.isLinked(zoneIn(unit)) ? notNamedBy(zoneIn(unit), kind) : undeclared(kind);
    // A message for a forgotten home still enters that home's channel, which returns it to its sender.
    if (homes.hasRoot && homes.schemeOf(kind) === 'zone' && homes.isForgotten(zoneIn(unit))) return zoneIn(unit);
    return (await homes.settle(unit, { signal })).name;
  }

  async isUnknown(unit: string, signal: AbortSignal): Promise<boolean> {
    const homes = this.#homes;
    const kind = kindAbove(unit);
    const stored = unwrap(await homes.root.store.client.query({ kind: 'states.backlog', of: kind }, { signal }));
    if (parseReply(backlogSchema, stored).description !== undefined) return false;
    await homes.directory.loadHomes({ signal });
    await homes.whenRouted({ signal });
    if (homes.isAwaitedSite(zoneIn(unit))) return false;
    return homes.linkOf(unit) === undefined && !homes.isDeclared(kind) && !homes.directory.hosts.has(kind);
  }

  async reach(name: string, former: string | undefined, signal: AbortSignal): Promise<Receiver | undefined> {
    const homes = this.#homes;
    const obstacle = this.#from.name === homes.own?.name ? homes.enrolment?.obstacle : undefined;
    if (obstacle !== undefined) throw new QuorateError('NO_VALIDATORS', `This home sends nothing: ${obstacle}.`);
    // Until a hub has read its links, it would mistake a linked site for a home, and look for that home's validators.
    if (name !== rootName && !homes.policies.facts.of('home').has(name)) await homes.whenRouted({ signal });
    // A new group may have taken the name of a forgotten home since this node read the list of homes.
    if (homes.isForgotten(name)) await homes.directory.loadHomes({ signal });
    if (homes.isForgotten(name)) return undefined;

    const home = homes.at(name);
    const { client } = home.store;
    // A delivery has its own timeout, which it would wait out if the home is cut off.
    client.requireReach();
    const expected = homes.directory.homes.get(name)?.origin ?? former;
    // The answer to any query tells this node which group now runs under the home's name.
    const known = identityOf(home);
    if (known === undefined || known !== (expected ?? known)) await client.query({ kind: 'channels.held' }, { signal });
    const origin = identityOf(home);
    if (origin === undefined || origin !== (expected ?? origin)) throw otherGroup(name);
    return this.#receiver(home, origin, signal);
  }

  #receiver(home: Home, origin: string, signal: AbortSignal): Receiver {
    const { client } = home.store;
    const sourceOf = (lane: Lane) => [this.#from.name, lane, this.#from.origin()];
    const valueIn = (answer: Answer): unknown => {
      if (identityOf(home) !== origin) throw otherGroup(home.name);
      return accepted(answer);
    };
    return {
      origin,
      async cursor(lane) {
        const answer = await client.query({ kind: 'channels.cursor', source: sourceOf(lane) }, { signal });
        return parseReply(optionalMark, valueIn(answer));
      },
      async deliver(lane, batch) {
        const command = { kind: 'channels.deliver', source: sourceOf(lane), to: home.name, ...batch };
        const need = lane === 'calls' ? 'new' : 'open';
        // Batches are cut to fit a command. Only a single message can be longer, and need its values uploaded apart.
        const hasManyValues = batch.envelopes.length === 1;
        // The commands of one lane keep their order, while their values are uploaded side by side.
        const options = { signal, timeoutMs: deliverMs, need, hasManyValues, lane: String(command.source) } as const;
        const answer = await client.submit(command, options);
        return parseReply(mark, valueIn(answer));
      },
    };
  }
}

function undeclared(kind: string): QuorateError {
  const text = `This node sees no host of the kind '${kind}', so it cannot tell where those agents live. Start one, or connect to it.`;
  return new QuorateError('NOT_FOUND', text, { kind });
}

function notNamedBy(site: string, kind: string): QuorateError {
  const text = `This node sees no host of the kind '${kind}', and the site '${site}' has not reported one. Check with 'quorate links list ${site}' that it is online, and that its code hosts the kind.`;
  return new QuorateError('NOT_FOUND', text, { kind, link: site });
}

function otherGroup(home: string): QuorateError {
  const text = `The home '${home}' was founded anew, without the state of its former validators. Restore that, or give it up with 'quorate homes forget ${home}'.`;
  return new QuorateError('NO_VALIDATORS', text, { home });
}
