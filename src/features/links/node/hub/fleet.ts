/** `mesh.links` at a hub. A change resolves when this node has read it back. */

import * as v from 'valibot';
import { ignoring } from '../../../../base/catching.ts';
import { checkCall, invalid, wholeFrom } from '../../../../base/checks/arguments.ts';
import { QuorateError } from '../../../../base/errors.ts';
import { createIdentity } from '../../../../base/identity/identity.ts';
import type { NodeId } from '../../../../base/identity/node-id.ts';
import type { MirrorAge } from '../../../../base/links/mirror-age.ts';
import { type Reporting, type SiteReport, troublesOf } from '../../../../base/links/site-report.ts';
import type { Finding } from '../../../../base/reporting/finding.ts';
import { Deadline, firstOf } from '../../../../base/runtime/waiting.ts';
import type { OrderingOptions } from '../../../../protocols/store/options.ts';
import { orderingArguments, orderingOptions } from '../../../../protocols/store/store.ts';
import type { InviteOptions, LinkGrant, LinkStatus, MeshLinks } from '../../api/mesh-links.ts';
import { backlogsByLink, carriedByLink } from '../../mail/backlogs.ts';
import { stateOfInvitation } from '../../validator/admission.ts';
import { type Hub, keyOf, maxInvitationMs } from '../../validator/rows.ts';
import type { StoredReport } from '../../wire/condition.ts';
import { crewReportOf, type Heard } from '../../wire/crew-news.ts';
import { successionOf } from '../../wire/keys.ts';
import { label, secretBytes, siteName } from '../../wire/shapes.ts';
import { pendingErasures } from '../calls/notices.ts';
import { diagnose } from '../requests.ts';
import type { LinkRouter } from '../router.ts';
import { change, crewField, found, type HubParts, issueLine } from './changes.ts';
import type { Entry } from './directory.ts';
import { withPending } from './enrolment/enrolment.ts';
import { grantFields, grantOrName } from './enrolment/named-grants.ts';
import type { OldSites } from './old-sites.ts';
import { aimedAtSite } from './troubles.ts';

const dayMs = 86_400_000;
/** A listing waits this long for another node, and then shows the stored backlogs of that node's sites. */
const reportsMs = 2_000;
const diagnosisMs = 30_000;

const inviteArguments = v.object({
  name: siteName,
  grant: v.optional(grantOrName),
  crew: v.optional(label),
  expiresInMs: v.optional(wholeFrom(1, maxInvitationMs), 7 * dayMs),
  replace: v.optional(v.boolean('must be true or false'), false),
  ...orderingOptions,
});
const nameArguments = v.object({ name: siteName, ...orderingOptions });
const grantArguments = v.object({ name: siteName, grant: grantOrName, ...orderingOptions });

export const hasRecentCopy = (site: Entry | undefined, now: number): boolean =>
  site?.device?.copies !== undefined && now - site.device.copies.seenAt < dayMs;

function reportOf(stored: StoredReport, lastSeenAt: number, now: number): SiteReport {
  const { at, releases, findings, storage, mirror } = structuredClone(stored);
  const age = (): MirrorAge | undefined => {
    if (mirror === undefined) return undefined;
    if (mirror === 'never') return { ageMs: Number.POSITIVE_INFINITY, asOf: undefined };
    const asOf = mirror === 'current' ? lastSeenAt : Math.min(mirror, lastSeenAt);
    return { ageMs: Math.max(0, now - asOf), asOf };
  };
  return { at, releases, findings, storage, mirror: age() };
}

/** A report counts only for the crew that the site is in now. */
function standingOf({ state, crew }: LinkStatus, heard: Heard | undefined): Pick<LinkStatus, 'via' | 'crewReport'> {
  if (heard === undefined || heard.state.crew !== crew) return {};
  const { via } = heard.state;
  return { crewReport: crewReportOf(heard.state, heard.at), ...(state === 'online' && via !== undefined && { via }) };
}

