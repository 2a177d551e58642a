/** Builds a mesh: starts its services in order. Only the `Platform` differs between the modes. */

import { type Fill, ofCaps } from '../base/reporting/caps.ts';
import type { Finding } from '../base/reporting/finding.ts';
import type { Registry } from '../protocols/registry/registry.ts';
import { type Assembly, type MeshParts, partOf } from './parts.ts';
import type { Platform } from './platform.ts';
import type { Service } from './service.ts';
import { type AllParts, type FirstParts, services } from './services.ts';

export async function assemble<Custom>(
  assembly: Assembly<Custom>,
  platform: Platform<Custom>,
): Promise<MeshParts<Custom>> {
  const started: Service<AllParts>[] = [];
  const collect = (which: 'findings' | 'homeFindings'): Finding[] =>
    started.flatMap((service) => [...(service[which]?.(parts) ?? [])]);
  const first: FirstParts = {
    platform: platform as Platform<unknown>,
    homeFindings: () => collect('homeFindings'),
    subjectData: services.flatMap((service) => service.subjectData ?? []),
    agentRows: services.flatMap((service) => service.agentRows ?? []),
    holdExplainers: services.flatMap((service) => service.explainHold ?? []),
    workWatchesOf: (store) => services.flatMap((service) => service.watchWork?.(store) ?? []),
    mentionErasers: services.flatMap((service) => service.eraseMentions ?? []),
  };
  // The loop adds the others. `PartsAfter` has checked that each is made before a service needs it.
  const parts = first as AllParts;
  for (const service of services) {
    const own = (service.logsAs === undefined ? assembly : partOf(assembly, service.logsAs)) as Assembly<unknown>;
    const made = service.start?.(own, parts, parts);
    // A needless `await` would let callbacks run before the later parts that they use exist.
    Object.assign(parts, made instanceof Promise ? await made : made);
    if (service.stop !== undefined) assembly.lifecycle.add(service.name, () => service.stop?.(parts, own));
    started.push(service);
  }
  const fills = (): Fill[] => started.flatMap((service) => [...(service.fills?.(parts) ?? [])]);
  return meshPartsOf(parts, () => [...collect('findings'), ...ofCaps(fills())]);
}

function meshPartsOf<Custom>(parts: AllParts, findings: () => Finding[]): MeshParts<Custom> {
  const { platform, coordination, entries, links, mirror, channels } = parts;
  const { report } = platform;
  return {
    ...parts,
    ...report,
    id: platform.self,
    libp2p: platform.libp2p,
    membership: platform.membership,
    registry: parts.registry as unknown as Registry<Custom>,
    coordination: mirror?.behind(coordination.coordination) ?? coordination.coordination,
    stepDown: coordination.stepDown,
    lookAtStorage: coordination.lookAtStorage,
    homes: parts.homeDirectory,
    findings,
    channels: () => channels.statuses(),
    traffic: () => links.addTraffic(report.traffic()),
    refused: () => ({ ...report.refused(), 'infrastructure: malformed entry': entries.malformed }),
  };
}
