/** Starts the mirror of a site, and serves those of a hub's sites. */
import { hubName, type Links } from '../../../base/links/links.ts';
import { type Finding, warn } from '../../../base/reporting/finding.ts';
import type { Assembly } from '../../../node/parts.ts';
import type { SharedEntries } from '../../../protocols/sharing/shared-entries.ts';
import type { Homes } from '../../../work/homes/homes.ts';
import type { HubParts } from '../mirrors/hub/serve.ts';
import type { SiteMirror } from '../mirrors/site/site-mirror.ts';

// A mesh without links never loads the code of mirrors. A simulation loads it before its time begins to run.
let ofHub: typeof import('../mirrors/hub/serve.ts') | undefined;
let ofSite: typeof import('../mirrors/site/site-mirror.ts') | undefined;

export async function loadHubMirrors(): Promise<NonNullable<typeof ofHub>> {
  ofHub ??= await import('../mirrors/hub/serve.ts');
  return ofHub;
}

export async function loadSiteMirror(): Promise<NonNullable<typeof ofSite>> {
  ofSite ??= await import('../mirrors/site/site-mirror.ts');
  return ofSite;
}

/** A partner has a root of its own, and mirrors nothing: a hub must not be able to replace its maps and variables. */
export async function mirrorOfSite<Custom>(
  { lifecycle }: Assembly<Custom>,
  links: Links,
  { hasRoot, own }: Homes,
  devices: SharedEntries,
): Promise<SiteMirror | undefined> {
  if (hasRoot || own === undefined) return undefined;
  const mirror = new (await loadSiteMirror()).SiteMirror(links, own, devices);
  lifecycle.add('mirror', () => mirror.stop());
  await mirror.load();
  return mirror;
}

/** Warns a partner that the hub has granted it what only a mirror could read. */
export function unmirroredFindings(links: Links): Finding[] {
  const { maps = [], variables = [] } = (links.site !== undefined && links.grantAt(hubName)) || {};
  if (maps.length + variables.length === 0) return [];
  const found = "The hub grants maps or variables, but with mode: 'cluster' those names are this mesh's own.";
  const advice = "Remove them from the grant, and ask an agent of the hub for the values. Or use mode: 'hybrid'.";
  return [warn('mirror', found, advice)];
}

export function serveMirrorsAtHub<Custom>({ lifecycle }: Assembly<Custom>, parts: HubParts & { links: Links }): void {
  if (parts.links.site !== undefined) return;
  let stop: (() => void) | undefined;
  lifecycle.add('mirrors', () => stop?.());
  parts.links.whenUsed(async () => {
    stop = (await loadHubMirrors()).serveMirrors(parts);
  });
}