interface FleetParts extends HubParts {
  readonly enrolment: MeshLinks['enrolment'];
  readonly router: LinkRouter;
  readonly oldSites: OldSites;
}

export class Fleet {
  readonly #parts: FleetParts;

  constructor(parts: FleetParts) {
    this.#parts = parts;
  }

  async invite(name: string, given: InviteOptions): Promise<string> {
    const { homes } = this.#parts;
    const { grant, crew, expiresInMs, replace, ...rest } = checkCall('invite', inviteArguments, given, { name });
    const within = { signal: rest.signal, timeoutMs: rest.timeoutMs };
    if (homes.listed().some((home) => home.name === name && !home.isEdge))
      throw invalid('Nobody was invited', { name: "is that of a home of the hub's own nodes" });
    const granted = grant === undefined ? {} : grantFields(this.#parts, grant);
    const command = { kind: 'links.invite', name, expiresInMs, replace, ...granted, ...crewField(crew) } as const;
    return issueLine(this.#parts, { name, ...crewField(crew) }, (digest) => ({ ...command, digest }), within);
  }

  async setGrant(name: string, grant: LinkGrant | string, options?: OrderingOptions): Promise<void> {
    const checked = checkCall('setGrant', grantArguments, options, { name, grant });
    const granted = grantFields(this.#parts, checked.grant);
    await change(this.#parts, { kind: 'links.grant', name, ...granted }, options);
  }

  async rotateKey(options?: OrderingOptions): Promise<void> {
    checkCall('rotateKey', orderingArguments, options);
    await found(this.#parts, options);
    await this.#parts.directory.refresh(options);
    const { id, seed } = createIdentity(this.#parts.rng.bytes(secretBytes));
    const former = await this.#parts.directory.signing(options);
    const generation = former.generation + 1;
    const succession = successionOf(former.identity, id, generation);
    await change(this.#parts, { kind: 'links.rotate', generation, seed, succession }, options);
  }

  async key(options?: OrderingOptions): Promise<string> {
    checkCall('key', orderingArguments, options);
    await found(this.#parts, options);
    await this.#parts.directory.refresh(options);
    return keyOf(this.#hub);
  }

  async forget(name: string, options?: OrderingOptions): Promise<void> {
    await this.#parts.directory.refresh(options);
    if (this.#parts.links.isUp(name)) {
      const text = `The site '${name}' is online, so it was not forgotten. Stop it, or ban 'link:${name}' first.`;
      throw new QuorateError('CONFLICT', text, { home: name });
    }
    await change(this.#parts, { kind: 'links.forget', name }, options);
  }

  async list(options?: OrderingOptions): Promise<LinkStatus[]> {
    const { directory, homes, links, router } = this.#parts;
    checkCall('list', orderingArguments, options);
    // This also refreshes the directory.
    const pending = await this.#parts.enrolment.pending(options);
    const [outgoing, reported, heard] = await Promise.all([
      backlogsByLink(homes, links, options),
      this.#fromListeners((node, signal) => router.backlogsAt(node, signal)).then((all) => new Map(all)),
      this.#crewReports(),
    ]);
    const carried = carriedByLink(links);
    const erasures = await pendingErasures(homes, options);
    const sites = [...links.names()].map((name) => {
      const site = directory.sites.get(name) as Entry;
      const incoming = reported.get(name) ?? site.device?.backlog;
      const backlog = { outgoing: outgoing.get(name) ?? 0, incoming };
      const status = { ...this.#statusOf(name, site), backlog, pendingErasures: erasures.get(name) };
      return {
        ...status,
        ...standingOf(status, heard.get(name)),
        ...(carried.has(name) && { carried: carried.get(name) }),
      };
    });
    return withPending(sites, pending);
  }

  async diagnose(name: string, options?: OrderingOptions): Promise<Finding[]> {
    const { directory, links, clock } = this.#parts;
    const { signal, timeoutMs = diagnosisMs } = checkCall('diagnose', nameArguments, options, { name });
    const late = `The site '${name}' has not answered in time. 'quorate links ${name}' shows its last report.`;
    using deadline = new Deadline(clock, timeoutMs, () => new QuorateError('TIMED_OUT', late, { link: name }));
    await directory.refresh(options);
    if (!links.has(name))
      throw new QuorateError('NOT_FOUND', `There is no site '${name}'. 'quorate links' lists them.`, { name });
    if (!links.isUp(name)) {
      const text = `The site '${name}' is not online. 'quorate links ${name}' shows its last report.`;
      throw new QuorateError('NOT_DELIVERED', text, { reason: 'link-down', link: name });
    }
    const findings = await links.ask(name, diagnose, {}, { signal: firstOf(deadline.signal, signal) });
    return findings.map((one) => ({ ...one, advice: aimedAtSite(name, one.advice) }));
  }

  /** Reads only memory, for health and metrics. */
  summaryOf(name: string): Reporting {
    const site = this.#parts.directory.sites.get(name) as Entry;
    return { name, state: this.#stateOf(name, site), report: site.device?.report };
  }

  #stateOf(name: string, site: Entry): LinkStatus['state'] {
    if (site.isBanned) return 'banned';
    if (site.device === undefined) return this.#isInvited(site) ? 'invited' : 'expired';
    return this.#parts.links.isUp(name) ? 'online' : 'offline';
  }

  #isInvited(site: Entry): boolean {
    const { directory, clock } = this.#parts;
    return stateOfInvitation({ hub: directory.hub, site }, clock.wallNow()) === 'open';
  }

  #statusOf(name: string, site: Entry): Omit<LinkStatus, 'backlog'> {
    const { listeners, clock, oldSites } = this.#parts;
    const { device, invitation } = site;
    const now = clock.wallNow();
    const lastSeenAt = (): number | undefined => {
      if (device?.holder === undefined) return device?.seenAt;
      return listeners.isLive(device.holder) ? now : now - listeners.lostForMs(device.holder.node);
    };
    return {
      name,
      state: this.#stateOf(name, site),
      lastSeenAt: lastSeenAt(),
      ...(device?.report && { report: reportOf(device.report, lastSeenAt() ?? now, now) }),
      release: device?.report?.releases.join(' ') || undefined,
      troubles: troublesOf(this.summaryOf(name)),
      version: device?.version,
      key: device?.key,
      grant: this.#parts.directory.grantOf(name),
      grantName: site.grantName,
      ...crewField(site.crew),
      enrolmentKey: site.enrolmentKey,
      invitationExpiresAt: this.#isInvited(site) ? invitation?.expiresAt : undefined,
      problem: hasRecentCopy(site, now) ? 'a clone or an old disk image was refused' : oldSites.problemOf(name),
    };
  }

  /** Resolves with the latest report of each site. One that is off may have told several nodes. */
  async #crewReports(): Promise<ReadonlyMap<string, Heard>> {
    const { directory, router } = this.#parts;
    if (!directory.sites.values().some(({ crew }) => crew !== undefined)) return new Map();
    const all = await this.#fromListeners((node, signal) => router.crewReportsAt(node, signal));
    return new Map(all.sort((a, b) => a.at - b.at).map((heard) => [heard.site, heard]));
  }

  /** Gathers what the nodes that accept links have in memory. */
  async #fromListeners<Item>(ask: (node: NodeId, signal: AbortSignal) => Promise<readonly Item[]>): Promise<Item[]> {
    const { listeners, clock } = this.#parts;
    using deadline = new Deadline(clock, reportsMs);
    const isAbsent = ignoring('NOT_DELIVERED', 'UNKNOWN_OUTCOME', DOMException);
    const asked = listeners.nodes().map((node) => ask(node, deadline.signal).catch(isAbsent));
    return (await Promise.all(asked)).flatMap((items) => items ?? []);
  }

  get #hub(): Hub {
    return this.#parts.directory.hub as Hub;
  }
}
