/** The sites that this hub refuses because of their release, for its log, its health and its listing. */
import { type Finding, warn } from '../../../../base/reporting/finding.ts';
import { isTooOldPeer, oldestPeer } from '../../../../base/version.ts';
import type { SideParts } from '../side.ts';
import type { Directory } from './directory.ts';
import { few } from './troubles.ts';

const advice = `Upgrade Quorate there, to ${oldestPeer} or straight to this release. Messages wait on both sides until then.`;

export class OldSites {
  readonly #directory: Directory;
  readonly #logger: SideParts['options']['logger'];
  /** By name. All nodes know those that have been admitted before, and only this one those that it has refused. */
  readonly #versions = new Map<string, string>();
  readonly #logged = new Set<string>();

  constructor(directory: Directory, { options }: SideParts) {
    this.#directory = directory;
    this.#logger = options.logger;
  }

  /** Call it only for a site that would otherwise be admitted, so that strangers cannot fill the memory or the log. */
  onRefused(name: string, version: string): void {
    this.#versions.set(name, version);
    if (this.#logged.has(name)) return;
    this.#logged.add(name);
    this.#logger.warn(`The site '${name}' was refused, because Quorate ${version} is too old for this hub. ${advice}`);
  }

  /** Call it when the row of a site has changed. */
  review(name: string): void {
    const { device, isBanned } = this.#directory.sites.get(name) ?? {};
    if (device !== undefined && !isBanned && isTooOldPeer(device.version)) this.#versions.set(name, device.version);
    else {
      this.#versions.delete(name);
      this.#logged.delete(name);
    }
  }

  problemOf(name: string): string | undefined {
    const version = this.#versions.get(name);
    return version && `it last ran Quorate ${version}, which is too old for this hub. ${advice}`;
  }

  findings(): Finding[] {
    if (this.#versions.size === 0) return [];
    const named = Array.from(this.#versions, ([name, version]) => `${name} (${version})`).sort();
    return [warn('site versions', `sites are too old to link with this hub: ${few(named)}`, advice)];
  }
}
