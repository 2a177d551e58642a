/** The part of the hub's handshake for devices without an invitation: those with an enrolment key or a voucher. */
import * as v from 'valibot';
import { isSignedBy } from '../../../../../base/identity/foreign-signature.ts';
import { parseReply, unwrap } from '../../../../../protocols/store/store.ts';
import { agreementsMap } from '../../../../../protocols/variables/agreed/map-agreements.ts';
import { definitionKey } from '../../../../../protocols/variables/entries.ts';
import type { Verdict } from '../../../validator/admission.ts';
import { type Application, decisionAnswer, enrolAnswer, type Place } from '../../../validator/commands.ts';
import { voucherStatement } from '../../../wire/keys.ts';
import type { Voucher } from '../../../wire/shapes.ts';
import { decodeGrant } from '../../grants.ts';
import type { Hello } from '../../requests.ts';
import type { SideParts } from '../../side.ts';
import { isSpelledOut, placesOf } from '../../template.ts';
import type { Directory } from '../directory.ts';

/** The root still lists a site that was once a member, so that one counts only while it runs as a member. */
export function isHomeOfHub({ policies, homes, networking }: SideParts, name: string): boolean {
  const isListed = policies.facts.of('home').has(name) || policies.directory.homes.has(name);
  const isRunning = networking.membership.members().some(({ home, state }) => home === name && state === 'alive');
  return isRunning || (isListed && !homes.isLinked(name));
}

export class Applications {
  readonly #parts: SideParts;
  readonly #directory: Directory;

  constructor(parts: SideParts, directory: Directory) {
    this.#parts = parts;
    this.#directory = directory;
  }

  /** Signs that the hub has admitted a site's present device. */
  async voucherOf({ name, key }: Hello): Promise<Voucher | undefined> {
    const { device, serial = 0, grantName, enrolmentKey } = this.#directory.sites.get(name) ?? {};
    if (device?.key !== key) return undefined;
    const facts = { serial, grantName, enrolmentKey };
    const { identity } = await this.#directory.signing();
    return { ...facts, signature: identity.sign(voucherStatement(name, key, facts)) };
  }

  /** Only a device's first application costs a command. With `invited`, this node has read the invitation. */
  async decide(hello: Hello, digest: string | undefined, signal: AbortSignal): Promise<Verdict> {
    const { homes, clock } = this.#parts;
    const { client } = homes.root.store;
    const { name, key, version } = hello;
    const voucher = this.#verified(hello);
    // Every key has a named grant.
    if (voucher === undefined && (digest === undefined || this.#directory.grants.size === 0)) return 'unknown';

    const application: Application = {
      name,
      key,
      version,
      digest,
      voucher,
      usedBy: isHomeOfHub(this.#parts, name) ? 'home' : undefined,
    };
    const asked = await client.query({ kind: 'links.decide', ...application, date: clock.wallNow() }, { signal });
    let { verdict, applicant } = parseReply(decisionAnswer, unwrap(asked));
    if (applicant !== undefined) {
      const hasData = verdict !== 'returning' && (await this.#leadsToData(name, applicant.grantName, signal));
      const command = { kind: 'links.enrol', ...application, ...(hasData && { usedBy: 'data' }) };
      verdict = parseReply(enrolAnswer, unwrap(await client.repeat(command, { signal })));
    }
    if (verdict === 'invited') await this.#directory.refresh({ signal });
    return verdict;
  }

  #verified({ name, key, voucher }: Hello): Application['voucher'] {
    const { summary } = this.#directory;
    if (voucher === undefined || summary.restoredKey === undefined) return undefined;
    const { signature, ...facts } = voucher;
    return isSignedBy(summary.restoredKey, voucherStatement(name, key, facts), signature) ? facts : undefined;
  }

  /** Rejects while a home that may have such data is away, so the device asks again. */
  async #leadsToData(name: string, grantName: string | undefined, signal: AbortSignal): Promise<boolean> {
    const { homes } = this.#parts;
    if (this.#directory.sites.has(name)) return false;
    const { grants } = this.#directory;
    const encoded = grants.get(grantName ?? '');
    if (encoded === undefined) return true;
    const template = decodeGrant(encoded);
    if (isSpelledOut(name, template, Array.from(grants.values(), decodeGrant))) return true;

    const all = placesOf(name, template);
    for (const place of all) if (await this.#isShared(place, signal)) return true;
    const stored = all.filter(({ resource }) => resource !== 'variables');
    const named = new Set(stored.map(({ start }) => homes.known(start)?.name));
    const others = homes.listed().filter((home) => !home.isEdge || named.has(home.name));
    for (const { store } of [homes.root, ...others.map((home) => homes.at(home.name))]) {
      const answer = await store.client.query({ kind: 'links.isOccupied', name, places: stored }, { signal });
      if (parseReply(v.boolean(), unwrap(answer))) return true;
    }
    return false;
  }

  /** Looks for what has no table of its own: running agents, and variables. */
  async #isShared({ resource, start, isPrefix }: Place, signal: AbortSignal): Promise<boolean> {
    const { registry, variableEntries, homes } = this.#parts;
    if (resource === 'agents')
      return isPrefix ? registry.query().some(({ id }) => id.startsWith(start)) : registry.lookup(start) !== undefined;
    if (resource !== 'variables') return false;
    const covers = (wanted: string, found: string): boolean => (isPrefix ? found.startsWith(wanted) : found === wanted);
    const agreed = homes.root.coordination.map(agreementsMap);
    for await (const { key } of agreed.entries({ prefix: start, limit: 1, largeValues: false, signal }))
      if (covers(start, key)) return true;
    return [...variableEntries.keys()].some((key) => covers(definitionKey(start), key));
  }
}
