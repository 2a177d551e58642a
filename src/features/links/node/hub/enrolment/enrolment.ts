/** `mesh.links.enrolment`, and what health says about it. */

import * as v from 'valibot';
import { checkCall, invalid, wholeFrom } from '../../../../../base/checks/arguments.ts';
import { isQuorateError, QuorateError } from '../../../../../base/errors.ts';
import type { NodeId } from '../../../../../base/identity/node-id.ts';
import { type Finding, warn } from '../../../../../base/reporting/finding.ts';
import type { OrderingOptions } from '../../../../../protocols/store/options.ts';
import { orderingArguments, orderingOptions } from '../../../../../protocols/store/store.ts';
import type {
  ApproveDevicesOptions,
  EnrolmentKey,
  EnrolmentKeyOptions,
  FleetEnrolment,
  PendingDevice,
  PendingDevices,
} from '../../../api/enrolment.ts';
import type { LinkStatus } from '../../../api/mesh-links.ts';
import { type CommandOf, listedApplicant, listedKey, maxDevicesPerCommand } from '../../../validator/commands.ts';
import type { KeyRow, Summary } from '../../../validator/enrolment/rows.ts';
import { label, namePrefix, siteName } from '../../../wire/shapes.ts';
import { encodeTemplate } from '../../template.ts';
import { change, crewField, type HubParts, issueLine } from '../changes.ts';
import { notFound } from '../refusals.ts';
import { isHomeOfHub } from './applications.ts';
import { grantOrName, nameArguments } from './named-grants.ts';

const dayMs = 86_400_000;
const flag = v.optional(v.boolean('must be true or false'), false);

const keyArguments = v.object({
  name: label,
  grant: grantOrName,
  maxSites: wholeFrom(1, 1e6),
  expiresInMs: v.optional(wholeFrom(1, 3_660 * dayMs), 90 * dayMs),
  prefix: v.optional(namePrefix, ''),
  approval: flag,
  crew: v.optional(label),
  ...orderingOptions,
});
const rejectArguments = v.object({
  devices: v.union(
    [siteName, v.array(siteName), v.strictObject({ key: label }), v.strictObject({ returning: v.literal(true) })],
    'must be the names of sites, { key: NAME } or { returning: true }',
  ),
  ...orderingOptions,
});
const approveArguments = v.object({
  ...rejectArguments.entries,
  replace: flag,
  grant: v.optional(label),
  crew: v.optional(label),
});

type Decision = Omit<CommandOf<'approve'>, 'devices'> | Omit<CommandOf<'reject'>, 'devices'>;

const areNamed = (devices: PendingDevices): devices is string | readonly string[] =>
  typeof devices === 'string' || Array.isArray(devices);

function stateOf({ isRevoked, expiresAt, enrolled, maxSites }: KeyRow, now: number): EnrolmentKey['state'] {
  if (isRevoked) return 'revoked';
  if (expiresAt <= now) return 'expired';
  return enrolled < maxSites ? 'open' : 'exhausted';
}

export class HubEnrolment implements FleetEnrolment {
  readonly #parts: HubParts;

  constructor(parts: HubParts) {
    this.#parts = parts;
  }

  async createKey(name: string, options: EnrolmentKeyOptions): Promise<string> {
    const { grant, crew, signal, timeoutMs, ...terms } = checkCall('createKey', keyArguments, options, { name });
    const within = { signal, timeoutMs };
    const granted =
      typeof grant === 'string' ? { grantName: grant } : { grantName: name, grant: encodeTemplate(grant) };
    const command = { kind: 'links.createKey', ...terms, ...granted, ...crewField(crew) } as const;
    return issueLine(
      this.#parts,
      { prefix: terms.prefix, ...crewField(crew) },
      (digest) => ({ ...command, digest }),
      within,
    );
  }

  async keys(options?: OrderingOptions): Promise<EnrolmentKey[]> {
    const { directory, clock } = this.#parts;
    checkCall('keys', orderingArguments, options);
    return (await directory.readAll('keys', listedKey, options)).map((key) => {
      const { name, grantName, prefix, approval, maxSites, enrolled, pending, expiresAt } = key;
      const state = stateOf(key, clock.wallNow());
      return {
        name,
        state,
        grantName,
        prefix,
        approval,
        maxSites,
        enrolled,
        pending,
        expiresAt,
        ...crewField(key.crew),
      };
    });
  }

  async revoke(name: string, options?: OrderingOptions): Promise<void> {
    checkCall('revoke', nameArguments, options, { name });
    await this.#requireKey(name, options);
    await change(this.#parts, { kind: 'links.revoke', name }, options);
  }

  async pending(options?: OrderingOptions): Promise<PendingDevice[]> {
    const { directory } = this.#parts;
    checkCall('pending', orderingArguments, options);
    await directory.refresh(options);
    if (directory.summary.pending === 0) return [];
    return (await directory.readAll('pending', listedApplicant, options)).map((applicant) => {
      const { name, key, version, since, enrolmentKey, grantName, serial, conflict } = applicant;
      const isReturning = serial !== undefined;
      return {
        name,
        key,
        version,
        since,
        enrolmentKey,
        grantName,
        ...crewField(applicant.crew),
        isReturning,
        conflict,
      };
    });
  }

  async approve(devices: PendingDevices, options?: ApproveDevicesOptions): Promise<string[]> {
    const { replace, grant, crew, signal, timeoutMs } = checkCall('approve', approveArguments, options, { devices });
    const within = { signal, timeoutMs };
    if (replace && !areNamed(devices))
      throw invalid('Nobody was approved', { replace: 'needs the names of the devices' });
    const chosen = (await this.#select(devices, within)).filter(({ conflict }) => areNamed(devices) || !conflict);
    const home = chosen.find(({ name, isReturning }) => !isReturning && isHomeOfHub(this.#parts, name));
    if (home !== undefined)
      throw invalid('Nobody was approved', {
        devices: `include '${home.name}', which is now a home of the hub's own nodes; reject it`,
      });
    return this.#decide({ kind: 'links.approve', replace, grantName: grant, ...crewField(crew) }, chosen, within);
  }

  async reject(devices: PendingDevices, options?: OrderingOptions): Promise<string[]> {
    checkCall('reject', rejectArguments, options, { devices });
    return this.#decide({ kind: 'links.reject' }, await this.#select(devices, options), options);
  }

  async confirmRestore(options?: OrderingOptions): Promise<void> {
    checkCall('confirmRestore', orderingArguments, options);
    await this.#parts.directory.refresh(options);
    if (this.#parts.directory.summary.isRestored) await change(this.#parts, { kind: 'links.confirmRestore' }, options);
  }

  async #requireKey(name: string, options: OrderingOptions | undefined): Promise<void> {
    if (!(await this.keys(options)).some((key) => key.name === name)) throw notFound('no-key', name);
  }

  async #select(devices: PendingDevices, options: OrderingOptions | undefined): Promise<PendingDevice[]> {
    const all = await this.pending(options);
    if (areNamed(devices)) {
      const byName = new Map(all.map((device) => [device.name, device]));
      return Array.from(new Set([devices].flat()), (name) => {
        const device = byName.get(name);
        if (device === undefined) throw notFound('not-pending', name);
        return device;
      });
    }
    if ('returning' in devices) return all.filter(({ isReturning }) => isReturning);
    await this.#requireKey(devices.key, options);
    return all.filter(({ isReturning, enrolmentKey }) => !isReturning && enrolmentKey === devices.key);
  }

  async #decide(decision: Decision, chosen: readonly PendingDevice[], options?: OrderingOptions): Promise<string[]> {
    const done: string[] = [];
    while (done.length < chosen.length) {
      const batch = chosen.slice(done.length, done.length + maxDevicesPerCommand);
      const devices = batch.map(({ name, key }) => ({ name, key: key as NodeId }));
      await change(this.#parts, { ...decision, devices }, options).catch((error: unknown) => {
        if (done.length === 0 || !isQuorateError(error)) throw error;
        const text = `${error.message} The first ${done.length} of ${chosen.length} devices are done.`;
        throw new QuorateError(error.code, text, { ...error.data, done }, { cause: error });
      });
      done.push(...batch.map(({ name }) => name));
    }
    return done;
  }
}

export function enrolmentFindings({ pending, isRestored }: Summary, withholdsRosters: boolean): Finding[] {
  const waiting = warn(
    'enrolment',
    `${pending === 1 ? '1 device waits' : `${pending} devices wait`} for approval`,
    "List them with 'quorate enrolment pending', and approve or reject each.",
  );
  const ofCrews = withholdsRosters ? ', and crews get no roster, so they learn of no ban or new member' : '';
  const restored = warn(
    'restore',
    'this hub was restored, so it has lost any bans of sites, revocations of keys and changes of grants since the backup',
    `Repeat those, approve the sites that return, and then run 'quorate enrolment confirm-restore'. Until then, every enrolment key needs approval${ofCrews}.`,
  );
  return [...(pending > 0 ? [waiting] : []), ...(isRestored ? [restored] : [])];
}

/** Returns the sites and the pending devices, one entry for each name, in order. */
export function withPending(sites: readonly LinkStatus[], pending: readonly PendingDevice[]): LinkStatus[] {
  const byName = new Map(sites.map((site) => [site.name, site]));
  const backlog = { outgoing: 0, incoming: undefined };
  const blank = { lastSeenAt: undefined, backlog, grant: {}, invitationExpiresAt: undefined, problem: undefined };
  for (const { name, key, version, grantName, enrolmentKey, conflict } of pending) {
    const site = byName.get(name);
    if (site !== undefined && conflict !== undefined)
      byName.set(name, { ...site, problem: site.problem ?? 'another device waits for approval to take this name' });
    else byName.set(name, { ...(site ?? { ...blank, name, grantName }), state: 'pending', key, version, enrolmentKey });
  }
  return [...byName.values()].sort((one, other) => (one.name < other.name ? -1 : 1));
}
